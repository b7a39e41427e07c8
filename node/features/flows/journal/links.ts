import type { Sending } from '../../../agents/tasks/agent-outputs.ts';
import { isObject } from '../../../lib/json.ts';
import { after } from '../../../lib/rows/rows.ts';
import { extending } from '../../../lib/rows/tuple.ts';
import { flowLimits } from '../model/limits.ts';
import { bytesOf, content, largeValuesIn } from '../model/value.ts';
import { addUsage, deny, grant, idVia, pause as pauseReservation, release, writeOff } from './budget.ts';
import { cancelRun, retryRun } from './cancellation.ts';
import { awaitedPeers, maySend, type Peer, receiverOf } from './head.ts';
import type { Journal } from './journal.ts';
import { keyIn } from './layout.ts';
import {
  addStreamEvent,
  closeOperation,
  endIfTooLarge,
  killRun,
  relayQuestion,
  relayStreaming,
  reviewBudget,
  roundingOf,
  tellEnd,
} from './lifecycle.ts';
import { type Denial, type Note, toParent } from './records.ts';
import { isStep, type Link, peerOf, type Reservation, type Run } from './run.ts';
import { readValue } from './run-values.ts';

/**
 * Notes between a run and one that it called travel as messages between their agents. A message may fail, and a
 * call may take days, so each link numbers its notes and sends them until they are answered.
 */

/** The task of a message. `link`: the receiver's name for it; `first`: the number of the first note. */
export interface Envelope {
  'conclave.notes': { from: string; run: string; link: string; first: number; notes: Note[] };
  /** The contents of the large values in the notes, in base64, by hash. */
  values?: Record<string, string | undefined>;
}

/** `gone`: the agent does not have the run. `full`: the sender keeps the notes and sends them again. */
export type Receipt = 'heard' | 'gone' | 'full';

/** The task that brings the answer to a message. `busy`: the number of runs that the receiver has to execute. */
export type Reply = { reply: { run: string; link: string } } & (
  | { ok: true; result: { receipt: Receipt; busy: number } }
  | { ok: false; error: { code: string } }
);

const messageBytesMax = 48 * 1024;
/**
 * Each attempt writes three records, so the pause after a failed one grows: it is about a fifth of the time that the link has
 * waited. That makes some 60 attempts in the first five days, and then one a day.
 */
const pause = { msMin: 1_000, growth: 1.2, msMax: 86_400_000 };

export const isEnvelope = (task: unknown): task is Envelope => isObject(task) && 'conclave.notes' in task;

/** The messages for the agent's next step. */
export function takeMessages(journal: Journal): Sending[] {
  const messages: Sending[] = [];
  journal.runs.index();
  const waiting = (receiver: string, lastRun: string) => unsentLinks(journal, receiver, lastRun).map(nextNotes);
  for (const { link, notes, bytes } of journal.window.sendable(journal.counters.all('unsent'), waiting)) {
    const peer = peerOf(link);
    if (peer === undefined) continue;
    const { run, name, delivered: first } = link;
    journal.write(run, { t: 'sent', link: name, count: notes.length, bytes });
    const task: Envelope = { 'conclave.notes': { from: run.id, run: peer.run, link: peer.link, first, notes } };
    for (const { hash } of largeValuesIn(notes))
      (task.values ??= {})[hash] = readValue(journal.rows, run.id, hash)?.toBase64();
    messages.push({ to: peer.agent, task, key: `${run.serial}:${name}`, reply: { run: run.id, link: name } });
  }
  return messages;
}

/** The links that may send to a receiver: those of the runs behind `lastRun`, and then the others. */
function* unsentLinks({ runs }: Journal, receiver: string, lastRun: string): Generator<Link, void> {
  const { from, to } = extending(keyIn('unsent', receiver));
  const turn = after(keyIn('unsent', receiver, lastRun));
  for (const range of [
    { from: turn, to },
    { from, to: turn },
  ]) {
    for (const id of runs.idsIn(range))
      for (const link of runs.get(id)?.owing ?? []) if (maySend(link) && receiverOf(link) === receiver) yield link;
  }
}

function nextNotes(link: Link): { link: Link; run: string; notes: Note[]; bytes: number } {
  const notes: Note[] = [];
  let bytes = 0;
  for (const note of link.notes) {
    // A large value counts as the largest inline one, so few are in flight, and none needs the whole window.
    const more = bytesOf(note) + largeValuesIn(note).length * flowLimits.inlineBytesMax;
    if (notes.length > 0 && bytes + more > messageBytesMax) break;
    notes.push(note);
    bytes += more;
  }
  return { link, run: link.run.id, notes, bytes };
}

