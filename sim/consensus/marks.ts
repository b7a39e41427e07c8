import type { Write } from '../../node/kernel/interface/effect.ts';
import { type SnapshotRecord, snapshotIndexIn } from '../../node/kernel/log/log-records.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../node/lib/text.ts';
import { raftMarks } from '../marks/raft.ts';
import type { Scene } from '../marks/table.ts';
import { MarkTable } from '../marks/table.ts';

/** Time for which a transfer counts as in progress after its last message, in ms. */
const underWayMs = 200;

/** The snapshot that a node was sending or receiving just now. */
function transferOf(node: NodeId, { last, nowMs }: Scene) {
  const chunk = last('sent snapshotChunk', node, 'sent snapshotReply');
  return chunk !== undefined && nowMs - chunk.atMs <= underWayMs ? chunk : undefined;
}

/** The marks of runs of consensus alone. */
export const marksOfConsensus = new MarkTable(raftMarks)
  .remember('sent snapshotChunk', (_, { node, peer = '' }) => [node, peer])
  .remember('sent snapshotReply', ({ installed }, { node, peer = '' }) => installed && [node, peer])

  .mark('snapshot-resumed-under-another-sender', 'A follower got a later chunk of a snapshot from another node.')
  .remember('received snapshotChunk', ({ checksum }, { node }) => `${node} ${checksum}`)
  .on('received snapshotChunk', ({ checksum, offset }, { node, peer, last }) => {
    const before = last('received snapshotChunk', `${node} ${checksum}`);
    return offset > 0 && before && before.peer !== peer;
  })
  .mark('leader-died-while-it-brought-a-snapshot', 'A leader died while it sent a snapshot to a follower.')
  .on('ended', (node, scene) => transferOf(node, scene)?.node === node)
  .mark('follower-died-while-it-took-a-snapshot', 'A follower died while it received a snapshot.')
  .on('ended', (node, scene) => transferOf(node, scene)?.peer === node)
  .mark('log-dropped-for-a-snapshot', 'A snapshot replaced a log that did not lead to it, and all of the log went.')
  .on('durable', (writes) => {
    const snapshot = writes.find(({ key }) => key === keys.snapshot)?.value;
    if (snapshot === undefined) return false;
    // When a node compacts its own log, it keeps entries before the snapshot.
    const { index, base } = fromJson(fromBytes(snapshot)) as SnapshotRecord;
    const isDropped = ({ key, value }: Write): boolean => value === undefined && key > keys.entry(index);
    return base.index === index && writes.some((write) => write.key.startsWith(keys.entries) && isDropped(write));
  })
  .mark('tail-kept-behind-a-snapshot', 'A snapshot replaced the front of a log, and the entries after it stayed.')
  .on('sent snapshotReply', ({ installed, index }, { node, world, entry }) => {
    const snapshot = world.host(node).disk.read(keys.snapshot);
    return installed && snapshot && snapshotIndexIn(snapshot) === index && entry(index + 1);
  })

  .mark('leader-returned', 'A node led again after another node had led.')
  .on('sent appendRequest', ({ term }, scene) => {
    const led = term > scene.term ? scene.last('sent appendRequest', scene.node) : undefined;
    return led && led.it.term < scene.term;
  })
  .mark('reply-reached-a-later-term', 'A leader received the confirmation of entries that it sent in an earlier term.')
  .on('received appendReply', ({ term, success }, scene) => success && term < scene.term && scene.leader === scene.node)

  .mark('two-voters', 'Two voters were left, so that both had to be available.')
  .on('votersChanged', ({ voters }, { ledger }) => ledger.voters.length > 0 && voters.length === 2)
  .mark('seven-voters', 'Seven nodes or more voted.')
  .on('votersChanged', ({ voters }, { ledger }) => ledger.voters.length > 0 && voters.length >= 7)
  .mark('leader-removed-itself', 'A leader committed a configuration in which it does not vote.')
  .on('votersChanged', ({ voters }, { leader }) => leader !== undefined && !voters.includes(leader))
  .mark('removed-server-asked-for-votes', 'A node that is not a voter, by what is committed, asked for votes.')
  .on('sent voteRequest', (_, { node, ledger: { voters } }) => voters.length > 0 && !voters.includes(node))

  .mark('relay-died', 'A node died that was passing the log on.')
  .remember('relayed', (_, { node }) => node)
  .on('ended', (node, { last, nowMs }) => nowMs - (last('relayed', node)?.atMs ?? -underWayMs) < underWayMs)
  .mark('relay-brought-a-snapshot', 'A learner got a snapshot through another learner.')
  .on('sent snapshotChunk', ({ leader }) => leader !== '')

  .mark('write-failed-on-the-leader', 'A write failed on the leader and ended its process.')
  .on('acted', ({ text }, { node, leader }) => leader === node && text.includes(': the disk: '));
