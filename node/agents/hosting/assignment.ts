import { majorityOf } from '../../../consensus/quorum.ts';
import type { Outcome, TaskOperation } from '../../kernel/interface/operation.ts';
import type { Quorum } from '../../kernel/model/quorum.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Message, MessageOf, NodeId, TraceContext } from '../../kernel/wire/message.ts';
import type { AgentLoss } from '../model/agent-loss.ts';
import type { Partition } from '../model/agent-spec.ts';
import { isLocalCode } from '../model/agent-type.ts';
import { instanceName, type StepName } from '../model/branch.ts';
import type { Address, Unsent } from '../model/mailbox.ts';
import type { RemoteTarget } from '../model/placement-target.ts';
import type { RunnableCode, TypeCode } from '../model/rollout.ts';
import { codeIn, isLater, runnableCodeOf, versionOf } from '../registry/type-version.ts';
import { all } from '../replication/replication.ts';
import type { MailWakeups } from '../tasks/delivery.ts';
import { senderOf } from '../tasks/mail.ts';
import type { QueuedTask } from '../tasks/task-queue.ts';

/** What the log assigns to a host: an agent, its code, its epoch and its replicas. */
export interface Assignment extends RunnableCode {
  agent: string;
  agentType: string;
  partition?: Partition | undefined;
  /** Log index of the agent's creation. */
  created: number;
  /** Log index of an operator's last decision to continue the agent without most of its replicas. */
  restoredAtIndex?: number | undefined;
  /** The move between home and a site that brought the agent to this cluster. */
  arrivedBy?: number | undefined;
  epoch: number;
  holders: NodeId[];
  /** See `Placement`. */
  learners?: readonly NodeId[] | undefined;
  /** Replicas of the last active epoch, which have to be sealed; undefined for a new agent. */
  previousReplicas: NodeId[] | undefined;
  /** Replicas that an operator gave up. If the others are lost as well, an operator may recover from these. */
  givenUpReplicas?: readonly NodeId[] | undefined;
  /** The loss that an operator accepted, with the step from which the agent continued. */
  loss?: AgentLoss | undefined;
  /** How many previous replicas to seal; when omitted, as many as intersect every majority. */
  sealing?: Quorum | undefined;
  /** A planned move starts the agent here: the previous instance ended while it was idle. */
  planned: boolean;
  /** Set when the instance runs a branch of the agent: `epoch` is its number, `holders` are its keepers. */
  branch?: BranchAssignment | undefined;
  /** A new branch begins from this node's replica of it. All others continue from what the previous replicas have. */
  isSeeded?: boolean;
  /** Time for which the agent knows an id that a caller chose, ms; that of the settings when omitted. It may change. */
  idsKeptMs?(): number | undefined;
  /** The version of the agent type that `source` belongs to; the first when omitted. */
  version?: number | undefined;
  /** The agent was upgraded, and the leader still watches whether the new version works. */
  isWatched?: boolean;
  /** The code of another version, if it is still kept. */
  codeOf?(version: number): TypeCode | undefined;
  /** Whether version `a` follows version `b`; by their numbers when omitted. */
  isLater?(a: number, b: number): boolean;
  /** Where a remote agent runs. */
  target?: RemoteTarget | undefined;
}

interface BranchAssignment {
  id: string;
  base: StepName;
}

/** What runs an agent, for an assignment; undefined while the log has no code for it. */
export function workOf(state: ClusterState, agent: AgentRecord) {
  const { id, type: agentType, created } = agent;
  const type = state.types.get(agentType);
  const version = versionOf(agent);
  const code = type && runnableCodeOf(type, version);
  if (code === undefined) return undefined;
  return {
    ...code,
    agent: id,
    agentType,
    created,
    version,
    codeOf: (other: number) => codeIn(state, agentType, other),
    idsKeptMs: () => state.types.get(agentType)?.idsKeptMs,
    isLater: (a: number, b: number) => isLater(state.types.get(agentType), a, b),
    ...(agent.remote && { target: targetOf(state, agent) }),
  };
}

