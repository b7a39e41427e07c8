import type { Decision } from '../../../strategies/strategy.ts';
import type { Arrival, Origin } from '../../features/backup/restore/restore.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { AgentLoss } from '../model/agent-loss.ts';
import type { AgentSpec } from '../model/agent-spec.ts';
import type { BranchEntry, EpochParent } from '../model/branch.ts';
import type { CrashLoop } from '../model/crash-loop.ts';
import type { GroupMark } from '../model/group.ts';
import type { LastMove, Migration, MigrationEnd } from '../model/migration.ts';
import type { RemoteSpec } from '../model/remote-spec.ts';
import type { Pause } from '../model/restored-agent.ts';
import type { Upgrade } from '../model/rollout.ts';

/** Where an agent runs: its host, its epoch and its holders. */
export interface Placement {
  /** Fencing token: the log index of the decision, so it grows with every placement of any agent. */
  epoch: number;
  host: NodeId;
  /** The start of the host that the placement is for. After a restart the host does not take the placement up. */
  boot: number;
  holders: NodeId[];
  /** The registrant in which the code of a remote agent runs. The host reaches it. */
  registrant?: string;
  /** Why the agent had to leave that registrant. The placement is void then, as if its host had died. */
  lost?: string;
}

/**
 * An agent in the cluster state. Records are immutable: a change replaces the record, so a snapshot in progress
 * and data that is cached for a record stay valid.
 */
export interface AgentRecord extends Readonly<Omit<AgentSpec, 'agentType' | 'holders'>> {
  readonly id: string;
  readonly type: string;
  readonly holdersWanted: number;
  /** Log index of its creation. */
  readonly created: number;
  /** The latest placement. The agent answers tasks once `active` has the same epoch. */
  readonly placement: Placement | undefined;
  /** The last placement whose state reached a majority of its holders. The next recovery seals these holders. */
  readonly active: Placement | undefined;
  /** Cause of the leader's last decision about the agent. */
  readonly reason: string;
  /** Why the agent came to its host, if a later placement there, as for other replicas, has replaced `reason`. */
  readonly hostReason?: string | undefined;
  readonly decision: Decision | undefined;
  /**
   * Time since which the agent has been on its host, or has waited for a node: wall clock of the leader, ms since 1970.
   * Undefined until the first decision.
   */
  readonly sinceMs?: number | undefined;
  /** The planned move or upgrade that is under way. */
  readonly migration?: Migration | undefined;
  readonly migrationEnd?: MigrationEnd | undefined;
  readonly lastMove?: LastMove | undefined;
  /** The latest epochs that became active, oldest first; only autonomous agents have them. */
  readonly lineage?: readonly EpochParent[] | undefined;
  /** The agent's branches: those still to be reconciled, the forks, and the latest of those that ended otherwise. */
  readonly branches?: readonly BranchEntry[] | undefined;
  /** The highest sequence number from which a branch began that has ended and is no longer in `branches`. */
  readonly branchesBelow?: number | undefined;
  readonly crashLoop?: CrashLoop | undefined;
  /** The version of the type's code that the agent's placement runs; the first if left out. */
  readonly version?: number | undefined;
  readonly upgrade?: Upgrade | undefined;
  /**
   * A newer version that may have written the agent's state: its rollout was rolled back, and ended before the agent
   * had answered again.
   */
  readonly writtenBy?: number | undefined;
  /**
   * The first version that may have written the state, if later rollouts have changed `writtenBy`. The versions between
   * the two are not kept, so that an agent that keeps failing cannot use up the versions of its type.
   */
  readonly firstWrittenBy?: number | undefined;
  /** The last decision of an operator to let the agent go on without a majority of its holders. */
  readonly loss?: AgentLoss | undefined;
  /**
   * The agent that preempted this one. Until its next placement this agent is on no node, whatever `placement` says.
   */
  readonly gaveWay?: string | undefined;
  /**
   * Log index of the last recovery of the whole cluster from one log. Before it, the agent may have taken other steps,
   * which are lost.
   */
  readonly wentOnAt?: number | undefined;
  readonly group?: GroupMark | undefined;
  /** The node that has room reserved for the agent until its first placement; without meaning afterwards. */
  readonly seat?: NodeId | undefined;
  /** Only agents of the runtime `remote` have this. */
  readonly remote?: RemoteSpec | undefined;
  /** Only agents that began from a checkpoint have this. */
  readonly origin?: Origin | undefined;
  /** No placement is accepted while this is present. */
  readonly arrival?: Arrival | undefined;
  /**
   * The id of a move between home and a site. Until that move ends, this copy of the agent is placed and replicated,
   * but runs no code and takes no step.
   */
  readonly sealedFor?: number | undefined;
  /** Present from the restore of this single agent until its resumption; see `pauses.ts`. */
  readonly pause?: Pause | undefined;
}
