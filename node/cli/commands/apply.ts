import type { Command } from 'commander';
import type { ConstraintsBody } from '../../http/json/constraints-json.ts';
import type { groupJson } from '../../http/routes/group-routes.ts';
import { partOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import type { Session } from '../client/session.ts';
import { CallRefused, UsageError } from '../output/command-error.ts';
import { print } from '../output/output.ts';
import type { PlanJson } from '../output/plan-text.ts';
import { codeBody, type Module, noteAgentFile, readModule } from '../packaging/bundle.ts';
import { uploadLargeCode } from '../packaging/large-code.ts';
import { type Declaration, type DeclaredGroup, readDeclaration } from './declaration.ts';
import { Deletion, forced, yesOption } from './deletion.ts';
import { pathToChange, untilThere } from './group-commands.ts';
import { type TypeJson, untilOver } from './upgrade.ts';

export type GroupJson = ReturnType<typeof groupJson>;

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
export const surplusOf = ({ agents }: GroupJson, replicas: number): string[] => agents.slice(replicas).reverse();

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

interface ApplyOptions {
  file: string;
  prune?: boolean;
  dryRun?: boolean;
  yes?: boolean;
  wait?: boolean;
}

const noCode = { source: undefined };
const pathOfType = (type: string, rest: string): string => `/types/${partOf(type)}/${rest}`;

/** Registers `conclave apply`, which makes a cluster match a declaration. */
export function registerApply(program: Command, session: Session): void {
  program
    .command('apply')
    .description('apply a file that declares types and groups of agents')
    .requiredOption('-f, --file <path>', 'YAML or JSON file; - for standard input')
    .option('--prune', 'delete groups that the file does not declare, with their agents')
    .option('--dry-run', 'show what would change, and change nothing')
    .option(...yesOption)
    .option('--wait', 'wait until all agents answer and all code is rolled out; exit code 1 if that fails')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave apply -f examples/cluster.yaml --dry-run\n  conclave apply -f cluster.yaml --prune --yes --wait',
    )
    .action((options: ApplyOptions) => session.withClient((client) => apply(client, session, options)));
}

async function apply(client: Client, session: Session, options: ApplyOptions): Promise<void> {
  const { console, globals } = session;
  const { json, timeout } = globals;
  const tell = (text: string): void => void console.err.write(`${text}\n`);
  const declared = await readDeclaration(options.file);
  for (const folder of declared.types.values()) noteAgentFile(folder, console);
  const modules = await modulesOf(declared);
  const present = await presentOf(client, modules);
  const changes = changesTo(declared, present, options.prune === true);
  const work = { declared, modules, present };
  // The cluster checks every change before the first one is made.
  const waits: string[] = [];
  for (const change of changes) waits.push(...(await foresee(client, change, work)));
  const answer = { changes, waits, applied: options.dryRun !== true };
  const diff = [...changes.flatMap(({ texts }) => texts), ...waits].join('\n') || 'Nothing to change.';
  if (options.dryRun) return print(console, json, answer, () => diff);
  tell(diff);
  const { yes } = options;
  const deletes = changes.flatMap((change) => change.deletes);
  const deletion = new Deletion({ yes, mayAsk: options.file !== '-' }, console);
  await deletion.confirmAgents(client, deletes);
  const rollouts: TypeJson[] = [];
  for (const [at, change] of changes.entries()) {
    const rollout = await deletion
      .send((force) => perform(client, change, work, force))
      .catch((error: unknown) => {
        if (at > 0)
          tell(`${at} of ${changes.length} changes were made and stay. The change of "${change.name}" failed:`);
        throw error;
      });
    if (rollout !== undefined) rollouts.push(rollout);
    tell(`${at + 1} of ${changes.length} done: ${change.kind === 'upgrade' ? 'type' : 'group'} ${change.name}`);
  }
  if (options.wait) {
    for (const rollout of rollouts) await untilOver(client, rollout, false, tell);
    await untilThere(client, [...declared.groups.keys()], { timeoutS: timeout, tell });
  }
  print(console, json, answer, () => (changes.length === 0 ? 'The cluster matches the file.' : 'Applied.'));
}

