import { isLearner } from '../../../consensus/configuration.ts';
import { isRaftMessage } from '../../../consensus/message.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import type { Message, MessageType, NodeId } from '../wire/message.ts';

/** Messages that change nothing, or whose handlers check the sender. A new member probes before all have read its admission. */
const fromAnybody: ReadonlySet<MessageType> = new Set([
  'foundAsk',
  'foundPledge',
  'foundRelease',
  'ended',
  'probe',
  'probeAck',
  'probeAsk',
  'rumor',
  'load',
  'connectionIdle',
]);

type Log = Pick<ReplicatedLog, 'state' | 'raft' | 'leader' | 'freshness' | 'hearsQuorum'>;

/**
 * True if this node's log does not list the node, or has revoked its identity. Such a peer is sent nothing, and not
 * waited for.
 */
export function isStranger({ state, raft }: Pick<Log, 'state' | 'raft'>, node: NodeId): boolean {
  if (state.admissions.isSuperseded(node) || state.admissions.ousted.has(node)) return true;
  if (state.members.has(node)) return false;
  const configuration = raft.configuration();
  return !configuration.voters.includes(node) && !isLearner(configuration, node);
}

/**
 * Returns the part of a message that its sender is authorized to send; undefined if there is none. A node that the log
 * has not admitted may have the network key, so it can ask to join and little else. Dropping is safe if the sender is a
 * member whose admission this node has yet to read: every message may be lost.
 */
export function filterStranger(log: Log, from: NodeId, message: Message): Message | undefined {
  if (!isStranger(log, from) || fromAnybody.has(message.type)) return message;
  if (message.type === 'join') return message.body.node === from ? message : undefined;
  // A node that is new or was away may know none of those that can bring it up to date.
  const mayBeBehind = !log.hearsQuorum() || !log.freshness.isRecent;
  if (message.type === 'hello') {
    const { knownDisk: _, ...body } = message.body;
    return mayBeBehind ? message : { type: 'hello', body };
  }
  if (isRaftMessage(message)) return mayBeBehind || from === log.leader ? message : undefined;
  return mayBeBehind && (message.type === 'removed' || message.type === 'joinDenied') ? message : undefined;
}
