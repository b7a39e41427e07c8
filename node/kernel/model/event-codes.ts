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

/** The events that belong to no module. docs/reference/events.md lists all. */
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
  voterChosen: cluster('info', 'a node will be promoted to voter or demoted, with the reason'),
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
  contactsFull: node('warn', 'more nodes introduce themselves than this node can track'),
  nodeSuspected: node('info', 'this node cannot reach another one; `memberDead` follows if others cannot either'),
  quorumLost: node('warn', 'the node hears no leader with a majority; normal for a second after a failure'),
  quorumFound: node('info', 'the node hears a leader with a majority'),
  stoodStill: reported('warn', "the node's process did not run for a while: check whether its machine is overloaded"),
  diskNearlyFull: reported(
    'error',
    "a node's disk is near its end, and new work is refused: delete data, or add space",
  ),
  diskHasRoom: reported('info', "a node's disk has room again"),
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
  logVersionRaised: cluster('info', 'the cluster uses newer rules for its log, and admits no older release any more', {
    outlivesLog: true,
  }),
  // Drains and stops.
  drainBegun: cluster('info', 'everything is moved away from a node', { outlivesLog: true }),
  drainDone: cluster('info', 'the node may be switched off', { outlivesLog: true }),
  drainOverdue: cluster('warn', "the drain's deadline has passed; the text says what is left and why"),
  drainUndone: cluster('info', 'the node takes agents again', { outlivesLog: true }),
  stopWaits: node('info', 'the node was asked to stop, and waits for what the text names'),
  stopUndone: node('info', 'an operator cancelled the stop of the node'),
} as const satisfies Record<string, EventRow>;

export type EventCode = keyof typeof eventCodes | ModuleEventCode;
