import { defaultOptions } from '../../consensus/options.ts';
import { majorityOf } from '../../consensus/quorum.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Scene } from './table.ts';
import { MarkTable } from './table.ts';

/** Time within which an election is decided or starts again, in ms. */
const electionMs = 200;

/** Whether the current node and the voters with which it can exchange messages are fewer than a majority. */
function isCutOff({ node, ledger: { voters }, world: { network } }: Scene): boolean {
  const isThere = (voter: NodeId): boolean => network.reaches(node, voter) && network.reaches(voter, node);
  return voters.length > 0 && voters.filter(isThere).length < majorityOf(voters.length);
}

const momentOf = (act: string): string | undefined => /^struck at a ([^:]+)/.exec(act)?.[1];

/** Elections, the log and its snapshots: also for runs of consensus alone. */
export const raftMarks = new MarkTable()
  .remember('sent voteRequest', ({ pre, term }, { node }) => !pre && [node, `${term}`])
  .remember('sent transferLeadership', () => 'leadership')

  .mark('split-vote', 'Several candidates stood for election in one term, and none of them won.')
  .remember('sent voteRequest', ({ pre, term }, { node, last }) => {
    return !pre && (last('sent voteRequest', `${term}`)?.node ?? node) !== node && 'contested';
  })
  .on('sent voteRequest', ({ pre, term }, scene) => {
    const contest = scene.last('sent voteRequest', 'contested')?.it.term ?? term;
    return !pre && term > contest && scene.term < contest;
  })
  .mark('handover-came-to-nothing', 'A leader chose its successor, and the next leader came about in another way.')
  .on('sent appendRequest', ({ term }, scene) => {
    const choice = term > scene.term ? scene.last('sent transferLeadership', 'leadership') : undefined;
    return choice?.it.term === scene.term && (choice.peer !== scene.node || term !== scene.term + 1);
  })
  .mark('candidate-died', 'A candidate died while it stood for election.')
  .on('ended', (node, { last, term, nowMs }) => {
    const stood = last('sent voteRequest', node);
    return stood !== undefined && nowMs - stood.atMs < electionMs && term < stood.it.term;
  })
  .mark('two-leaders-at-once', 'A leader that had not stepped down yet sent entries while another led a later term.')
  .on('sent appendRequest', ({ term }, scene) => term < scene.term)
  .mark('suspended-leader-woke-up', 'A leader was suspended with its clock, and woke up when another one led.')
  .remember('leader struck', ({ node, text }) => text.startsWith('suspended') && node)
  .remember('acted', ({ node, text }) => text === 'goes on' && node)
  .on('acted', ({ text }, { node, term, last }) => {
    const led = last('leader struck', node, 'acted') && last('sent appendRequest', node);
    return text === 'goes on' && led && led.it.term < term;
  })
  .mark('struck-at-two-moments', 'Aimed faults struck at two different critical moments within a second.')
  .remember('acted', ({ text }) => momentOf(text) !== undefined && 'aimed')
  .on('acted', ({ text }, { last, nowMs }) => {
    const [moment, before] = [momentOf(text), last('acted', 'aimed')];
    return moment && before && moment !== momentOf(before.it.text) && nowMs - before.atMs < 1_000;
  })

  .mark('log-tail-cut', 'A node removed entries from its log that a newer leader does not have.')
  .on('received appendRequest', ({ term, entries: [first] }, scene) => {
    return first && term >= scene.term && (scene.entry(first.index)?.term ?? first.term) !== first.term;
  })
  .mark('conflict-hint-skipped-a-term', 'A follower named the first of several entries of a term its leader lacks.')
  .on('sent appendReply', ({ success, conflictIndex, conflictTerm }, { entry }) => {
    return !success && conflictTerm !== 0 && entry(conflictIndex + 1)?.term === conflictTerm;
  })
  // The small windows of some plans are full all the time.
  .mark('replication-window-full', 'A leader had as many requests in flight to a follower as the default limit allows.')
  .on('in flight', (requests) => requests === defaultOptions.messagesInFlightMax)
  .mark('window-filled-while-cut-off', 'A leader that was cut off from the majority filled its window to a follower.')
  .on('in flight', (requests, scene) => requests === defaultOptions.messagesInFlightMax && isCutOff(scene))
  .mark('committed-while-cut-off', 'A leader announced a commit just after it was cut off from the majority.')
  .on('sent appendRequest', ({ term, commitIndex }, scene) => {
    const before = scene.last('sent appendRequest', scene.node)?.it;
    return before?.term === term && commitIndex > before.commitIndex && isCutOff(scene);
  });
