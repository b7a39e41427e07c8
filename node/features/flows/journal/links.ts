import type { Sending } from '../../../agents/tasks/agent-outputs.ts';
import { isObject } from '../../../lib/json.ts';
import { joined, noBytes } from '../../../lib/text.ts';
import { bytesOf } from '../model/value.ts';
import { addUsage, deny, grant, idVia, pause as pauseReservation, release, writeOff } from './budget.ts';
import { cancelRun, retryRun } from './cancellation.ts';
import { Journal, type JournalInit } from './journal.ts';
import {
  addStreamEvent,
  closeOperation,
  endIfTooLarge,
  failRun,
  killRun,
  relayQuestion,
  relayStreaming,
  reviewBudget,
  roundingOf,
  tellEnd,
} from './lifecycle.ts';
import { type Denial, type Note, toParent } from './records.ts';
import { isStep, type Link, peerOf, type Reservation, type Run } from './run.ts';

/**
 * Notes between a run and one that it called travel as messages between their agents. A message is given up after ten
 * minutes, and a call may take days, so each link numbers its notes and sends them until they are answered.
 */

/** The task of a message. `link`: the receiver's name for it; `first`: the number of the first note. */
export interface Envelope {
  'conclave.notes': { from: string; run: string; link: string; first: number; notes: Note[] };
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
 * Each attempt writes two records, so the pause after a failed one grows: it is about a fifth of the time that the link has
 * waited. That makes some 60 attempts in the first five days, and then one a day.
 */
const pause = { msMin: 1_000, growth: 1.2, msMax: 86_400_000 };

export const isEnvelope = (task: unknown): task is Envelope => isObject(task) && 'conclave.notes' in task;

/** The messages for the agent's next step. */
export function takeMessages(journal: Journal): Sending[] {
  const messages: Sending[] = [];
  for (const [link, { notes, bytes }] of journal.window.sendable(nextNotes)) {
    const peer = peerOf(link);
    if (peer === undefined) continue;
    const { run, name, delivered: first } = link;
    journal.write(run, { t: 'sent', link: name, count: notes.length, bytes });
    const task: Envelope = { 'conclave.notes': { from: run.id, run: peer.run, link: peer.link, first, notes } };
    messages.push({ to: peer.agent, task, key: `${run.serial}:${name}`, reply: { run: run.id, link: name } });
  }
  return messages;
}

function nextNotes(link: Link): { notes: Note[]; bytes: number } {
  const notes: Note[] = [];
  let bytes = 0;
  for (const note of link.notes) {
    const more = bytesOf(note);
    if (notes.length > 0 && bytes + more > messageBytesMax) break;
    notes.push(note);
    bytes += more;
  }
  return { notes, bytes };
}

/** Returns the link that the answer is for. */
export function onReply(journal: Journal, answer: Reply): Link | undefined {
  const run = journal.runs.get(answer.reply.run);
  const link = run?.links.get(answer.reply.link);
  if (run === undefined || link?.inFlight === undefined) return undefined;
  const receipt = answer.ok ? answer.result.receipt : answer.error.code === 'agentUnknown' ? 'gone' : undefined;
  const count = receipt === 'heard' ? link.inFlight.count : receipt === 'gone' ? link.notes.length : 0;
  journal.write(run, { t: 'delivered', link: link.name, count });
  if (count > 0) link.fruitless = 0;
  else journal.pause(link, Math.min(pause.msMax, pause.msMin * pause.growth ** link.fruitless++));
  if (receipt !== 'gone') return link;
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

/**
 * The size of the unfinished runs up to which a called run begins. It is above that for users' runs, which need their
 * calls to end, and leaves capacity for the runs to grow.
 */
const calledBytesMaxOf = ({ limits }: Journal): number =>
  Math.floor((limits.unfinishedBytesMax + limits.unfinishedBytesHardMax) / 2);

/** The runs that fill the agent may all wait for calls, so a call that waited for capacity could wait for ever. */
function refuse(journal: Journal, run: Run): void {
  const message = `The unfinished runs of ${run.agent} take more than ${calledBytesMaxOf(journal)} bytes. Retry the run when that agent has room, and deploy more agents for later calls.`;
  failRun(journal, run, { name: 'LimitExceeded', message });
  journal.refused.add(run);
}

/** A refused run takes space until its caller has heard of its end. No other run has to end for that. */
function canRefuse({ refused, limits }: Journal): boolean {
  let bytes = 0;
  for (const run of refused) {
    if (run.link(toParent).notes.length === 0) refused.delete(run);
    else bytes += run.bytes;
  }
  return bytes <= limits.finishedBytesMax / 4;
}

/** `sender`: the flow agent that has sent the message. */
export function receive(journal: Journal, sender: string, envelope: Envelope): Receipt {
  const { from, run: id, link: name, first, notes } = envelope['conclave.notes'];
  let run = journal.runs.get(id);
  const [opening] = notes;
  const isRefused = run === undefined && journal.unfinishedBytes > calledBytesMaxOf(journal);
  if (run === undefined && opening?.kind === 'start') {
    if (isRefused && !canRefuse(journal)) return 'full';
    run = journal.startRun(opening.start);
  }
  const peer = name === toParent ? run?.start.parent : run?.operations.get(name)?.child;
  // A user may have given the id of a forgotten run to a new one, and a restored copy of an agent has the same runs.
  if (run === undefined || peer?.run !== from || peer.agent !== sender) return 'gone';
  const { heard, notes: unanswered } = run.link(name);
  // A restore of one of the two agents leaves a gap. So does a forgotten run that an earlier release brought back.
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
  if (isRefused) refuse(journal, run);
  // The costs and reservations of its calls grow a run that does nothing itself.
  else if (news.length > 0) endIfTooLarge(journal, run);
  reviewBudget(journal, run);
  // A run whose end is acknowledged may be forgotten, and a start that is sent again would then begin it a second time.
  return unanswered[0]?.kind === 'start' && notes.some(({ kind }) => kind === 'end') ? 'full' : 'heard';
}

function hear(journal: Journal, run: Run, link: string, note: Note): void {
  switch (note.kind) {
    case 'start':
    case 'ping':
      return;
    case 'cancel':
      return void (note.cleansUp ? cancelRun : killRun)(journal, run, note.reason);
    case 'retry':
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
  // No retry lets such a run continue, and the results of its calls would fill the agent.
  if (run.end !== undefined && run.bytes > journal.limits.runBytesMax) return;
  const rounding = roundingOf(run.start.code, end.value);
  if (end.error === undefined)
    closeOperation(journal, run, call, rounding ? { error: rounding } : { value: end.value });
  else if (run.end === undefined && end.round >= call.round)
    closeOperation(journal, run, call, { error: end.error, ...(end.hasCleanedUp && { hasCleanedUp: true }) });
}

/**
 * Asks after the runs at agents which seem to be deleted. Such a called run would never answer, nor release what it has
 * reserved, and such a caller would never cancel its call. A link with notes in flight asks as well, since the agent may
 * have answered those before it was deleted.
 */
export function pingLostCalls(journal: Journal, exists: (agent: string, created?: number) => boolean): void {
  for (const run of journal.called) {
    const { parent } = run.start;
    if (parent && !exists(parent.agent, parent.created))
      journal.write(run, { t: 'noted', link: toParent, note: { kind: 'ping' } });
  }
  for (const run of journal.runs.values()) {
    if (run.end !== undefined && !journal.reserving.has(run)) continue;
    const reserving = new Set(run.reservations?.values().map(({ key }) => key));
    for (const name of run.links.keys()) {
      const { child, closed } = run.operations.get(name) ?? {};
      const isAwaited = reserving.has(name) || (closed === undefined && run.end === undefined);
      if (child === undefined || !isAwaited || exists(child.agent, child.created)) continue;
      journal.write(run, { t: 'noted', link: name, note: { kind: 'ping' } });
    }
  }
}

/** The agents whose runs owe or await an answer to a call, or owe the release of a reservation. One may come several times. */
export function* linkedAgents({ called, callsAt, reserving }: Journal): Generator<string> {
  yield* callsAt.keys();
  for (const { start } of called) if (start.parent !== undefined) yield start.parent.agent;
  for (const run of reserving) {
    for (const { key } of run.reservations?.values() ?? []) {
      const { child } = run.operation(key);
      if (child !== undefined) yield child.agent;
    }
  }
}

/**
 * The journal for a copy of an agent under another name. The notes that wait in it belong to the original, so each gets
 * the answer that a copy gets from any run: `gone`. No other answer would come for a message in flight, since a copy has
 * no pending messages. And a `start` that the copy sent would begin the original's call again.
 *
 * Throws if the bytes are no journal.
 */
export function journalOfCopy(stored: Uint8Array, init: JournalInit): Uint8Array {
  const journal = new Journal(init);
  journal.restore(stored);
  journal.endRestore();
  const refuse = (reply: Reply['reply']): void =>
    void onReply(journal, { reply, ok: true, result: { receipt: 'gone', busy: 0 } });
  for (const run of journal.runs.values()) for (const link of run.links.keys()) refuse({ run: run.id, link });
  // A run that ends at such an answer writes further notes.
  for (let messages = takeMessages(journal); messages.length > 0; messages = takeMessages(journal)) {
    for (const { reply } of messages) refuse(reply as Reply['reply']);
  }
  return joined([stored, journal.log.take()?.inserted ?? noBytes]);
}
