import type { ConstraintsBody } from '../../agents/operations/answers.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import { UsageError } from '../output/command-error.ts';
import type { Declaration, DeclaredGroup } from './declaration.ts';

export type GroupJson = AnswerOf<'GET /api/v1/cluster/groups/:group'>;

/** One difference between the declaration and the cluster. */
export interface Change {
  kind: 'upgrade' | 'group' | 'remove';
  /** Name of the type or of the group. */
  name: string;
  /** Descriptions of the change for people. */
  texts: string[];
  /** Agents that are deleted, with their states. */
  deletes: string[];
}

/** The cluster's groups, and its state of the declared types. */
export interface Present {
  groups: readonly GroupJson[];
  /** Declared types: whether the cluster knows the type, and whether all its agents run the declared code. */
  types: ReadonlyMap<string, { known: boolean; same: boolean }>;
}

const namedMax = 10;
const compared = [
  'strategy',
  'capabilities',
  'constraints',
  'holders',
  'topics',
  'together',
  'priority',
  'preempt',
] as const;

/** Converts a value to a text that does not depend on the order of lists and fields. */
function plain(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(plain).sort().join(', ')}]`;
  if (typeof value !== 'object' || value === null) return String(value).normalize('NFC');
  const fields = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
  return `{${fields.map(([name, each]) => `${name}: ${plain(each)}`).join(', ')}}`;
}

/** Defaults of the API for fields that are left out. */
const affinityDefaults: Partial<NonNullable<ConstraintsBody['affinities']>[number]> = { weight: 50, required: false };

function filledIn(group: DeclaredGroup): DeclaredGroup {
  const { affinities, ...constraints } = group.constraints;
  if (!Array.isArray(affinities)) return group;
  const filled = affinities.map((each) => ({ ...affinityDefaults, ...each }));
  return { ...group, constraints: { ...constraints, affinities: filled } };
}

/** Describes the deletion of these agents. */
export function lossText(agents: readonly string[]): string {
  if (agents.length === 0) return '';
  const more = agents.length > namedMax ? ` and ${agents.length - namedMax} more` : '';
  return `: deletes ${agents.slice(0, namedMax).join(', ')}${more}, with ${agents.length === 1 ? 'its state' : 'their states'}`;
}

/** Returns the agents that are deleted when a group shrinks to `replicas`, in the order of their deletion. */
export const surplusOf = ({ agents, retires }: GroupJson, replicas: number): string[] =>
  retires ? [] : agents.slice(replicas).reverse();

export const agentsText = (count: number): string => (count === 1 ? 'one agent' : `${count} agents`);

/**
 * Returns the changes that make a cluster match the declaration; empty when it does. With `prune`, groups that are not
 * declared are removed. Throws `UsageError` for a change that is impossible.
 */
export function changesTo(declared: Declaration, present: Present, prune: boolean): Change[] {
  const used = new Set([...declared.groups.values()].map(({ type }) => type));
  const upgrades = [...present.types].flatMap(([name, { known, same }]): Change[] => {
    if (!known && !used.has(name)) {
      throw new UsageError(
        `No group has agents of type ${name}, which is new. Nothing was changed. Declare a group with this type.`,
      );
    }
    const texts = [`upgrade type ${name}: roll its new code out to its agents`];
    return known && !same ? [{ kind: 'upgrade', name, texts, deletes: [] }] : [];
  });
  const there = new Map(present.groups.map((group) => [group.group, group]));
  const groups = [...declared.groups].flatMap(([name, group]) => changeOf(name, group, there.get(name)) ?? []);
  const others = present.groups.filter(({ group, leaving }) => !declared.groups.has(group) && !leaving);
  const removals = others.map(({ group: name, agents }): Change => {
    const deletes = surplusOf({ agents } as GroupJson, 0);
    return { kind: 'remove', name, texts: [`remove group ${name}${lossText(deletes)}`], deletes };
  });
  return [...upgrades, ...groups, ...(prune ? removals : [])];
}

function changeOf(name: string, declared: DeclaredGroup, present: GroupJson | undefined): Change | undefined {
  const { type, replicas, partition } = declared;
  if (present === undefined || present.leaving) {
    return {
      kind: 'group',
      name,
      texts: [`create group ${name}: ${agentsText(replicas)} of type ${type}`],
      deletes: [],
    };
  }
  if ((present.type !== type || present.partition !== partition) && present.agents.length > 0) {
    throw new UsageError(
      `The agents of group ${name} are of type ${present.type} and ${present.partition}, which cannot change. ` +
        'Nothing was changed. Use another group for the others.',
    );
  }
  const deletes = surplusOf(present, replicas);
  const scaled =
    present.replicas === replicas ? [] : [`scale ${name} from ${present.replicas} to ${replicas}${lossText(deletes)}`];
  const after = filledIn(declared);
  const fields = ['type', 'partition', ...compared] as const;
  const needs = fields
    .filter((field) => plain(present[field]) !== plain(after[field]))
    .map((field) => `${field} from ${plain(present[field])} to ${plain(after[field])}`);
  const changed = needs.length === 0 ? [] : [`change ${name}: ${needs.join('; ')}`];
  const texts = [...scaled, ...changed];
  return texts.length === 0 ? undefined : { kind: 'group', name, texts, deletes: scaled.length === 0 ? [] : deletes };
}
