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
  needsWindow: boolean;
  /** Its entry node was told to send it again. */
  isInvited: boolean;
}

/** A number of calls, and their bytes. */
const noLoad = () => ({ calls: 0, bytes: 0 });

/**
 * The calls of home on one link. A call waits while the link is full, and a large one also while the window is closed,
 * so small ones may overtake large ones. The queue only keeps their order: when its turn has come, the entry node is
 * told to send the call again. Only that node knows whether the request has ended meanwhile.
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
  readonly #small = noLoad();
  readonly #large = noLoad();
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
    const bytes = dataBytesOf(call);
    const needsWindow = bytes > siteLimits.smallCallBytesMax;
    const deadlineMs = this.#context.nowMs + ttlMs;
    const waiting = { request, call, bytes, needsWindow, deadlineMs, done, isInvited: false };
    const before = this.#waiting.get(request);
    const queued = needsWindow ? this.#large : this.#small;
    const goesFirst = before?.isInvited === true || shareOf(call) > siteLimits.agentCallsShare;
    if (this.#fits(waiting, goesFirst ? noLoad() : queued)) {
      if (before !== undefined) this.#leave(before);
      return this.#start(waiting);
    }
    if (before !== undefined) return void Object.assign(before, { deadlineMs, done, isInvited: false });
    // A refusal would bring the call back at the next tick. Without an answer, the entry node backs off.
    const { waitingCallsMax, waitingCallBytesMax } = siteLimits;
    const queuedBytes = this.#small.bytes + this.#large.bytes;
    const isFull = this.#waiting.size >= waitingCallsMax || queuedBytes + bytes > waitingCallBytesMax;
    // A move makes one call at a time.
    if (isFull && !('move' in call)) return;
    this.#waiting.set(request, waiting);
    queued.calls += 1;
    queued.bytes += bytes;
  }

  #leave({ request, needsWindow, bytes }: WaitingCall): void {
    const queued = needsWindow ? this.#large : this.#small;
    this.#waiting.delete(request);
    queued.calls -= 1;
    queued.bytes -= bytes;
  }

  /** The waiting tasks of the agent that has this name at the site. */
  tasksOf(agent: string): SiteCall[] {
    const calls = [...this.#waiting.values()].map(({ call }) => call);
    return calls.filter((call) => call.kind === 'task' && call.agent === agent);
  }

  /** Takes a task out of the queue once its entry nodes have ended it, so that it is no longer listed. */
  forget(agent: string, task: string): void {
    for (const waiting of this.#waiting.values()) {
      const { call } = waiting;
      if (call.kind === 'task' && call.agent === agent && call.task === task) this.#leave(waiting);
    }
  }

  /** Whether there is room for a call after those that are ahead of it. */
  #fits({ call, bytes, needsWindow }: WaitingCall, ahead: { calls: number; bytes: number }): boolean {
    const share = shareOf(call);
    if (needsWindow && ahead.bytes >= this.#window.freeBytes) return false;
    if (this.#open.size + ahead.calls >= share * siteLimits.callsMax) return false;
    return this.#openBytes + ahead.bytes + bytes <= share * siteLimits.callBytesMax;
  }

  #start({ request, call, deadlineMs, done }: WaitingCall): void {
    const id = ++this.last;
    const frame = encodeFrame({ type: 'call', id, call });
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

  /** Invites as many calls as there is room for. No room is reserved, since their requests may have ended. */
  #invite(): void {
    const { nowMs } = this.#context;
    const invited = noLoad();
    // Moves go first, since their agents stand still.
    for (const waiting of [...this.#waiting.values()].sort((a, b) => shareOf(b.call) - shareOf(a.call))) {
      if (nowMs >= waiting.deadlineMs) this.#leave(waiting);
      else if (!waiting.isInvited && this.#fits(waiting, invited)) {
        invited.calls += 1;
        invited.bytes += waiting.bytes;
        waiting.isInvited = true;
        waiting.deadlineMs = nowMs + siteLimits.queueMs;
        waiting.done(tryAgain);
      }
    }
  }

  onAnswer(id: number, outcome: CallOutcome): void {
    if (id === this.#probe) {
      this.#window.onReply();
      this.#probe = undefined;
      return this.#sendProbe();
    }
    const call = this.#take(id);
    call?.done(
      outcome.ok ? { ok: true, result: { value: outcome.value } } : { ok: false, error: errorOfSite(outcome.error) },
    );
  }

  tick(): void {
    for (const [id, { deadlineMs }] of this.#open) if (this.#context.nowMs >= deadlineMs) this.#take(id);
    this.#invite();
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

/** The part of a link's room that a call may use. Waiting tasks must leave room for the calls that end their wait. */
function shareOf(call: SiteCall): number {
  if ('move' in call) return 1;
  return call.kind === 'taskCancel' || call.kind === 'tasks' ? siteLimits.cancelCallsShare : siteLimits.agentCallsShare;
}
