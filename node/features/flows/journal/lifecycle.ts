import { textHash } from '../../../lib/text.ts';
import type { Failure, OperationSpec } from '../model/executor-protocol.ts';
import { flowLimits } from '../model/limits.ts';
import { type Code, type RunSettings, settingsOf } from '../model/manifest.ts';
import type { Usage } from '../model/model-call.ts';
import { type Value, whyRounded } from '../model/value.ts';
import type { QuestionEvent, StreamEvent } from '../model/views.ts';
import { deny, passReservations, pauseAsked, raiseBudget, shortageText, tellParent, withdraw } from './budget.ts';
import { expiryOf } from './expiry.ts';
import type { Journal } from './journal.ts';
import { askedIn } from './questions.ts';
import type { Child, Closing, Opening, RunEnd, Streaming } from './records.ts';
import { expire } from './retention.ts';
import { isStep, type Operation, type Run, streamOf } from './run.ts';

/** Call it for a new operation, and for each open one after a retry, whose caller has forgotten its approvals. */
export function announceQuestions(journal: Journal, run: Run, operation: Operation): void {
  for (const event of askedIn(run, operation)) tellParent(journal, run, { kind: 'question', event });
}

/** The operation is closed. `request`: the id that came with the answer to an approval. */
function settleQuestions(journal: Journal, run: Run, operation: Operation, request: string | undefined): void {
  for (const { approval } of askedIn(run, operation)) {
    const event = { type: 'settled', atMs: journal.nowMs(), approval, ...(request && { request }) } as const;
    if (operation.approval === undefined) relayQuestion(journal, run, operation, event);
    else tellParent(journal, run, { kind: 'question', event });
  }
}

/** Takes the news of an approval below a call. */
export function relayQuestion(journal: Journal, run: Run, call: Operation, event: QuestionEvent): void {
  const isKnown = call.questions?.has(event.approval) === true;
  if (event.type === 'asked' ? isKnown || call.closed !== undefined : !isKnown) return;
  journal.write(run, { t: 'relayed', key: call.key, event });
  tellParent(journal, run, { kind: 'question', event });
}

/** The decisions about a run, from its first operation to its end. */

/** The flow that a call means, and the agent that is to run it. `callerCreated`: `created` of the calling agent. */
export type Callee = Omit<Child, 'run'> & { flow: string; code: Code; settings: RunSettings; callerCreated: number };

export const budgetExceeded = 'BudgetExceeded';
const askForMore = ' Allow as much again?';
/** The most runs that one step of the agent looks at because their time has come. */
const dueMax = 256;
const dueBytesMax = 4 * 1024 * 1024;
const cleanupTimeout: Failure = {
  name: 'CleanupTimeout',
  message: `The run has not ended within ${flowLimits.cleanupMs / 60_000} minutes after its function got Cancelled. A retry gives its clean-up as much time again.`,
};

/** A hash of 64 bits, in base 36. */
export const codeOf = (text: string): string =>
  [text, `${text.length} ${text}.`].map((part) => textHash(part).toString(36).padStart(7, '0')).join('');

const codeIn = (run: Run, key: string): string => codeOf(`${run.agent} ${run.id} ${run.start.atMs} ${key}`);

function write(journal: Journal, run: Run, opening: Opening): Operation {
  journal.write(run, { t: 'opened', atMs: journal.nowMs(), ...opening });
  const operation = run.operation(opening.key);
  announceQuestions(journal, run, operation);
  return operation;
}

/** `calleeOf` returns the reason if there is no such flow. */
export function openOperation(
  journal: Journal,
  run: Run,
  key: string,
  spec: OperationSpec<Value>,
  calleeOf: (call: Extract<OperationSpec<Value>, { kind: 'call' }>) => Callee | Failure,
): void {
  if (endIfTooLarge(journal, run, 1)) return;
  const { kind, name } = spec;
  const dueMs = dueMsOf(journal, run, spec);
  const opening = { key, kind, name, ...(dueMs !== undefined && { dueMs }) };
  if (spec.kind === 'call') openCall(journal, run, opening, spec.input, calleeOf(spec));
  else if (spec.kind === 'approval')
    write(journal, run, { ...opening, approval: { code: codeIn(run, key), details: spec.details } });
  else write(journal, run, { ...opening, ...(isStep(spec) && { isBegun: true }) });
  if (kind === 'event') takeSignal(journal, run, name);
}

