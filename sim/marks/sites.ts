import { fromBytes } from '../../node/lib/text.ts';
import { MarkTable } from '../marks/table.ts';
import { namesake } from '../workloads/sites/checkers/sites-checker.ts';

const phaseIn = (details: object): unknown => (details as { phase?: unknown }).phase;
const isInward = (details: object): boolean => (details as { direction?: unknown }).direction === 'in';
const says = (details: object, words: string): boolean =>
  String((details as { reason?: unknown }).reason).includes(words);
/** Only the head of a frame is read, since it may be large. */
const hasInHead = (bytes: Uint8Array, text: string): boolean => fromBytes(bytes.subarray(0, 80)).includes(text);

/** The marks of runs with sites, as home sees them. */
export const marksOfSites = new MarkTable()
  .mark('site-autonomous', 'Home recorded that the line of a site is cut.')
  .on('siteAutonomous')
  .mark('intent-refused', 'A site refused an intent.')
  .on('intentRefused')
  .mark('site-refused-a-call', 'The owner of a site refused a task or a read.')
  .on('answered', ({ outcome }) => !outcome.ok && outcome.error.code === 'siteRefuses')
  .mark('call-on-a-cut-line', 'A task or a read did not reach its site.')
  .on('answered', ({ outcome }) => !outcome.ok && outcome.error.code === 'siteUnreachable')
  .mark('moved-to-a-site', 'An agent moved from home to a site.')
  .on('siteMoveEnded', (details) => phaseIn(details) === 'done' && !isInward(details))
  .mark('moved-home', 'An agent moved from a site to home.')
  .on('siteMoveEnded', (details) => phaseIn(details) === 'done' && isInward(details))
  .mark('move-to-a-site-aborted', 'A move from home to a site was aborted.')
  .on('siteMoveAborted', (details) => !isInward(details))
  .mark('move-home-aborted', 'A move from a site to home was aborted.')
  .on('siteMoveAborted', isInward)
  .mark('no-room-at-a-site', 'A move was refused because no node of the site could take the agent.')
  .on('siteMoveAborted', (details) => says(details, 'no node of the site'))
  .mark('no-room-at-home', 'A move was refused because no node of home could take the agent.')
  .on('siteMoveAborted', (details) => says(details, 'no node of home'))
  .mark('copy-overdue', 'A move was aborted because its copy waited too long at the target, as it does without room.')
  .on('siteMoveAborted', (details) => says(details, 'at the target in time'))
  .mark('waits-at-a-site', 'Home learned that no node of a site can take one of its agents.')
  .on('siteEvent', (details) => (details as { event?: unknown }).event === 'agentPending')
  .mark('site-removed', 'An operator removed a site.')
  .on('siteRemoved')
  .mark('site-left', 'Home learned that a site has left.')
  .on('siteLeft')
  .mark('move-unconfirmed', 'A site parted after the commit of a move, so home kept its sealed copy.')
  .on('siteMoveUnconfirmed')
  .mark('large-call', 'Home sent a site a call of more than 32 KiB.')
  .on('effect sendFrame', ({ bytes }) => bytes.byteLength > 32 * 1024)
  .mark('answer-in-parts', 'A frame of a site arrived in parts, over a narrow line.')
  .on('event linkFrame', ({ bytes }) => bytes.byteLength === 0)
  .mark('receipt-late', 'A site told home that its receipt waits behind other frames.')
  .on('event linkFrame', ({ bytes }) => hasInHead(bytes, '"type":"waiting"'))
  .mark('key-across-a-move', 'A task with a key was given before a move of its agent, and acknowledged after it.')
  .remember('asked', ({ operation }) => operation.type === 'task' && operation.key !== undefined && operation.task)
  .on('answered', ({ operation, outcome }, { last }) => {
    const asked = operation.type === 'task' && outcome.ok && last('asked', operation.task);
    return asked && (last('siteMoveCommitted', operation.agent)?.position ?? 0) > asked.position;
  })
  .mark('namesake-answers', "A site's agent acknowledged a task while home had an agent of the same name.")
  .on(
    'answered',
    ({ operation, outcome }, { ledger }) =>
      outcome.ok &&
      operation.type === 'task' &&
      operation.agent.endsWith(`:${namesake}`) &&
      ledger.agents.has(namesake),
  )
  .mark('link-at-a-follower', 'A link ended at another node of home than the leader.')
  .on('event linkAccepted', (_, { node, leader }) => node !== leader);
