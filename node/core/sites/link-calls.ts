import type { Context } from '../interface/context.ts';
import type { Done, OperationOf } from '../interface/operation.ts';
import { errors, refusal } from '../model/errors.ts';
import { limits } from '../model/settings.ts';
import type { SiteCall } from '../model/sites/account.ts';
import { siteLimits } from '../model/sites/limits.ts';
import { type CallOutcome, encodeFrame, tryAgain } from './frames.ts';
import { LineWindow } from './line-window.ts';
import { errorOfSite } from './site-texts.ts';

interface Call {
  request: string;
  bytes: number;
  deadlineMs: number;
  done: Done<'siteCall'>;
}

/** A call that is not encoded yet, so its `bytes` are an estimate. */
interface WaitingCall extends Call {
  call: SiteCall;
  sinceMs: number;
  share: number;
  needsWindow: boolean;
}

/**
 * The calls of home on one link. A call waits here while the link is full, and a large one also while the window is
 * closed, so small ones may overtake large ones.
 */
export class LinkCalls {
  /** Number of the last call that was sent. */
  last = 0;
  readonly #context: Context;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #window: LineWindow;
  /** The calls without an answer by their number on the link, and these numbers by request. */
  readonly #open = new Map<number, Call>();
  readonly #numbers = new Map<string, number>();
  #openBytes = 0;
  /** By request, oldest first. */
  readonly #waiting = new Map<string, WaitingCall>();
  #waitingBytes = 0;
  /** Number of the call that probes the window, until it is answered. */
  #probe: number | undefined;

  constructor(context: Context, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#send = send;
    this.#window = new LineWindow(context);
  }

  /** `request` is unique in the cluster: a known one is a repetition. */
  add(request: string, { call, ttlMs }: OperationOf<'siteCall'>, done: Done<'siteCall'>): void {
    const known = this.#open.get(this.#numbers.get(request) ?? 0);
    if (known !== undefined) return void (known.done = done);
    const { nowMs } = this.#context;
    const fresh = { call, done, sinceMs: nowMs, deadlineMs: nowMs + ttlMs };
    const before = this.#waiting.get(request);
    if (before !== undefined) return void Object.assign(before, fresh);
    if (call.kind === 'taskCancel') this.#hurryTask(call);
    const bytes = dataBytesOf(call);
    const needsWindow = bytes > siteLimits.smallCallBytesMax;
    const waiting = { ...fresh, request, bytes, needsWindow, share: shareOf(call) };
    if (this.#fits(waiting)) return this.#start(waiting);
    // A refusal would bring the call back at the next tick. Without an answer, the entry node backs off.
    const { waitingCallsMax, waitingCallBytesMax } = siteLimits;
    if (this.#waiting.size >= waitingCallsMax || this.#waitingBytes + bytes > waitingCallBytesMax) return;
    this.#waiting.set(request, waiting);
    this.#waitingBytes += bytes;
  }

  /** A cancellation must not overtake its task, which the site would not know yet. */
  #hurryTask(cancel: SiteCall): void {
    for (const waiting of this.#waiting.values()) {
      const { kind, agent, task } = waiting.call;
      if (kind !== 'task' || agent !== cancel.agent || task !== cancel.task) continue;
      waiting.share = shareOf(cancel);
      waiting.needsWindow = false;
    }
    this.#release();
  }

  #fits({ share, bytes, needsWindow }: WaitingCall): boolean {
    if (this.#open.size >= share * siteLimits.callsMax || (needsWindow && !this.#window.isOpen)) return false;
    return this.#openBytes + bytes <= share * siteLimits.callBytesMax;
  }

  #start({ request, call, sinceMs, deadlineMs, done }: WaitingCall): void {
    const id = ++this.last;
    const frame = encodeFrame({ type: 'call', id, call: aged(call, Math.ceil(this.#context.nowMs - sinceMs)) });
    const bytes = frame.byteLength;
    const bytesMax = limits.answerBytesMax;
    if (bytes > bytesMax) return done(refusal(errors.bodyTooLarge({ what: 'a request to a site', bytesMax })));
    this.#open.set(id, { request, bytes, deadlineMs, done });
    this.#numbers.set(request, id);
    this.#openBytes += bytes;
    this.#send(frame);
    if (bytes > siteLimits.smallCallBytesMax) this.#window.onSent(bytes);
    this.#sendProbe();
  }

  /** The answer to a task may take minutes. A site of any release answers this call at once. */
  #sendProbe(): void {
    if (this.#probe !== undefined || this.#window.unconfirmedBytes === 0) return;
    this.#probe = ++this.last;
    this.#window.onProbeSent();
    this.#send(encodeFrame({ type: 'call', id: this.#probe, call: { kind: 'cursor' } }));
  }

  #release(): void {
    for (const waiting of this.#waiting.values()) {
      const isOver = this.#context.nowMs >= waiting.deadlineMs;
      if (!isOver && !this.#fits(waiting)) continue;
      this.#waiting.delete(waiting.request);
      this.#waitingBytes -= waiting.bytes;
      if (!isOver) this.#start(waiting);
    }
  }

  onAnswer(id: number, outcome: CallOutcome): void {
    if (id === this.#probe) {
      this.#window.onReply();
      // The next probe goes behind the calls that get room now, and so confirms them as well.
      this.#release();
      this.#probe = undefined;
      return this.#sendProbe();
    }
    const call = this.#take(id);
    this.#release();
    call?.done(
      outcome.ok ? { ok: true, result: { value: outcome.value } } : { ok: false, error: errorOfSite(outcome.error) },
    );
  }

  tick(): void {
    for (const [id, { deadlineMs }] of this.#open) if (this.#context.nowMs >= deadlineMs) this.#take(id);
    this.#release();
  }

  onClosed(): void {
    for (const { done } of [...this.#open.values(), ...this.#waiting.values()]) done(tryAgain);
  }

  #take(id: number): Call | undefined {
    const call = this.#open.get(id);
    if (call === undefined) return undefined;
    this.#open.delete(id);
    this.#numbers.delete(call.request);
    this.#openBytes -= call.bytes;
    return call;
  }
}

/** The size of a task's payload or of a piece of a checkpoint in a frame, which has them in Base64. */
function dataBytesOf({ payload, bytes }: SiteCall): number {
  const data = payload ?? bytes;
  return data instanceof Uint8Array ? Math.ceil((data.byteLength * 4) / 3) : 0;
}

/** The call with the times that it has after a wait. */
function aged(call: SiteCall, waitedMs: number): SiteCall {
  const { ttlMs, sentBeforeMs } = call;
  return {
    ...call,
    ...(typeof ttlMs === 'number' && { ttlMs: Math.max(1, ttlMs - waitedMs) }),
    ...(typeof sentBeforeMs === 'number' && { sentBeforeMs: Math.min(sentBeforeMs + waitedMs, limits.taskTtlMsMax) }),
  };
}

/** The part of a link's room that a call may use. Waiting tasks must leave room for the calls that end their wait. */
function shareOf(call: SiteCall): number {
  if ('move' in call) return 1;
  return call.kind === 'taskCancel' || call.kind === 'tasks' ? siteLimits.cancelCallsShare : siteLimits.agentCallsShare;
}
