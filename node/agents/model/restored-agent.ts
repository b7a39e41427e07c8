import type { AgentSpec, GroupMark } from './agent-spec.ts';
import type { StepName } from './branch.ts';
import type { RemoteSpec } from './placement-target.ts';
import type { RunnableCode } from './rollout.ts';

/** One version of a type's code, with the number that it had in the cluster that it comes from. */
export interface RestoredCode extends RunnableCode {
  /** See `TypeRecord`. */
  idsKeptMs?: number | undefined;
  type: string;
  version: number;
  /** Hashes of the code that this version follows; see `isLater`. Missing in older log entries. */
  follows?: string[] | undefined;
}

/** How a single agent was restored that waits for its resumption: under its own name, or as a copy under another. */
export type Pause = 'original' | 'copy';

/** Fields of an agent's record that its creator sets. */
export interface AgentMarks {
  /** Counts only in the restore of a whole cluster, which brings the group. */
  group?: GroupMark | undefined;
  /** Counts only in the restore of a whole cluster, too. */
  retiredAt?: number | undefined;
  /** The move between home and a site that creates the agent. */
  sealedFor?: number | undefined;
  /** In the restore of a whole cluster, the agent was paused at the backup, and stays so when the cluster is resumed. */
  pause?: Pause | undefined;
}

/** An agent of another cluster or of an earlier time, without its state. */
export interface RestoredAgent extends Omit<AgentSpec, 'agentType'> {
  name: string;
  remote?: RemoteSpec | undefined;
  /** The step of its checkpoint. Only the restore of a whole cluster has agents without one, which never ran. */
  step?: StepName | undefined;
  /** See `Origin`. */
  formerly: number[];
  marks?: AgentMarks | undefined;
}

/** Number of an agent's earlier incarnations whose messages are still recognised. */
export const formerlyMax = 8;

/** Where an agent comes from that did not begin with `init`. */
export interface Origin {
  /** The id of the restore or move. */
  readonly id: string;
  /**
   * Log indexes at which its earlier incarnations were created, oldest first. Messages in its outbox may bear them, so
   * receivers keep their results.
   */
  readonly formerly: readonly number[];
}

interface Incarnation {
  readonly created: number;
  readonly origin?: Origin | undefined;
}

/** Tells an agent from others that have had its name. A restore or a move to another cluster does not change it. */
export const identityOf = ({ created, origin }: Incarnation): number => origin?.formerly[0] ?? created;

/** Whether an `identityOf` cannot mean this agent. A full list of incarnations may have lost the one that is meant. */
export const isNamesake = ({ created, origin }: Incarnation, identity: number): boolean =>
  created !== identity && !(origin && (origin.formerly.includes(identity) || origin.formerly.length >= formerlyMax));

/** An agent that is not placed yet, because its checkpoint or the rest of its cluster is on the way. */
export interface Arrival {
  readonly step?: StepName | undefined;
  /** The numbers of its code's version there and here, if they differ. */
  readonly renumbered?: { from: number; to: number } | undefined;
}

/** What agents know of the restore of a whole cluster. A module provides it, as a view of the replicated state. */
export interface ClusterPause {
  /** The `Origin.id` of the agents with which the cluster was restored. */
  readonly origin: string | undefined;
  /** Why no agent runs and none is created, and how to go on; undefined if they may. Called for every task. */
  whyPaused(): string | undefined;
  /** Why the cluster lacks agents that it may still get, so that nothing may take their names or places; else undefined. */
  whyIncomplete(): string | undefined;
}

export const neverPaused: ClusterPause = {
  origin: undefined,
  whyPaused: () => undefined,
  whyIncomplete: () => undefined,
};
