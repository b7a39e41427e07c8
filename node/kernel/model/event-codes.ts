import type { ModuleEventCode } from '../../kernel/declared.ts';

/** Severity of an event. `error`: an operator must act. `warn`: an operator should look. `info`: useful later. */
export type EventLevel = 'info' | 'warn' | 'error';

/** Severities in ascending order. */
export const eventLevels: readonly EventLevel[] = ['info', 'warn', 'error'];

/**
 * Nodes that know of an event. `cluster`: it is a decision in the log, so every node has it. `node`: it is about one
 * node's own view, and only that node has it. `reported`: one node sees it and writes it into the log for all others.
 */
export type EventScope = 'cluster' | 'node' | 'reported';

export interface EventRow {
  level: EventLevel;
  scope: EventScope;
  /** What happened and, where an operator can do something, what: for the OpenAPI document and `conclave api`. */
  meaning: string;
  /** The event is part of the cluster's history, which nodes keep when they compact their logs. */
  outlivesLog?: true;
  /**
   * A node that has applied the event applies it again after a restart without a majority. Otherwise such a node may stop
   * at an older commit index.
   */
  survivesRestart?: true;
  /** Tasks wait until a host learns of the event, so the leader tells followers at once that it is committed. */
  isAwaited?: true;
}

const cluster = (
  level: EventLevel,
  meaning: string,
  traits?: Omit<EventRow, 'level' | 'scope' | 'meaning'>,
): EventRow => ({ level, scope: 'cluster', meaning, ...traits });
const node = (level: EventLevel, meaning: string): EventRow => ({ level, scope: 'node', meaning });
const reported = (level: EventLevel, meaning: string): EventRow => ({ level, scope: 'reported', meaning });

export { cluster as clusterEvent, node as nodeEvent, reported as reportedEvent };

