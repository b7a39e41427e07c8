import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Node, NodeInit } from '../../node/node.ts';
import type { Checker, Observer } from '../engine/checker.ts';
import type { Demanding, Finishing } from '../world/demand.ts';
import type { SimNode } from '../world/host.ts';
import type { Declared } from '../world/needs.ts';

/**
 * Clients whose agents are deployed before the faults and have to run from then on. They send requests until the end
 * of the run.
 */
export interface Load extends Demanding {
  readonly agents: readonly string[];
  readonly isDeployed: boolean;
  /** True if every request has its answer. */
  readonly isDrained: boolean;
  /** All nodes when undefined. The harness sets them while only a majority is healed. */
  entryNodes: readonly NodeId[] | undefined;
  /** Factor by which the clients wait longer between two requests. */
  thinkFactor: number;
  /** Deploys the agents, and then starts the clients. */
  begin(): void;
  /** Sends no new requests. Open ones are still retried. */
  stop(): void;
}

/**
 * Clients or an operator that act while the faults last, and check their own answers. The harness calls `begin`,
 * `demands`, `lastDemands`, `finish` and `judge` in this order.
 */
export interface Participant extends Demanding, Finishing {
  /** All nodes when undefined. The harness sets them while only a majority is healed. */
  entryNodes?: readonly NodeId[] | undefined;
  /** Agents that the participant creates and deletes at any time. The harness does not wait for them. */
  readonly agents?: readonly string[];
  /** Begins with the faults, which last until `untilMs`. */
  begin?(untilMs: number): void;
  /** Completes its work after everything has healed. `isLost`: whether the faults have destroyed an agent's state. */
  finish?(withinMs: number, isLost: (agent: string) => boolean): void;
  /** Makes its last check, when every request is answered and the cluster has settled. */
  judge?(withinMs: number): void;
}

/** An operator who changes the membership. */
export interface MembershipOperator {
  readonly removed: ReadonlySet<NodeId>;
  /** Members that may never vote. */
  readonly nonVoters: ReadonlySet<NodeId>;
  /** Gives up removals that would leave no majority. */
  spareNeededVoters(): void;
}

/**
 * A workload's part in one cluster. Most have only `participants` and `checkers`. The harness calls each hook on all
 * actors in the order of the list of workloads, which thereby fixes the order of events.
 */
export interface Actor extends Finishing {
  readonly load?: Load | undefined;
  readonly participants?: readonly (Participant | undefined)[];
  /** They see each step after the ledger and the cluster's invariants. */
  readonly checkers?: readonly (Checker | undefined)[];
  /** Observers that act on what they see. They see each step last. */
  readonly observers?: readonly Observer[];
  readonly membership?: MembershipOperator | undefined;
  /** True if `lastDemands` begin operations after which the majority has to settle again. */
  readonly actsInMajority?: boolean;
  /** Figures for the verdict. */
  readonly counts?: Readonly<Record<string, number>>;

  // Nodes, at each start of a process.

  configureNode?(init: NodeInit): NodeInit;
  /** Returns a node in place of the production one. */
  createNode?(init: NodeInit): Node | undefined;
  wrapNode?(node: SimNode, id: NodeId): SimNode;

  // Agents, at any time.

  /** The requirements of one of the workload's agents; undefined for all others. */
  needsOf?(agent: string): Declared | undefined;
  /** True if the node cannot host the agent for a reason that its requirements do not show. */
  excludes?(agent: string, node: NodeId): boolean;
  /** Sends one more task to the agent, if it is the workload's. Faults use it to have a task under way. */
  poke?(agent: string, entryNode: NodeId): void;
  /** Deletes what keeps a drain from moving the agent. */
  unblockDrain?(agent: string): void;
  /** Agents that were deployed in the healthy cluster, and have to run again after the restarts of an epilogue. */
  lateAgents?(): readonly string[];

  // Phases, in this order.

  /** Starts the workload's own faults, which last until `untilMs`. */
  disturb?(untilMs: number): void;
  /** Ends them, just before all nodes heal. */
  heal?(): void;
  /** Waits for operations that began during the faults, before the participants finish. */
  awaitOperations?(): void;
  /** Disturbs the recovered cluster once more, and lets it settle. */
  afterRecovery?(): void;
  /** Acts for the last time before the loads stop. Called in reverse order, as a later workload may use an earlier one. */
  windDown?(): void;
  /** Waits for long requests after the loads have stopped. */
  drain?(): void;
  /** Judges the agents' states when every request is answered. */
  judge?(): void;
  /** Runs an experiment after all verdicts on the faults. `eventually-prompt` no longer applies. */
  epilogue?(): void;
}
