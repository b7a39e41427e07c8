import type { EventCode } from '../../node/kernel/model/event-codes.ts';
import type { EventKind, TimelineEvent } from '../../timeline/model/history.ts';
import type { ClusterEvent } from '../client/answers.ts';
import type { NodeNames } from './node-names.ts';

/** An event of the cluster as the timeline draws it. */
export interface Mark extends TimelineEvent {
  /** An event of a later version has a code that this type lacks, and matches no row of the tables here. */
  code: EventCode;
  source: ClusterEvent;
}

const having = (kind: EventKind, codes: readonly EventCode[]) => codes.map((code) => [code, kind] as const);

/** The symbols of events at level `info`; those that are missing here are reports. */
const kinds = new Map<string, EventKind>([
  ...having('fault', ['nodeSuspected']),
  ...having('mend', ['memberJoined', 'quorumFound', 'rejoined', 'nodeWell', 'engineFound', 'agentHealed']),
  ...having('mend', ['autonomyEnded']),
  ...having('move', ['migrationBegun', 'migrationPrepared', 'rebalanceBegun', 'rebalanceEnded']),
  ...having('request', ['agentsCreated', 'agentDeleted', 'drainBegun', 'drainUndone', 'stopUndone', 'planApplied']),
  ...having('request', ['migrationCancelled', 'rebalanceAsked', 'rebalanceSuspended', 'rebalanceResumed']),
  ...having('request', ['groupSet', 'groupDeleted', 'rolloutBegun', 'forkDeleted']),
]);

function kindOf({ kind, level }: ClusterEvent): EventKind {
  if (level === 'info') return kinds.get(kind) ?? 'report';
  return level === 'error' ? 'error' : 'fault';
}

export const textIn = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined);
export const textsIn = (value: unknown): string[] =>
  Array.isArray(value) ? value.filter((each) => typeof each === 'string') : [];

export interface Surroundings {
  names: NodeNames;
  /** Id of the node that answers, which saw the events that are not in the log. */
  self: string | undefined;
  /** The lane in which an agent is at the time of the event. */
  hostOf(agent: string): string | undefined;
}

/** The lane of an event: the node that it is about, else the node that saw it, else the host of its agent. */
function laneOf({ index, details }: ClusterEvent, { names, self, hostOf }: Surroundings): string | undefined {
  const id = textIn(details.node ?? details.leader ?? details.host ?? details.target) ?? (index === 0 && self);
  if (id) return names.of(id);
  return textIn(details.seen_by) || hostOf(textIn(details.agent) ?? '');
}

export function markOf(source: ClusterEvent, atMs: number, surroundings: Surroundings): Mark {
  const mark: Mark = { atMs, kind: kindOf(source), code: source.kind as EventCode, text: source.text, source };
  const node = laneOf(source, surroundings);
  const agent = textIn(source.details.agent);
  if (node !== undefined) mark.node = node;
  if (agent !== undefined) mark.agent = agent;
  return mark;
}