/** The events that belong to no module. docs/events.md lists all. */
export const eventCodes = {
  // The cluster and its nodes.
  clusterFounded: node('info', 'a new cluster began'),
  clusterMet: node('info', 'the node found the cluster to join'),
  foundingYielded: node('info', 'another node founds the cluster; this one joins it'),
  clusterRecovered: cluster(
    'warn',
    'an operator made a new cluster from the survivors of one without a majority; the text names the losses',
    { outlivesLog: true },
  ),
  leaderElected: cluster(
    'info',
    'another node leads, with the reason. Many within minutes: look for an overloaded or badly connected node',
  ),
  timeoutsChanged: cluster('info', 'the cluster has another timeout profile', { outlivesLog: true }),
  timeoutsOverridden: node('info', "the node uses the cluster's timeout profile, not that of its own setting"),
  voterChosen: cluster('info', 'a node is to vote, or no longer to vote, with the reason'),
  votersChanged: cluster('info', 'the cluster has other voters', { outlivesLog: true }),
  memberJoined: cluster('info', 'a node became a member, or came back', { outlivesLog: true }),
  memberLeft: cluster('info', 'a node was asked to stop, and left', { outlivesLog: true }),
  memberDead: cluster(
    'warn',
    'a node does not answer; its agents are recovered elsewhere. Start it again, or replace it',
    { outlivesLog: true },
  ),
  nodeEnded: cluster(
    'error',
    "a node's process ended with a reason, such as `its disk is full`: fix that, and start the node again",
  ),
  nodeStopped: cluster(
    'info',
    'a node was asked to stop, and ended before its drain was complete; its agents are recovered elsewhere',
  ),
  membersForgotten: cluster('info', 'the log removed nodes that were gone for long', { outlivesLog: true }),
  joinRefused: reported(
    'error',
    'a node is not admitted: it lacks the join key, its disk is an older copy, or the cluster is full. The text says what to do',
  ),
  joinDenied: node('error', 'the leader does not admit this node, which goes on asking. The text says what to do'),
  strangerIgnored: reported('warn', 'a node of another cluster connects to this one: correct its `CONCLAVE_JOIN`'),
  dialFailed: node(
    'info',
    'an address in `CONCLAVE_JOIN` does not answer, and the node has no connection: normal while a cluster starts',
  ),
  contactsFull: node('warn', 'more nodes introduce themselves than one remembers'),
  nodeSuspected: node('info', 'this node cannot reach another one; `memberDead` follows if others cannot either'),
  quorumLost: node('warn', 'the node hears no leader with a majority; normal for a second after a failure'),
  quorumFound: node('info', 'the node hears a leader with a majority'),
  stoodStill: reported('warn', "the node's process did not run for a while: check whether its machine is overloaded"),
  storeDamaged: reported(
    'error',
    "the node's disk lost or altered data; the node joins as a new member. Check that disk",
  ),
  rejoined: reported('info', 'the node whose store was damaged is a member again'),
  nodeDegraded: reported(
    'warn',
    'a node is slow, gets no new agents and loses those that it has; the text gives the reason',
  ),
  nodeWell: reported('info', 'a degraded node has recovered'),
  engineLost: reported(
    'warn',
    "a node's container engine is down: start it. Until then agents in containers wait, or run on other nodes",
  ),
  engineFound: reported('info', "a node's container engine answers again"),
  logPassedOver: node('info', 'the node was so far behind that it got a snapshot instead of the log'),
  snapshotTooLarge: reported(
    'error',
    "the cluster's state is too large for a snapshot, so the log grows: delete agents or keys",
  ),
  // Drains and stops.
  drainBegun: cluster('info', 'everything is moved away from a node', { outlivesLog: true }),
  drainDone: cluster('info', 'the node may be switched off', { outlivesLog: true }),
  drainOverdue: cluster('warn', "the drain's deadline has passed; the text says what is left and why"),
  drainUndone: cluster('info', 'the node takes agents again', { outlivesLog: true }),
  stopWaits: node('info', 'the node was asked to stop, and waits for what the text names'),
  stopUndone: node('info', 'an operator cancelled the stop of the node'),
  // Agents.
  agentsCreated: cluster('info', 'agents were deployed'),
  agentsSeated: cluster('info', 'there is room for all agents that are to be placed together'),
  agentAdopted: cluster('info', 'an agent meets the requirements of its group now'),
  agentPlaced: cluster('info', 'an agent got a host, with the reason'),
  agentPending: cluster(
    'warn',
    'an agent waits, because no node can take it; `conclave explain` gives the current reason for each node',
  ),
  agentActive: cluster('info', 'an agent answers tasks'),
  agentFailed: reported('warn', "an agent's code ended or could not start, with the reason; it is started again"),
  agentCrashLooping: cluster(
    'error',
    'an agent fails again and again: correct the cause in the text, mostly its code (`conclave logs`)',
  ),
  agentHealed: cluster('info', 'the agent has stopped failing'),
  agentStuck: reported(
    'error',
    "most replicas of an agent's state are lost: start the nodes that the text names, or see `conclave recover-agent`",
  ),
  agentRecovered: cluster('warn', 'an operator let an agent continue from an older state', { outlivesLog: true }),
  agentWaits: node(
    'info',
    'an agent that continues from an older state waits until its former host has surely stopped',
  ),
  agentLeftover: reported(
    'warn',
    'a node returned with later steps of an agent that continued without them; copy its data directory if you need them',
  ),
  agentWentOn: node('info', "the agent's state has other holders; its code kept running"),
  agentWentBack: node('info', "the agent's code was restarted from the replicated state"),
  deletionBegun: cluster('info', 'agents admit no new work until their deletion is decided'),
  deletionCalledOff: cluster('info', 'agents that were to be deleted admit work again'),
  agentDeleted: cluster('info', 'an agent was deleted'),
  agentGone: cluster('info', 'nothing of a deleted agent is left; its name is free'),
  holderFull: reported('error', "a node has no room for an agent's state: add nodes, or delete agents"),
  stateMismatch: node(
    'error',
    "another node keeps sending a part of an agent's state that does not match its hash: restart that node",
  ),
  stateNearLimit: reported('warn', 'the state of an agent has reached 75 % of its limit: keep less in it'),
  // Tasks and messages between agents.
  taskSetAside: reported(
    'warn',
    'a task kept ending its agent and is dead-lettered: see `conclave tasks`, then retry or cancel it',
  ),
  setAsideDisplaced: reported('warn', 'a dead-lettered task was cancelled to make room for another one'),
  letterDropped: reported('warn', 'a message of an agent was not delivered, with the reason'),
  topicsChanged: cluster('info', 'an agent subscribes to other topics'),
  // Migrations, plans and rebalancing.
  migrationBegun: cluster('info', 'an agent is to move, or to get another version of its code'),
  migrationPrepared: cluster('info', "the target has the agent's state"),
  migrationCancelled: cluster('info', 'an operator cancelled the move of an agent'),
  migrationFailed: cluster('warn', 'the move of an agent failed; the agent stays where it is'),
  handoverPutOff: node('info', 'the target is not ready for the switch; it is tried again'),
  planApplied: cluster('info', 'a plan is being carried out'),
  rebalanceAsked: cluster('info', 'an operator started a rebalance'),
  rebalanceSuspended: cluster('info', 'rebalancing is suspended'),
  logVersionRaised: cluster('info', 'the cluster uses newer rules for its log, and admits no older program any more', {
    outlivesLog: true,
  }),
  rebalanceResumed: cluster('info', 'rebalancing is allowed again'),
  rebalanceBegun: reported('info', 'agents move to emptier nodes'),
  rebalanceEnded: reported('info', 'the moves of a rebalance are complete'),
  rebalanceStopped: reported('info', 'the moves of a rebalance were cancelled, with the reason'),
  // Groups and versions.
  groupSet: cluster('info', 'a group was declared or changed'),
  groupDeleted: cluster('info', 'a group was deleted with its agents'),
  rolloutBegun: cluster('info', 'agents of a type get another version of their code, one after the other'),
  rolloutSettled: cluster('info', 'an agent runs stably on the new version'),
  rolloutLeft: cluster('warn', 'the rollout continued without an agent that does not answer'),
  rolloutTurned: cluster('warn', 'the new version failed, and the agents return to the one before: see the reason'),
  rolloutEnded: cluster('info', 'all agents of the type have their version'),
  // Nodes without a majority.
  autonomyBegan: node(
    'error',
    'the node has heard no majority for long, and its fenced agents do not answer: bring back the missing nodes or the network',
  ),
  autonomyEnded: node('info', 'the node hears a majority again'),
  actingManagerChanged: node('info', 'another node manages the autonomous agents of this side'),
  branchBegan: node('info', 'an autonomous agent continues on this side as a branch'),
  branchStopped: node('warn', 'a branch cannot run on this node'),
  branchWaits: reported(
    'warn',
    'a branch cannot be reconciled before forks of its agent are deleted: `conclave forks`',
  ),
  branchFound: cluster('info', 'the majority learned of a branch'),
  branchEnded: cluster('info', 'a branch was taken over, merged, or kept as a fork'),
  forkDeleted: cluster('info', 'a fork was deleted'),
} as const satisfies Record<string, EventRow>;

export type EventCode = keyof typeof eventCodes | ModuleEventCode;
