import type { NodeCodeType } from '../../../agents/model/node-code.ts';
import type { ConclaveError } from '../../../kernel/model/errors.ts';
import { textHash } from '../../../lib/text.ts';
import { flowErrors } from './errors.ts';
import { type FlowSpec, type Manifest, manifestIn } from './manifest.ts';

export type FlowAgentEntry = NodeCodeType['agents'][number];

/** A deployed type of flows, with its agents from the oldest to the youngest. */
export interface FlowType {
  type: string;
  manifest: Manifest;
  agents: FlowAgentEntry[];
  /** Paused copies beside these agents. Their runs can be read; they get no runs or calls, and ask for no approvals. */
  copies?: FlowAgentEntry[];
}

export interface FoundFlow extends FlowType {
  flow: FlowSpec;
}

/** Reads the manifests of the types that a node lists, each version once. */
export class Directory {
  #manifests = new Map<string, Manifest | string>();

  /** Leaves out types without agents: the log keeps their code, but they run nothing. */
  read(types: readonly NodeCodeType[]): FlowType[] {
    const known = this.#manifests;
    this.#manifests = new Map(types.map(({ source }) => [source, known.get(source) ?? manifestIn(source)]));
    return types.flatMap(({ type, source, agents }) => {
      const manifest = this.#manifests.get(source);
      if (typeof manifest !== 'object' || agents.length === 0) return [];
      const copies = agents.filter(({ isInert }) => isInert);
      // A type that has only copies refuses runs, and says how to resume.
      if (copies.length === 0 || copies.length === agents.length) return [{ type, manifest, agents }];
      return [{ type, manifest, agents: agents.filter(({ isInert }) => !isInert), copies }];
    });
  }
}

/** A name means the main flow of the type of that name, else `<type>:<flow>`, else the only flow of that name. */
export function findFlow(types: readonly FlowType[], name: string): FoundFlow | ConclaveError {
  const all = types.flatMap((type) => type.manifest.flows.map((flow) => ({ ...type, flow })));
  const exact = all.find(({ type }) => type === name) ?? all.find(({ type, flow }) => `${type}:${flow.name}` === name);
  if (exact !== undefined) return exact;
  const named = all.filter(({ flow }) => flow.name === name);
  if (named.length > 1) return flowErrors.flowAmbiguous({ flow: name, types: named.map(({ type }) => type) });
  return named[0] ?? flowErrors.flowUnknown({ flow: name });
}

/**
 * Whether an agent may have taken runs before the preferred one existed. A restore creates agents anew, so the age of a
 * restored agent says nothing: only agents that were first created together are known to be of the same age.
 */
export function mayBeOlder({ created, firstCreated }: FlowAgentEntry, preferred: FlowAgentEntry): boolean {
  if (created < preferred.created) return true;
  return firstCreated !== undefined && (firstCreated === 0 || firstCreated !== preferred.firstCreated);
}

/**
 * The agents in the order in which they are preferred for a run's id. With rendezvous hashing, a new agent changes the
 * order of no others.
 */
export const rankedFor = (run: string, agents: readonly FlowAgentEntry[]): FlowAgentEntry[] =>
  agents.toSorted((a, b) => textHash(`${run} ${b.id}`) - textHash(`${run} ${a.id}`));

/** A retired agent finishes and keeps the runs that it has, and is given no others. */
export const takesRuns = ({ retiredAt }: FlowAgentEntry): boolean => retiredAt === undefined;

/** The latest log index at which one of the agents was created or retired. Both change the agent that an id prefers. */
export const newestOf = (agents: readonly FlowAgentEntry[]): number =>
  agents.reduce((newest, { created, retiredAt = 0 }) => Math.max(newest, created, retiredAt), 0);