function dueMsOf(journal: Journal, run: Run, spec: OperationSpec<Value>): number | undefined {
  if (spec.kind === 'event' && spec.resumes !== undefined) return run.operations.get(spec.resumes)?.dueMs;
  if ('timeoutMs' in spec && spec.timeoutMs !== undefined) return journal.nowMs() + spec.timeoutMs;
  return spec.kind === 'sleep' ? spec.untilMs : undefined;
}

/** The failure of a call whose input or result would not reach the code as it was sent. */
export function roundingOf({ runtime }: Code, value: Value | undefined): Failure | undefined {
  const reason = whyRounded(runtime, value);
  return reason === undefined ? undefined : { name: 'TypeError', message: `The call has failed: ${reason}.` };
}

function openCall(journal: Journal, run: Run, opening: Opening, input: Value, callee: Callee | Failure): void {
  if ('message' in callee) return closeOperation(journal, run, write(journal, run, opening), { error: callee });
  const error = roundingOf(callee.code, input);
  if (error !== undefined) return closeOperation(journal, run, write(journal, run, opening), { error });
  const { key } = opening;
  const { agent, type, created, flow, code, settings } = callee;
  const root = run.start.parent === undefined ? run.id.slice(0, 100) : run.id.slice(0, run.id.lastIndexOf('.'));
  const id = `${root}.${codeIn(run, key)}`;
  write(journal, run, { ...opening, child: { agent, run: id, type, created } });
  const parent = { agent: run.agent, run: run.id, key, isBudgeted: run.isBudgeted, created: callee.callerCreated };
  const { traceparent, keepMs } = run.start;
  const inherited = { ...(keepMs && { keepMs }), ...(traceparent && { traceparent }) };
  const start = { id, flow, code, input, parent, ...settingsOf(settings), ...inherited };
  journal.write(run, { t: 'noted', link: key, note: { kind: 'start', start } });
}

/** Ends a run that has reached a limit, since a replay has all of it in memory. `opened`: its new operations. */
export function endIfTooLarge(journal: Journal, run: Run, opened = 0): boolean {
  const { operationsMax, runBytesMax } = journal.limits;
  let message: string | undefined;
  if (run.operations.size + opened > operationsMax)
    message = `A run has at most ${operationsMax} operations. Split it with run.call.`;
  else if (run.bytes > runBytesMax)
    message = `The journal of a run has at most ${runBytesMax} bytes. Split it with run.call.`;
  if (message !== undefined) failRun(journal, run, { name: 'LimitExceeded', message });
  return message !== undefined;
}

export function closeOperation(journal: Journal, run: Run, operation: Operation, outcome: Closing): void {
  if (operation.closed !== undefined) return;
  journal.write(run, { t: 'closed', atMs: journal.nowMs(), key: operation.key, ...outcome });
  if (operation.kind === 'stream' && outcome.error === undefined) tellStreaming(journal, run, operation, true);
  settleQuestions(journal, run, operation, outcome.request);
  withdraw(journal, run, operation.key);
  reviewBudget(journal, run);
  // A run may open all its operations before the first result comes.
  endIfTooLarge(journal, run);
}

export function beginAttempt(journal: Journal, run: Run, step: Operation): void {
  const isRestart = step.hasPieces === true;
  journal.write(run, { t: 'tried', key: step.key });
  if (isRestart) tellParent(journal, run, { kind: 'stream', event: { type: 'restarted', ...streamOf(run, step) } });
}

function tellStreaming(journal: Journal, run: Run, step: Operation, isFinished: boolean): void {
  tellParent(journal, run, { kind: 'streaming', streaming: { ...streamOf(run, step), isFinished } });
}

export function relayStreaming(journal: Journal, run: Run, streaming: Streaming): void {
  if (!takesStreams(journal, run)) return;
  journal.write(run, { t: 'streaming', ...streaming });
  tellParent(journal, run, { kind: 'streaming', streaming });
}

/** A stream whose failure was caught, or that has lost a race, leaves half a text. Readers must not take it for the whole. */
function voidUnfinishedStreams(journal: Journal, run: Run): void {
  const own = run.operations.values().filter(({ hasPieces, closed }) => hasPieces && (!closed || closed.error));
  const below = [...(run.unfinishedStreams ?? [])].map(([stream, name]) => ({ stream, name }));
  for (const stream of [...own.map((step) => streamOf(run, step)), ...below])
    journal.write(run, { t: 'streamed', event: { type: 'restarted', ...stream } });
}

