import { type Entry, entryKinds } from '../../consensus/entry.ts';
import { keys } from '../../node/kernel/log/records.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import { described, refused } from './observations.ts';
import { MarkTable } from './table.ts';

const isConfiguration = ({ kind }: Entry): boolean => kind === entryKinds.configuration;

/** A wait for the processor that is as long as several handshakes, ms. */
const longWaitMs = 50;

/** Voters, members, machines, disks, connections and drains. */
export const clusterMarks = new MarkTable()
  .mark('leader-died-before-its-first-commit', 'A leader died before an entry of its term was committed.')
  .on('leader ended', (_, { term, ledger }) => term > ledger.term)
  .mark('leader-died-while-it-changed-the-configuration', 'A leader died with an uncommitted configuration in its log.')
  .remember('sent appendRequest', ({ entries }) => entries.some(isConfiguration) && 'configuration')
  .on('leader ended', (node, { last }) => {
    const proposal = last('sent appendRequest', 'configuration')?.it.entries.findLast(isConfiguration);
    return proposal !== undefined && proposal.index > (last('sent appendRequest', node)?.it.commitIndex ?? 0);
  })
  // The replacement of a dead voter is added first, so for a moment there is one voter more than the target.
  .mark('voter-replaced', 'A dead voter was removed after another node had taken its place.')
  .on('votersChanged', ({ voters }, { ledger: { voters: before } }) => {
    return before.length > defaultSettings.votersMax && !before.every((voter) => voters.includes(voter));
  })
  .mark('drained-voter-gave-its-vote', 'A live voter that is drained was removed from the voters.')
  .on('votersChanged', ({ voters }, { ledger }) => {
    const removed = ledger.voters.filter((voter) => !voters.includes(voter));
    const members = removed.map((voter) => ledger.members.get(voter));
    return members.some((member) => member?.draining && member.membership === 'alive');
  })
  .mark('heir-of-a-lost-machine-votes', 'A machine that replaced one whose disk was lost became a voter.')
  .remember('started', ({ wiped }, { node, world }) => wiped && world.gone.size > 0 && node)
  .on('votersChanged', ({ voters }, { last }) => voters.some((voter) => last('started', voter)))

  .mark('node-died-before-the-cluster-was-founded', 'A node died before there was a cluster.')
  .remember('clusterFounded', () => 'cluster')
  .on('ended', (_, { last }) => !last('clusterFounded', 'cluster'))
  .mark('hung-up-on-a-stale-link', 'A node closed a silent connection although its peer could be reached again.')
  .on('effect hangUp', ({ node: other }, { node, world: { network }, isUp, ledger }) => {
    const isFixed = network.reaches(node, other) && network.reaches(other, node);
    return isFixed && isUp(other) && ledger.members.get(other)?.membership === 'alive';
  })
  .mark('election-on-a-busy-processor', 'A node asked for votes while work queued up for the cores of its machine.')
  .on('sent voteRequest', (_, { node, world }) => world.host(node).processorWaitMs >= longWaitMs)
  .mark(
    'crowd-connected-on-a-busy-processor',
    'A dozen nodes or more made connections while work queued up for their cores.',
  )
  .on(
    'event connected',
    (_, { node, world }) => world.host(node).processorWaitMs >= longWaitMs && world.running.length >= 12,
  )
  .mark('silent-host-lost-its-agents', 'A host that other nodes reach, but that hears no leader, lost its agents.')
  .on('agentPlaced', ({ reason }) => reason.endsWith('hears no leader'))

  .mark('leaders-last-batch-lost', 'The leader died, and its last write was lost or torn.')
  .on('leader struck', described(/the batch on its way to the disk was (lost|torn)/))
  .mark('leaders-machine-lost', 'The machine of the leader was lost with its disk.')
  .on('leader struck', described(/its disk is lost for good/))
  .mark('older-disk-refused', 'A node ended because its disk had been replaced by an older copy.')
  .on('acted', described(/^ended with code 65: .*older copy/))
  .mark('older-disk-caught-up', 'An older copy was started until it had as many batches as the disk that it replaced.')
  .on('acted', described(/^its older copy has caught up/))

  .mark('snapshot-installed-in-steps', 'A node installed a snapshot from its leader that it had written part by part.')
  .remember('received snapshotChunk', (_, { node }) => node)
  .remember('durable', (writes, { node, last }) => {
    const chunk = last('received snapshotChunk', node, 'logPassedOver')?.it;
    return chunk && writes.some(({ key }) => key === keys.snapshotPartAhead(chunk.index, 0)) && node;
  })
  .on('logPassedOver', (_, { node, last }) => last('durable', node, 'logPassedOver'))
  .mark('node-died-while-it-installed-a-snapshot', 'A node died between the last chunk of a snapshot and its switch.')
  .remember('sent snapshotReply', (_, { node }) => node)
  .remember('ended', (node) => node)
  .on('ended', (node, { last }) => {
    const chunk = last('received snapshotChunk', node, 'sent snapshotReply', 'ended')?.it;
    return chunk && chunk.offset + chunk.data.byteLength === chunk.length;
  })
  .mark('leader-died-while-it-sent-a-snapshot', 'A leader died between two chunks of a snapshot.')
  .remember('sent snapshotChunk', (_, { node }) => node)
  .on('leader ended', (node, { last }) => {
    const chunk = last('sent snapshotChunk', node)?.it;
    return chunk && chunk.offset + chunk.data.byteLength < chunk.length;
  })
  .mark('backlog-of-the-log-full', 'A leader refused a command because too many entries were not committed.')
  .on('answered', refused('kvPut', 'backlogFull'))
  .mark('webhook-progress-lost', 'A delivery to the webhook could not be recorded in the log.')
  .on('answered', ({ operation, outcome }) => operation.type === 'webhookNext' && operation.through > 0 && !outcome.ok)

  .mark('recovered-from-a-learner', 'A new cluster went on from the log of a node that did not vote.')
  .on('acted', described(/^recovered from the log of the learner/))
  .mark('recovered-past-unknown-epochs', 'A survivor of a lost majority knew epochs beyond the best log.')
  .on('acted', described(/^recovered from .*, [1-9]\d* behind/))
  .mark('recovery-interrupted', 'A recovery had written only some of the survivors, and was run again.')
  .on('acted', described(/^the recovery is interrupted/))
  .mark('late-survivor-added', 'A survivor that was found after the recovery joined the new cluster.')
  .on('acted', described(/^the late survivor is added/))
  .mark('late-survivor-refused', 'A survivor that was found after the recovery had a longer log, and was left out.')
  .on('acted', described(/^the late survivor is refused/))
  .mark(
    'agent-waits-after-a-recovery',
    'An agent lost most of its holders with the majority, and waited for an operator.',
  )
  .on('acted', described(/^an agent waits after the recovery/))

  .mark('drain-undone-on-the-way', 'An operator undid a drain that was not done.')
  .on('drainUndone', ({ node }, { last }) => last('drainBegun', node, 'drainDone'))
  .mark('drain-overdue', 'A drain was not done when its deadline passed.')
  .on('drainOverdue')
  .mark('drain-outlived-a-restart', 'A node that an operator drains started again, and was drained as before.')
  .on('memberJoined', ({ draining }) => draining)
  .mark('left-with-nothing-left', 'A node that was asked to stop left when all its agents were elsewhere.')
  .on('memberLeft', ({ node }, { last }) => last('drainDone', node, 'drainBegun'));