/** Returns the link that the answer is for. */
export function onReply(journal: Journal, answer: Reply): Link | undefined {
  const run = journal.runs.get(answer.reply.run);
  const link = run?.links.get(answer.reply.link);
  if (run === undefined || link?.inFlight === undefined) return undefined;
  const receipt = answer.ok ? answer.result.receipt : answer.error.code === 'agentUnknown' ? 'gone' : undefined;
  const count = receipt === 'heard' ? link.inFlight.count : receipt === 'gone' ? link.notes.length : 0;
  const pauseMs = Math.round(Math.min(pause.msMax, pause.msMin * pause.growth ** link.fruitless));
  journal.write(run, {
    t: 'delivered',
    link: link.name,
    count,
    ...(count === 0 && { dueMs: journal.nowMs() + pauseMs }),
  });
  if (receipt !== 'gone') return link;
  if (link.name === toParent && run.orphaned === undefined) journal.write(run, { t: 'orphaned' });
  if (run.end === undefined) {
    if (link.name === toParent) loseCaller(journal, run, !answer.ok);
    else loseCall(journal, run, link.name, `The agent ${peerOf(link)?.agent} no longer has the run that was called.`);
  }
  loseReservations(journal, run, link.name);
  return link;
}

/**
 * A caller whose agent exists may still have a run that does this one's work: this one is then a restored copy, and its
 * clean-up would undo that work.
 */
function loseCaller(journal: Journal, run: Run, isDeleted: boolean): void {
  const reason = 'The run that called it no longer exists.';
  if (isDeleted || run.cancellation !== undefined) cancelRun(journal, run, reason);
  else killRun(journal, run, reason);
}

/** No grant comes from a caller that is gone, and no release from such a called run. */
function loseReservations(journal: Journal, run: Run, link: string): void {
  for (const reservation of run.reservations?.values() ?? []) {
    if (reservation.key === link) writeOff(journal, run, reservation);
    else if (link === toParent && reservation.state === 'passed') onDenied(journal, run, reservation, 'spent');
  }
  reviewBudget(journal, run);
}

/** The run has been cancelled before, so this is a step that cleans up. It must not continue as if it had an answer. */
function onDenied(journal: Journal, run: Run, reservation: Reservation, denial: Denial): void {
  deny(journal, run, reservation, denial);
  if (denial !== 'spent' || !isStep(run.operation(reservation.key))) return;
  killRun(journal, run, 'The budget of a run that called it has no room for a model call.');
}

const loseCall = (journal: Journal, run: Run, key: string, message: string): void =>
  closeOperation(journal, run, run.operation(key), { error: { name: 'RunLost', message } });

/** `sender`: the flow agent that has sent the message. */
export function receive(journal: Journal, sender: string, envelope: Envelope): Receipt {
  const { from, run: id, link: name, first, notes } = envelope['conclave.notes'];
  for (const value of envelope.values ? largeValuesIn(notes) : []) {
    const base64 = envelope.values?.[value.hash];
    if (base64 !== undefined) value[content] = Uint8Array.fromBase64(base64);
  }
  let run = journal.runs.get(id);
  const [opening] = notes;
  if (run === undefined && opening?.kind === 'start') run = journal.startRun(opening.start);
  const peer = name === toParent ? run?.start.parent : run?.operations.get(name)?.child;
  // A user may have given the id of a removed run to a new one, and a restored copy of an agent has the same runs.
  if (run === undefined || peer?.run !== from || peer.agent !== sender) return 'gone';
  const { heard, notes: unanswered } = run.link(name);
  // A restore of one of the two agents leaves a gap.
  if (first > heard) {
    // The called run ends at this answer, and its end would not be heard either.
    if (name !== toParent && run.end === undefined)
      loseCall(journal, run, name, 'Messages of the run that was called are missing.');
    if (name !== toParent) loseReservations(journal, run, name);
    return 'gone';
  }
  const news = notes.slice(heard - first);
  if (news.length > 0) journal.write(run, { t: 'heard', link: name, count: news.length });
  // An agent that was restored to an earlier state uses its numbers again. An end takes effect once in any case.
  const ends = notes.slice(0, heard - first).filter(({ kind }) => kind === 'end');
  for (const note of [...ends, ...news]) hear(journal, run, name, note);
  // The costs and reservations of its calls grow a run that does nothing itself.
  if (news.length > 0) endIfTooLarge(journal, run);
  reviewBudget(journal, run);
  // A run whose end is acknowledged may be removed, and a start that is sent again would then begin it a second time.
  return unanswered[0]?.kind === 'start' && notes.some(({ kind }) => kind === 'end') ? 'full' : 'heard';
}