export function addPiece(journal: Journal, run: Run, step: Operation, text: string): void {
  if (endIfTooLarge(journal, run)) return;
  if (!step.hasPieces) tellStreaming(journal, run, step, false);
  journal.write(run, { t: 'piece', key: step.key, text });
  tellParent(journal, run, { kind: 'stream', event: { type: 'piece', ...streamOf(run, step), text } });
}

/** The message of a rate limit differs in its numbers from attempt to attempt. */
const reasonOf = ({ name, message }: Failure): string => `${name} ${message.replace(/[\d.]+/g, '')}`;

/** Records a failed attempt that another one follows. Readers learn of each new reason for the wait. */
export function delayStep(
  journal: Journal,
  run: Run,
  step: Operation,
  error: Failure,
  { afterMs, counts }: { afterMs: number; counts: boolean },
): void {
  const isNew = step.lastFailure === undefined || reasonOf(step.lastFailure) !== reasonOf(error);
  const atMs = journal.nowMs();
  const dueMs = atMs + afterMs;
  journal.write(run, { t: 'threw', key: step.key, error, dueMs, counts });
  if (isNew) addStreamEvent(journal, run, { type: 'delayed', atMs, run: run.id, name: step.name, dueMs, error });
}

/**
 * After a retry the readers need what a called run has streamed before it learned of the failure. Only a run
 * that is too large never continues.
 */
const takesStreams = ({ limits }: Journal, run: Run): boolean =>
  run.end?.status !== 'succeeded' && run.bytes <= limits.runBytesMax;

export function addStreamEvent(journal: Journal, run: Run, event: StreamEvent): void {
  if (!takesStreams(journal, run)) return;
  // The waits of many called runs must not fill the journal of their caller.
  if (event.type === 'delayed' && run.bytes > journal.limits.runBytesMax / 2) return;
  journal.write(run, { t: 'streamed', event });
  tellParent(journal, run, { kind: 'stream', event });
}

export function keepAnswer(
  journal: Journal,
  run: Run,
  kept: { key: string; request: string; answer: Value; usage: Usage },
): void {
  journal.write(run, { t: 'answered', ...kept });
  tellParent(journal, run, { kind: 'usage', usage: kept.usage });
}

/** The oldest operation that waits for an event of this name. */
export const waitFor = (run: Run, name: string): Operation | undefined =>
  run.open().find((operation) => operation.kind === 'event' && operation.name === name);

/** Gives the oldest event of this name to the oldest operation that waits for one. */
export function takeSignal(journal: Journal, run: Run, name: string): void {
  const [signal, sent] = run.signals?.entries().find(([, each]) => each?.name === name) ?? [];
  if (signal === undefined || sent === undefined || run.isInterrupted) return;
  const waiting = waitFor(run, name);
  if (waiting === undefined) return;
  journal.write(run, {
    t: 'closed',
    atMs: journal.nowMs(),
    key: waiting.key,
    signal,
    value: sent.value,
    isShared: true,
  });
}

export interface ApprovalAnswer {
  approved: boolean;
  /** Null after the timeout. */
  by: string | null;
  comment?: string;
}

export function answerApproval(
  journal: Journal,
  run: Run,
  approval: Operation,
  answer: ApprovalAnswer,
  request?: string,
): void {
  if (approval.approval?.isForBudget && answer.approved) raiseBudget(journal, run);
  else if (approval.approval?.isForBudget) {
    const message = `${approval.name.replace(askForMore, '')} ${answer.by} has refused more.`;
    failRun(journal, run, { name: budgetExceeded, message });
  }
  closeOperation(journal, run, approval, { value: JSON.stringify(answer), ...(request && { request }) });
}

/**
 * Passes on reservations. If the budget has no capacity for the next one, the run asks a person or fails. A run that has ended
 * still serves the runs that it called, as far as its budget goes.
 */
export function reviewBudget(journal: Journal, run: Run): void {
  if (!run.reservations?.size) return;
  for (let short = passReservations(journal, run); short !== undefined; short = passReservations(journal, run)) {
    if (run.end !== undefined) {
      deny(journal, run, short, 'spent');
      continue;
    }
    const shortage = shortageText(run, short.demand);
    if (run.start.budget?.onLimit === 'ask') return askForBudget(journal, run, shortage);
    failRun(journal, run, { name: budgetExceeded, message: `${shortage} A retry allows as much again.` });
  }
}

function askForBudget(journal: Journal, run: Run, shortage: string): void {
  pauseAsked(journal, run);
  if (run.open().some(({ approval }) => approval?.isForBudget)) return;
  const key = `budget:${run.operations.size}`;
  const approval = {
    code: codeIn(run, key),
    details: JSON.stringify({ usage: run.usage }),
    isForBudget: true,
  } as const;
  write(journal, run, { key, kind: 'approval', name: shortage + askForMore, approval });
}

