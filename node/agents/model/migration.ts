import type { Constraints } from '../../../strategies/need.ts';
import type { Evenness } from '../../../strategies/planner/scales.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { RemoteSpec } from './placement-target.ts';

/**
 * A planned move of an agent that continues to run: its target is prepared first, then the placement changes. This is
 * part of the agent's record until the agent answers at its target, or the move has ended without that.
 */
export interface Migration {
  /** Log index of the decision that began the migration; it serves as the migration's id. */
  readonly since: number;
  /** Wall clock of the leader at that decision, ms since 1970; for people only. */
  readonly sinceMs: number;
  readonly target: NodeId;
  /** Number of the target's start: after a restart, the target knows nothing of the preparation. */
  readonly boot: number;
  readonly reason: string;
  /** Bytes of the state on the target; undefined until the target is prepared. */
  readonly preparedBytes: number | undefined;
  /**
   * Epoch of the placement on the target; undefined until the switch. After the switch, the migration cannot be
   * cancelled.
   */
  readonly epoch: number | undefined;
  /** New version of the code for an agent that stays on its host; undefined when the agent moves. */
  readonly version?: number | undefined;
  /** Why this target was chosen, with the data of the time when the move began. */
  readonly decision?: Decision | undefined;
  /** The move is part of a rebalance: no user waits for it. */
  readonly rebalances?: true | undefined;
  /** The only reason for the move is that the host is drained or stops: the agent may return later. */
  readonly drains?: true | undefined;
  /** Requirements of the agent from the switch on, if they change. The target has to meet them already. */
  readonly needs?: HostNeeds | undefined;
  /** The placement target in which a remote agent runs from the switch on. `target` may be its current host. */
  readonly registrant?: string | undefined;
}

/** The reason with which a host reports that the target of a move refuses the agent's state. */
export const targetIsFull = 'its target has no room for its state';

/** Fields of an agent's record by which its host is checked. */
export interface HostNeeds {
  readonly capabilities: string[];
  readonly constraints?: Constraints | undefined;
  readonly remote?: RemoteSpec | undefined;
}

/** End of an agent's last migration that did not bring it to its target. */
export interface MigrationEnd {
  readonly since: number;
  readonly cancelled: boolean;
  readonly reason: string;
}

/** The agent's last planned move that got as far as the switch to its target. */
export interface LastMove {
  /** Log index of the switch. */
  readonly index: number;
  /** Time from the switch until the agent answered, ms; its tasks waited that long. Undefined if it did not answer. */
  readonly pauseMs?: number | undefined;
  /**
   * The agent only left a node that was drained or stopped, so rebalancing may return it as soon as that node is back.
   */
  readonly drained?: true | undefined;
}

/** Log commands about migrations. The switch itself is an `agentPlace` that names the migration. */
export type MigrationCommand =
  | {
      kind: 'migrationBegin';
      agent: string;
      /** Epoch that the proposer saw: the command is void if another decision came first. */
      after: number;
      target: NodeId;
      boot: number;
      reason: string;
      version?: number | undefined;
      decision?: Decision | undefined;
      rebalances?: true | undefined;
      drains?: true | undefined;
      /**
       * Version of the group's requirements for which the agent moves: `since` of the group as the proposer saw it.
       */
      group?: number | undefined;
      registrant?: string | undefined;
    }
  | { kind: 'migrationPrepared'; agent: string; since: number; bytes: number }
  /** `blame`: preparing the environment for the agent failed on the target. */
  | { kind: 'migrationFail'; agent: string; since: number; reason: string; blame?: boolean | undefined }
  | { kind: 'migrationCancel'; agent: string };

/** A migration in progress, for people and programs. */
export interface MigrationView {
  /** `preparing`: the agent answers on its old host; `switching`: its tasks wait until it answers at the target. */
  phase: 'preparing' | 'switching';
  target: NodeId;
  targetName: string | undefined;
  /** Name of the placement target to which a remote agent moves. */
  containerName?: string | undefined;
  reason: string;
  /** Log index of the decision, and the leader's wall clock at that time, ms since 1970. */
  since: number;
  sinceMs: number;
  /** Bytes of the state that the target has, and size of the whole state; undefined when this node does not know. */
  bytesCopied: number | undefined;
  bytes: number | undefined;
  /** Task that has to end before the switch; undefined when unknown, or when the migration waits for something else. */
  waitsForTask?: string | undefined;
}

/** Orders of an operator: to rebalance at once, to suspend rebalancing, or to resume it. */
export const rebalanceWishes = ['now', 'suspend', 'resume'] as const;
export type RebalanceWish = (typeof rebalanceWishes)[number];

/** Orders of operators, as recorded in the log. */
export interface RebalanceOrders {
  readonly suspended: boolean;
  /** Log index of the last order to rebalance at once; 0: there was none. */
  readonly askedAt: number;
}

export interface RebalanceCommand {
  kind: 'rebalanceOrder';
  wish: RebalanceWish;
}

/** How evenly the agents are spread, and the state of the rebalancer, for people and programs. */
export interface RebalanceView {
  /**
   * `waiting`: other work comes first; `due`: a rebalance is about to begin; `idle`: the agents are balanced, or the
   * next rebalance is not due yet.
   */
  phase: 'suspended' | 'waiting' | 'due' | 'moving' | 'idle';
  text: string;
  /** How evenly the nodes are filled. */
  fullness: Evenness;
  /** Progress of the current rebalance. */
  moves: { done: number; failed: number; all: number } | undefined;
  /** In a cluster with placement targets: how evenly these are filled, and what a rebalance would move between them now. */
  containers?: { fullness: Evenness; moves: { agent: string; from: string; to: string }[] } | undefined;
}
