import type { CodeSpec, Isolation } from './agent-spec.ts';
import type { TypeRuntime } from './agent-type.ts';
import type { NamedRequest } from './duplicate-requests.ts';
import { firstVersion } from './mailbox.ts';

/**
 * A rollout of a new version of a type's code to its agents, one after the other, or its rollback. This is part of the
 * type's record until the rollout has ended.
 */
export interface Rollout {
  /** Log index of the decision that began the rollout; it serves as the rollout's id. */
  readonly since: number;
  /** Wall clock of the leader at that decision, ms since 1970; for people only. */
  readonly sinceMs: number;
  readonly from: number;
  readonly to: number;
  /** Number of failures that an agent may have while it is watched. */
  readonly maxFailures: number;
  /** Time for which an agent has to run without failing before the next one is upgraded, ms. */
  readonly settleMs: number;
  readonly phase: 'forward' | 'back';
  /** The agent that is being upgraded or watched, and how often preparing its environment failed. */
  readonly at?: { readonly agent: string; readonly failures: number } | undefined;
  /** Reason of the rollback, and the agent that caused it, if there was one. */
  readonly reason?: string | undefined;
  readonly failed?: string | undefined;
}

export const rolloutDefaults = { maxFailures: 2, settleMs: 10_000 } as const;

/** End of a type's last rollout. */
export interface RolloutEnd {
  readonly since: number;
  readonly from: number;
  readonly to: number;
  readonly outcome: 'complete' | 'rolledBack';
  readonly reason: string;
  /** The agent that caused the rollback. */
  readonly failed?: string | undefined;
  /**
   * Agents that had worked under the new version and could not be rolled back: a limited number of them, with reasons.
   */
  readonly stays: readonly { readonly agent: string; readonly reason: string }[];
  /**
   * Agents that did not answer for so long that the rollout ended without them: a limited number of them, with reasons.
   * Undefined when there were none.
   */
  readonly left?: readonly { readonly agent: string; readonly reason: string }[] | undefined;
}

/** State of an agent in a rollout; part of the agent's record until the rollout has ended. */
export interface Upgrade {
  readonly rollout: number;
  /** Version to which a rollback returns the agent. */
  readonly from: number;
  /** The agent has run the new version without failing for `settleMs`. */
  readonly settled: boolean;
  /** Why the agent cannot be rolled back. */
  readonly stays?: string | undefined;
  /** Why the rollout continues without the agent, as long as the agent does not answer. */
  readonly left?: string | undefined;
  /** The agent has answered in the version to which it was rolled back. */
  readonly returned?: boolean | undefined;
}

/** Log commands about rollouts. An upgrade itself is a migration of the agent to its own host, with another version. */
export type RolloutCommand =
  | ({
      kind: 'rolloutBegin';
      type: string;
      /** Rolls back to the version before the current one, in place of new code. */
      previous?: boolean | undefined;
      maxFailures: number;
      settleMs: number;
    } & NamedRequest &
      CodeSpec)
  /** Begins the rollback: without `since`, an operator requested it; otherwise an agent caused it. */
  | { kind: 'rolloutTurn'; type: string; since?: number | undefined; agent?: string | undefined; reason: string }
  | { kind: 'rolloutSettled'; type: string; since: number; agent: string; epoch: number }
  /** Continues the rollout without an agent that does not answer. */
  | { kind: 'rolloutLeave'; type: string; since: number; agent: string; reason: string }
  | { kind: 'rolloutEnd'; type: string; since: number };

/** Stage of an agent in a rollout. */
export type AgentProgress =
  'pending' | 'upgrading' | 'settling' | 'upgraded' | 'going_back' | 'back' | 'stays' | 'left';

/** A rollout in progress, for people and programs. */
export interface RolloutView {
  since: number;
  sinceMs: number;
  from: number;
  to: number;
  phase: Rollout['phase'];
  maxFailures: number;
  settleMs: number;
  reason: string | undefined;
  failed: string | undefined;
  /** Number of agents in each stage. */
  counts: Partial<Record<AgentProgress, number>>;
  /** Agents that are not upgraded yet, and those that cannot be rolled back; a limited number of them. */
  agents: { agent: string; version: number; progress: AgentProgress; reason: string | undefined }[];
}

/** An agent type, and the versions of its code that its agents run. */
export interface TypeView {
  type: string;
  runtime: string;
  /** Version that new agents get. */
  version: number;
  /** The previous version, if it is kept. */
  previous: number | undefined;
  /** Time for which its agents know an id that a caller chose, ms. */
  idsKeptMs: number;
  versions: { version: number; agents: number }[];
  rollout: RolloutView | undefined;
  rolloutEnd: RolloutEnd | undefined;
}

/** Source and runtime of one version of a type. */
export interface TypeCode extends TypeRuntime {
  source: string;
}

/** Code as a runner starts it. */
export interface RunnableCode extends TypeCode {
  /** Whether the type's agents may share threads, if they run in threads; if left out, each agent has its own. */
  isolation?: Isolation | undefined;
}

/** A version of a type's code other than the current one, kept as long as an agent or a rollout may need it. */
export interface TypeVersion extends TypeCode {
  version: number;
}

/** Maximum number of hashes that a version follows. They may name code that its type no longer keeps. */
export const followsMax = 32;

/**
 * The version that a state names if it came from another cluster without the code that wrote it. It is negative, so no code
 * of this cluster takes the state for its own, and `migrate` still learns the number that the writer had.
 */
export const foreignVersion = (version: number): number => -Math.abs(version);

/** A start from a state that another version of the code wrote. */
export interface VersionChange {
  /** The version that wrote the state. */
  from: number;
  /** The version that is started. */
  to: number;
  /** Overrides the direction that the numbers suggest; see `isRollback`. */
  isBack?: boolean;
  /** Code of `from`, when that is the newer version: only the newer code can convert the state back. */
  newer?: TypeCode | undefined;
}

/**
 * Returns the version change that is needed to start an agent from a state that version `from` wrote; undefined when
 * the versions are the same.
 */
export function changeFor(
  {
    version: to = firstVersion,
    codeOf,
    isLater,
  }: {
    version?: number | undefined;
    codeOf?(version: number): TypeCode | undefined;
    isLater?(a: number, b: number): boolean;
  },
  from: number,
): VersionChange | undefined {
  if (from === to) return undefined;
  if (from < 0) return { from: -from, to, isBack: false };
  const isBack = isLater?.(from, to) ?? from > to;
  return { from, to, ...(isBack !== from > to && { isBack }), ...(isBack && { newer: codeOf?.(from) }) };
}

/** Whether the newer code's `rollback` converts the state. Otherwise the `migrate` of the code that starts does. */
export const isRollback = ({ from, to, isBack = to < from }: Versions): boolean => isBack;

/** Versions between which a state is converted. */
export type Versions = Pick<VersionChange, 'from' | 'to' | 'isBack'>;

/** Beginning of the reason when a start fails because the state cannot be converted back to an older version. */
export const noWayBack = 'there is no way back';