function hear(journal: Journal, run: Run, link: string, note: Note): void {
  switch (note.kind) {
    case 'start':
    case 'ping':
      return;
    case 'cancel':
      return void (note.cleansUp ? cancelRun : killRun)(journal, run, note.reason);
    case 'discard':
      return journal.write(run, { t: 'orphaned', isUnwanted: true });
    case 'retry':
      if (run.isDiscarded) return;
      journal.write(run, { t: 'round', round: note.round });
      // The caller may have refused the result, and waits for an end again.
      return run.end && (run.end.error === undefined ? tellEnd(journal, run, run.end) : retryRun(journal, run));
    case 'granted':
    case 'paused':
    case 'denied':
      return onVerdict(journal, run, note);
    case 'stream':
      return addStreamEvent(journal, run, note.event);
    case 'streaming':
      return relayStreaming(journal, run, note.streaming);
    case 'question':
      return relayQuestion(journal, run, run.operation(link), note.event);
    case 'usage':
      return addUsage(journal, run, link, note.usage);
    case 'reserve':
      return journal.write(run, { t: 'demanded', id: idVia(link, note.id), key: link, demand: note.demand });
    case 'unreserve': {
      const reservation = run.reservations?.get(idVia(link, note.id));
      return reservation && release(journal, run, reservation);
    }
    case 'end':
      return onChildEnded(journal, run, link, note);
  }
}

/** The run may have released the reservation while the note was on its way. */
function onVerdict(journal: Journal, run: Run, note: Extract<Note, { kind: 'granted' | 'paused' | 'denied' }>): void {
  const reservation = run.reservations?.get(note.id);
  if (reservation?.state !== 'passed') return;
  if (note.kind === 'granted') grant(journal, run, reservation, note.outputMax);
  else if (note.kind === 'paused') pauseReservation(journal, run, reservation);
  else onDenied(journal, run, reservation, note.denial);
}

/** A failure does not count if this run has ended or was retried since the call: the child is then retried as well. */
function onChildEnded(journal: Journal, run: Run, link: string, end: Extract<Note, { kind: 'end' }>): void {
  const call = run.operation(link);
  // No retry lets such a run continue, and the results of its calls would grow it without a limit.
  if (run.end !== undefined && run.bytes > journal.limits.runBytesMax) return;
  const rounding = roundingOf(run.start.code, end.value);
  if (end.error === undefined)
    closeOperation(journal, run, call, rounding ? { error: rounding } : { value: end.value });
  else if (run.end === undefined && end.round >= call.round)
    closeOperation(journal, run, call, { error: end.error, ...(end.hasCleanedUp && { hasCleanedUp: true }) });
}

/**
 * Asks after the runs at an agent which seems to be deleted. Such a called run would never answer, nor release what it has
 * reserved, and such a caller would never cancel its call. A link with notes in flight asks as well, since the agent may
 * have answered those before it was deleted.
 */
export function pingPeer(journal: Journal, run: Run, [agent, created]: Peer): void {
  for (const [link, peer] of awaitedPeers(run)) {
    if (peer.agent === agent && (peer.created ?? 0) === created)
      journal.write(run, { t: 'noted', link, note: { kind: 'ping' } });
  }
}

/**
 * For a run in a copy of an agent under another name. The notes that wait in it belong to the original, so each gets
 * the answer that a copy gets from any run: `gone`. No other answer would come for a message in flight, since a copy has
 * no pending messages. And a `start` that the copy sent would begin the original's call again.
 */
export function disownNotes(journal: Journal, run: Run): void {
  // A run that ends at such an answer writes further notes, which this loop reaches too.
  for (const { name: link, notes, inFlight } of run.owing) {
    if (inFlight === undefined) journal.write(run, { t: 'sent', link, count: notes.length, bytes: 0 });
    onReply(journal, { reply: { run: run.id, link }, ok: true, result: { receipt: 'gone', busy: 0 } });
  }
}
