import { clusterEvent, nodeEvent, reportedEvent } from '../../kernel/model/event-codes.ts';

export const agentEvents = {
  // Agents.
  agentsCreated: clusterEvent('info', 'agents were deployed'),
  agentsSeated: clusterEvent('info', 'capacity is reserved for all agents that are placed together'),
  agentAdopted: clusterEvent('info', 'an agent meets the requirements of its group now'),
  agentPlaced: clusterEvent('info', 'an agent got a host, with the reason'),
  agentPending: clusterEvent(
    'warn',
    'an agent waits, because no node can take it; `conclave explain` gives the current reason for each node',
  ),
  agentActive: clusterEvent('info', 'an agent answers tasks'),
  agentFailed: reportedEvent('warn', "an agent's code ended or could not start, with the reason; it is started again"),
  agentCrashLooping: clusterEvent(
    'error',
    'an agent fails again and again: correct the cause in the text, mostly its code (`conclave logs`)',
  ),
  agentHealed: clusterEvent('info', 'the agent has stopped failing'),
  agentStuck: reportedEvent(
    'error',
    "most replicas of an agent's state are lost: start the nodes that the text names, or see `conclave recover-agent`",
  ),
  agentRecovered: clusterEvent('warn', 'an operator let an agent continue from an older state', { outlivesLog: true }),
  agentWaits: nodeEvent(
    'info',
    'an agent that continues from an older state waits until its former host has surely stopped',
  ),
  agentLeftover: reportedEvent(
    'warn',
    'a node returned with newer checkpoints of an agent that continued without them; copy its data directory if you need them',
  ),
  agentWentOn: nodeEvent('info', "the agent's replicas have changed; its code kept running"),
  agentWentBack: nodeEvent('info', "the agent's code was restarted from the replicated state"),
  deletionBegun: clusterEvent('info', 'agents admit no new work until their deletion is decided'),
  deletionCalledOff: clusterEvent('info', 'agents that were to be deleted admit work again'),
  agentDeleted: clusterEvent('info', 'an agent was deleted'),
  agentGone: clusterEvent('info', 'nothing of a deleted agent is left; its name is free'),
  holderFull: reportedEvent('error', "a node has no capacity for an agent's state: add nodes, or delete agents"),
  replicaDamaged: reportedEvent(
    'error',
    "rows on a node's disk are damaged, and are repaired from another replica: check that disk",
  ),
  stateNearLimit: reportedEvent('warn', 'the state of an agent has reached 75 % of its limit: keep less in it'),
  // Tasks and messages between agents.
  taskSetAside: reportedEvent(
    'warn',
    'a task kept crashing its agent, or a message was not delivered, and is dead-lettered: see `conclave tasks`, then retry or cancel it',
  ),
  letterDropped: reportedEvent('warn', 'a message of an agent was not delivered, with the reason'),
  topicsChanged: clusterEvent('info', 'an agent subscribes to other topics'),
  // Migrations, plans and rebalancing.
  migrationBegun: clusterEvent('info', 'an agent is to move, or to get another version of its code'),
  migrationPrepared: clusterEvent('info', "the target has the agent's state"),
  migrationCancelled: clusterEvent('info', 'an operator cancelled the move of an agent'),
  migrationFailed: clusterEvent('warn', 'the move of an agent failed; the agent stays where it is'),
  handoverPutOff: nodeEvent('info', 'the target is not ready for the switch; it is tried again'),
  planApplied: clusterEvent('info', 'a plan is being carried out'),
  rebalanceAsked: clusterEvent('info', 'an operator started a rebalance'),
  rebalanceSuspended: clusterEvent('info', 'rebalancing is suspended'),
  rebalanceResumed: clusterEvent('info', 'rebalancing is allowed again'),
  rebalanceBegun: reportedEvent('info', 'agents move to emptier nodes'),
  rebalanceEnded: reportedEvent('info', 'the moves of a rebalance are complete'),
  rebalanceStopped: reportedEvent('info', 'the moves of a rebalance were cancelled, with the reason'),
  // Groups and versions.
  groupSet: clusterEvent('info', 'a group was declared or changed'),
  groupDeleted: clusterEvent('info', 'a group was deleted with its agents'),
  rolloutBegun: clusterEvent('info', 'agents of a type get another version of their code, one after the other'),
  rolloutSettled: clusterEvent('info', 'an agent runs stably on the new version'),
  rolloutLeft: clusterEvent('warn', 'the rollout continued without an agent that does not answer'),
  rolloutTurned: clusterEvent(
    'warn',
    'the new version failed, and the agents return to the one before: see the reason',
  ),
  rolloutEnded: clusterEvent('info', 'all agents of the type have their version'),
  // Nodes without a majority.
  autonomyBegan: nodeEvent(
    'error',
    'the node has long been without a quorum, and its fenced agents do not answer: bring back the missing nodes or the network',
  ),
  autonomyEnded: nodeEvent('info', 'the node hears a majority again'),
  actingManagerChanged: nodeEvent('info', 'another node manages the autonomous agents of this side'),
  branchBegan: nodeEvent('info', 'an autonomous agent continues on this side as a branch'),
  branchStopped: nodeEvent('warn', 'a branch cannot run on this node'),
  branchWaits: reportedEvent(
    'warn',
    'a branch cannot be reconciled before forks of its agent are deleted: `conclave forks`',
  ),
  branchFound: clusterEvent('info', 'the majority learned of a branch'),
  branchEnded: clusterEvent('info', 'a branch was taken over, merged, or kept as a fork'),
  forkDeleted: clusterEvent('info', 'a fork was deleted'),
};