/** Reads the code of the declared types, by their names. */
async function modulesOf({ types }: Declaration): Promise<Map<string, Module>> {
  const modules = new Map<string, Module>();
  for (const [type, folder] of types) modules.set(type, await readModule(folder));
  return modules;
}

async function presentOf(client: Client, modules: ReadonlyMap<string, Module>): Promise<Present> {
  const { groups } = await client.get<{ groups: GroupJson[] }>('/groups');
  const types = new Map<string, { known: boolean; same: boolean }>();
  for (const [type, module] of modules) {
    types.set(type, await client.post(pathOfType(type, 'compare'), codeBody(module)));
  }
  return { groups, types };
}

interface Work {
  declared: Declaration;
  modules: ReadonlyMap<string, Module>;
  present: Present;
}

/**
 * Predicts which agents of a change would have to wait for a node, or would preempt others. Rejects with the error that
 * the cluster would return.
 */
async function foresee(client: Client, { kind, name }: Change, work: Work): Promise<string[]> {
  const group = kind === 'group' ? work.declared.groups.get(name) : undefined;
  if (group === undefined) return [];
  const { type, replicas, strategy, ...others } = group;
  const present = work.present.groups.find((each) => each.group === name)?.agents.length ?? 0;
  const count = Math.max(1, replicas - present);
  const deploy = { ...others, agent_type: type, deployment_strategy: strategy, count, ...codeOfNew(type, work) };
  const plan = await planOf(client, deploy);
  return plan === undefined || replicas <= present ? [] : waitsIn(plan, name, count);
}

/**
 * The plan of a deployment; undefined for remote agents, which plans do not cover. Only these are refused with
 * `commandInvalid`, after the cluster has checked their type and strategy.
 */
async function planOf(client: Client, deploy: object): Promise<PlanJson | undefined> {
  try {
    return await client.post<PlanJson>('/plan', { kind: 'deploy', deploy });
  } catch (error) {
    if (error instanceof CallRefused && error.body.code === 'commandInvalid') return undefined;
    throw error;
  }
}

/** Describes the preemptions and the agents without a node in the plan for `count` new agents of a group. */
function waitsIn({ moves, unplaced, cut }: PlanJson, group: string, count: number): string[] {
  const preemptions = moves
    .filter(({ preempted }) => preempted !== undefined)
    .map(({ reason }) => `${group}: ${reason}`);
  // Only preempted agents come from a node.
  const displaced = unplaced.filter(({ from }) => from !== null);
  const lines = [...preemptions, ...displaced.map(({ agent, reason }) => `${group}: ${agent} would wait: ${reason}`)];
  const waiting = unplaced.filter(({ from }) => from === null);
  const [first] = waiting;
  if (first === undefined) return lines;
  const more = cut === null ? '' : ` (${cut})`;
  return [...lines, `${waiting.length} of ${agentsText(count)} of ${group} would wait: ${first.reason}${more}`];
}

/** Returns the code of a type that the cluster does not know yet. */
const codeOfNew = (type: string, { modules, present }: Work): object =>
  present.types.get(type)?.known === false ? codeBody(modules.get(type) ?? noCode) : {};

/** Performs a change and resolves once it is decided; returns the rollout, if the change starts one. */
async function perform(
  client: Client,
  { kind, name }: Change,
  work: Work,
  force: boolean,
): Promise<TypeJson | undefined> {
  const { declared, modules, present } = work;
  if (kind === 'upgrade') {
    const module = modules.get(name) ?? noCode;
    await uploadLargeCode(client, module);
    return client.post<TypeJson>(pathOfType(name, 'upgrade'), codeBody(module));
  }
  const path = forced(pathToChange(name, present.groups.find((each) => each.group === name)?.replicas ?? 0), force);
  if (kind === 'remove') await client.delete(path);
  else {
    const group = declared.groups.get(name);
    const type = group?.type ?? '';
    if (present.types.get(type)?.known === false) await uploadLargeCode(client, modules.get(type) ?? noCode);
    await client.put(path, { ...group, ...codeOfNew(type, work) });
  }
  return undefined;
}