function targetOf(state: ClusterState, { placement, remote }: AgentRecord): RemoteTarget | undefined {
  const registrant = state.placementTargets.get(placement?.registrant ?? '');
  if (registrant === undefined) return undefined;
  const { id, name, url, protocol, capabilities, secret } = registrant;
  return { registrant: { id, name, url, protocol, capabilities, secret }, config: remote?.config };
}

/** The name of the instance that carries out an assignment. */
export const nameOf = ({ agent, branch }: Pick<Assignment, 'agent' | 'branch'>): string =>
  instanceName({ agent, branch: branch?.id });

/** What depends on whose history an instance continues: that of an agent, or that of a branch. */
export interface HistoryRules {
  /** How many of the replicas must have a step before the step is durable. */
  readonly quorum: Quorum;
  /** Whether messages leave for other agents. Those of a branch's tasks are sent only after its reconciliation. */
  readonly sendsMessages: boolean;
  /** The name of the history in ids of messages. */
  readonly sender: string;
  /** Whether the agent's state may be larger than one message of its runner. */
  readonly mayBeLarge: boolean;
}

export function rulesOf(assignment: Assignment): HistoryRules {
  const { agent, branch, epoch, partition } = assignment;
  // A merge gets three states in one message, so agents that continue without a majority have the smaller limit.
  const common = { mayBeLarge: branch === undefined && partition !== 'autonomous' && isLocalCode(assignment) };
  if (branch === undefined) return { ...common, quorum: majorityOf, sendsMessages: true, sender: senderOf(assignment) };
  // No log says which keepers count, so every one of them must have each step. When the side of the partition splits
  // again, each part of the branch has a name of its own, by its number.
  const sender = senderOf({ ...assignment, agent: `${agent}:${branch.id}`, restoredAtIndex: epoch });
  return { ...common, quorum: all, sendsMessages: false, sender };
}

const whatRuns = [
  'agentType',
  'source',
  'interpreter',
  'isolation',
  'version',
  'created',
  'partition',
  'restoredAtIndex',
] as const;

/** Whether the running code can continue under another assignment: only the epoch and the replicas may differ. */
export const isSameWork = (a: Assignment, b: Assignment): boolean =>
  whatRuns.every((key) => a[key] === b[key]) &&
  JSON.stringify([a.container, a.target]) === JSON.stringify([b.container, b.target]);

/** What an agent's instance reports to its node, and what it requests from it. */
export interface InstanceEvents {
  /**
   * A majority of the new replicas has the state: the leader may commit the epoch. `from` is the step that it continued
   * from.
   */
  copied(agent: string, epoch: number, from: StepName | undefined): void;
  /** This node cannot run the agent: the leader should place it again. */
  relinquish(agent: string, epoch: number, reason: string): void;
  /**
   * The target of the agent's migration is prepared, or cannot be: the leader should continue the migration or end it.
   */
  prepared(outcome: MessageOf<'prepared'>): void;
  /**
   * A health report for the leader: crashes of the agent, its recovery from them, or refused tasks of a new version.
   */
  reportHealth(report: Extract<Message, { type: 'crashReport' | 'refusing' }>): void;
  answer(task: QueuedTask, answer: MessageOf<'taskAnswer'>): void;
  progress(task: QueuedTask, progress: MessageOf<'taskProgress'>): void;
  /** The agents to which an address refers now. */
  resolve(to: Address, unsent: Unsent, from: string): string[];
  /** Tells the agent that has this name now from later ones; undefined if messages are not bound to it. */
  identityOf(name: string): number | undefined;
  /** One name for all names that may mean the same agent. */
  receiverOf(name: string): string;
  readonly wakeups: MailWakeups;
  /** Sends a task to another agent. */
  ask(operation: TaskOperation, done: (outcome: Outcome<'task'>) => void, trace?: TraceContext): void;
  /** Whether answers may be sent now. A fenced agent acknowledges nothing while its node cannot reach a majority. */
  mayAcknowledge(): boolean;
  /** Whether this cluster is a site of a home. */
  isAtSite(): boolean;
  /** Whether the agent came with the restore of this whole cluster. */
  isRestored(agent: string): boolean;
  /** Factor on retransmission intervals: above 1 while this node, or the leader of a large cluster, lags. */
  timeoutScale(): number;
}