/** A label that a replay sets again changes nothing, so it never takes back a later value. */
export function setLabel(journal: Journal, run: Run, label: { name: string; value: string; number?: number }): void {
  const { name, value, number } = label;
  const labels = run.labels ?? {};
  if (number === undefined ? labels[name] === value : run.labelCalls?.get(number) === `${name}=${value}`) return;
  const { labelsMax } = flowLimits;
  if (!Object.hasOwn(labels, name) && Object.keys(labels).length >= labelsMax)
    return failRun(journal, run, { name: 'LimitExceeded', message: `A run has at most ${labelsMax} labels.` });
  if (endIfTooLarge(journal, run)) return;
  journal.write(run, { t: 'labelled', name, value, ...(number !== undefined && { number }) });
}

/** Ends the sleeps, waits, pauses and retentions whose time has come. The rest is for the next step. */
export function fireDue(journal: Journal): void {
  const { runs } = journal;
  for (let count = 0, bytes = 0; count < dueMax && bytes <= dueBytesMax; count++) {
    const id = journal.firstDue();
    if (id === undefined) return;
    const run = runs.head(id)?.isAlone ? undefined : runs.get(id);
    if (run === undefined) journal.remove(id);
    else fireDueOf(journal, run);
    bytes += run?.bytes ?? 0;
  }
}

function fireDueOf(journal: Journal, run: Run): void {
  const nowMs = journal.nowMs();
  const isDue = (atMs: number | undefined): boolean => atMs !== undefined && atMs <= nowMs;
  for (const link of run.owing) if (isDue(link.pausedUntilMs)) journal.write(run, { t: 'resumed', link: link.name });
  const due = run.open().filter(({ dueMs }) => isDue(dueMs));
  for (const operation of due.sort((a, b) => (a.dueMs ?? 0) - (b.dueMs ?? 0)))
    if (run.end === undefined && operation.closed === undefined) timeOut(journal, run, operation);
  if (isDue(run.cancellation?.dueMs)) failRun(journal, run, cleanupTimeout);
  if (isDue(expiryOf(run))) expire(journal, run);
}

function timeOut(journal: Journal, run: Run, operation: Operation): void {
  if (isStep(operation)) journal.write(run, { t: 'woke', key: operation.key });
  else if (operation.kind === 'approval') answerApproval(journal, run, operation, { approved: false, by: null });
  else if (operation.kind === 'sleep') closeOperation(journal, run, operation, { value: '' });
  else {
    const error = { name: 'TimeoutError', message: `The event "${operation.name}" did not come in time.` };
    closeOperation(journal, run, operation, { error });
  }
}

/**
 * The runs that this one called and still waits for are cancelled. After a failure they do not clean up, as the run's own
 * branches do not: a retry lets them all continue.
 */
export function endRun(journal: Journal, run: Run, end: RunEnd): void {
  if (run.end !== undefined) return;
  if (end.status === 'succeeded') voidUnfinishedStreams(journal, run);
  journal.write(run, { t: 'ended', atMs: journal.nowMs(), ...end });
  const reason = `The run that called it has ${end.status === 'cancelled' ? 'been cancelled' : 'ended'}.`;
  const note = {
    kind: 'cancel',
    reason,
    ...(end.status !== 'failed' && !end.isKilled && { cleansUp: true as const }),
  } as const;
  for (const { key, child } of run.open()) {
    if (child !== undefined) journal.write(run, { t: 'noted', link: key, note });
  }
  withdraw(journal, run);
  reviewBudget(journal, run);
  tellEnd(journal, run, end);
}

export function tellEnd(journal: Journal, run: Run, end: RunEnd): void {
  const outcome = end.error === undefined ? { value: end.value } : { error: end.error };
  const { round, hasCleanedUp } = run;
  tellParent(journal, run, { kind: 'end', round, ...outcome, ...(hasCleanedUp && { hasCleanedUp }) });
}

export const failRun = (journal: Journal, run: Run, error: Failure): void =>
  endRun(journal, run, { status: 'failed', error });

export const cancelledError = (message: string): Failure => ({ name: 'Cancelled', message });

/** Ends the run as cancelled where it is. None of its code runs. */
export const killRun = (journal: Journal, run: Run, reason: string): void =>
  endRun(journal, run, { status: 'cancelled', error: cancelledError(reason), isKilled: true });
