import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf } from '../../../kernel/interface/operation.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import { limits, taskPriorityDefault } from '../../../kernel/model/settings.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { siteLimits } from '../limits.ts';
import type { SiteCall } from '../model.ts';
import { tryAgain, withNotice } from '../site-route.ts';
import { type CallOutcome, encodeFrame, errorOfSite } from './frames.ts';
import { SendWindow } from './windows.ts';

const ranks = ['move', 'cancel', 'agent'] as const;
type Rank = (typeof ranks)[number];

/** When the latest large tasks were first sent to a site, by agent and task, oldest first. */
export type TasksSentMs = Map<string, number>;

interface Call {
  request: string;
  bytes: number;
  deadlineMs: number;
  done: Done<'siteCall'>;
}

/** A call that is not encoded yet, so its `bytes` are an estimate. */
interface WaitingCall extends Call {
  call: SiteCall;
  attempt: number | undefined;
  /** Until when capacity is kept for the call, ms. Undefined unless its entry node was told to send it again. */
  reservedUntilMs: number | undefined;
  /** The entry node followed an earlier invitation after its reservation had expired. */
  wasLate: boolean;
}

/**
 * The calls of home on one link. A call waits while the link is full, and a large one also while the window is closed.
 * The queue only keeps their order: when its turn has come, the entry node is invited to send the call again. Only that
 * node knows whether the request has ended meanwhile.
 */
export class LinkCalls {
  /** Number of the last call that was sent. */
  last = 0;
  readonly #context: Context;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #window: SendWindow;
  /** The calls without an answer by their number on the link, and these numbers by request. */
  readonly #open = new Map<number, Call>();
  readonly #numbers = new Map<string, number>();
  #openBytes = 0;
  /** The waiting calls by request, oldest first. Moves go first, since their agents stand still. */
  readonly #queues: Record<Rank, Map<string, WaitingCall>> = { move: new Map(), cancel: new Map(), agent: new Map() };
  readonly #queued = { calls: 0, bytes: 0 };
  /** Numbers of the calls that probe the window, until they are answered. */
  readonly #probes = new Set<number>();
  readonly #tasksSentMs: TasksSentMs;

  /** `tasksSentMs` is shared by all links of the site at this node: clients repeat their tasks after a cut. */
  constructor(context: Context, tasksSentMs: TasksSentMs, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#tasksSentMs = tasksSentMs;
    this.#send = send;
    this.#window = new SendWindow(context);
  }

  /** `request` is unique in the cluster: a known one is a repetition. */
  add(request: string, { call, ttlMs, attempt }: OperationOf<'siteCall'>, done: Done<'siteCall'>): void {
    const known = this.#open.get(this.#numbers.get(request) ?? 0);
    if (known !== undefined) return void (known.done = done);
    const queue = this.#queues[rankOf(call)];
    const before = queue.get(request);
    // A stale attempt is ignored: the entry node may have been told that it will never leave.
    if (attempt !== undefined && attempt <= (before?.attempt ?? 0)) return;
    const bytes = dataBytesOf(call);
    const deadlineMs = this.#context.nowMs + ttlMs;
    const wasLate = before !== undefined && (before.wasLate || before.reservedUntilMs !== undefined);
    const waiting = { request, call, attempt, bytes, deadlineMs, done, reservedUntilMs: undefined, wasLate };
    const { calls, bytes: queuedBytes } = this.#queued;
    const isFull = calls >= siteLimits.waitingCallsMax || queuedBytes >= siteLimits.waitingCallBytesMax;
    // A repetition keeps its place.
    queue.set(request, waiting);
    this.#queued.calls += before === undefined ? 1 : 0;
    this.#queued.bytes += bytes - (before?.bytes ?? 0);
    // A burst of large calls at a closed window would otherwise walk the queue once for each.
    const mayBeDue = bytes <= siteLimits.smallCallBytesMax || this.#window.freeBytes > 0;
    if (mayBeDue && this.#due().includes(waiting)) {
      this.#leave(waiting);
      return this.#start(waiting);
    }
    // Without an invitation, the entry node backs off. A move makes one call at a time.
    if (isFull && before === undefined && !('move' in call)) this.#leave(waiting);
    // An older entry node would take the notice for a refusal, and repeat the call at every tick.
    if (attempt !== undefined) done(withNotice({ is: 'queued', attempt }));
  }

  #leave({ request, call, bytes }: WaitingCall): void {
    this.#queues[rankOf(call)].delete(request);
    this.#queued.calls -= 1;
    this.#queued.bytes -= bytes;
  }

  #waiting(): WaitingCall[] {
    return Object.values(this.#queues).flatMap((queue) => [...queue.values()]);
  }

  /** The waiting tasks of the agent that has this name at the site. */
  tasksOf(agent: string): { task: string; priority: number; key: string }[] {
    return this.#waiting()
      .filter(({ call }) => call.kind === 'task' && call.agent === agent)
      .map(({ call: { task, priority = taskPriorityDefault, key = '' } }) => ({
        task: String(task),
        priority: Number(priority),
        key: String(key),
      }));
  }

  /** Takes a task out of the queue once its entry nodes have ended it, so that it is no longer listed. */
  forget(agent: string, task: string): void {
    for (const waiting of this.#queues.agent.values()) {
      const { call } = waiting;
      if (call.kind === 'task' && call.agent === agent && call.task === task) this.#leave(waiting);
    }
  }

  /** Drops the waiting calls of an entry node. If it lives, it sends them again. */
  onDisconnected(node: NodeId): void {
    for (const waiting of this.#waiting()) if (waiting.request.startsWith(`${node}/`)) this.#leave(waiting);
  }

  /**
   * The waiting calls for which there is capacity after those ahead of them. Small calls overtake large ones that wait
   * for bytes: all small calls together leave capacity for a large one, so it does not starve.
   */
  #due(): WaitingCall[] {
    const due: WaitingCall[] = [];
    let bytes = this.#openBytes;
    let windowBytes = this.#window.freeBytes;
    for (const rank of ranks) {
      const share = shareOf(rank);
      for (const waiting of this.#queues[rank].values()) {
        if (this.#open.size + due.length >= share * siteLimits.callsMax) return due;
        // The request has probably ended.
        if (this.#context.nowMs >= (waiting.reservedUntilMs ?? waiting.deadlineMs)) continue;
        const fits = bytes + waiting.bytes <= share * siteLimits.callBytesMax;
        if (waiting.bytes > siteLimits.smallCallBytesMax) {
          if (!fits) windowBytes = 0;
          if (windowBytes <= 0) continue;
          windowBytes -= waiting.bytes;
        } else if (!fits) return due;
        bytes += waiting.bytes;
        due.push(waiting);
      }
    }
    return due;
  }

  /**
   * Small tasks overtake a large one, and may push a result out of the agent's memory meanwhile. So a task that has waited
   * carries the time since this node first sent its id: the site then refuses it rather than run it twice.
   */
  #withAge({ call, bytes, attempt = 1 }: WaitingCall): SiteCall {
    if (call.kind !== 'task' || bytes <= siteLimits.smallCallBytesMax) return call;
    const { nowMs } = this.#context;
    const key = `${call.agent}/${call.task}`;
    const ageMs = nowMs - (this.#tasksSentMs.get(key) ?? Number.NEGATIVE_INFINITY);
    if (ageMs < limits.taskTtlMsMax)
      return attempt > 1 ? { ...call, sentBeforeMs: Math.max(Math.ceil(ageMs), Number(call.sentBeforeMs ?? 1)) } : call;
    this.#tasksSentMs.delete(key);
    this.#tasksSentMs.set(key, nowMs);
    const [oldest = ''] = this.#tasksSentMs.keys();
    if (this.#tasksSentMs.size > siteLimits.waitingCallsMax) this.#tasksSentMs.delete(oldest);
    return call;
  }

  #start(waiting: WaitingCall): void {
    const { request, deadlineMs, done } = waiting;
    const id = ++this.last;
    const frame = encodeFrame({ type: 'call', id, call: this.#withAge(waiting) });
    const bytes = frame.byteLength;
    const bytesMax = siteLimits.frameBytesMax;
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
    if (!this.#window.needsProbe) return;
    const id = ++this.last;
    this.#probes.add(id);
    this.#window.onProbeSent();
    this.#send(encodeFrame({ type: 'call', id, call: { kind: 'cursor' } }));
  }

  /**
   * Capacity is reserved only briefly, since the request may have ended, unless its entry node has proved to be slow.
   */
  #invite(): void {
    const { nowMs } = this.#context;
    const invited = this.#due().filter(({ reservedUntilMs }) => reservedUntilMs === undefined);
    for (const waiting of invited) {
      waiting.deadlineMs = nowMs + siteLimits.invitationMs;
      waiting.reservedUntilMs = waiting.wasLate ? waiting.deadlineMs : nowMs + siteLimits.reservationMs;
    }
    // This node may be the entry node, which adds the call again at once.
    for (const { done } of invited) done(withNotice({ is: 'invited' }));
  }

  onAnswer(id: number, outcome: CallOutcome): void {
    if (this.#probes.delete(id)) {
      this.#window.onReply();
      this.#sendProbe();
    }
    this.#take(id)?.done(
      outcome.ok ? { ok: true, result: { value: outcome.value } } : { ok: false, error: errorOfSite(outcome.error) },
    );
    this.#invite();
  }

  tick(): void {
    const { nowMs } = this.#context;
    for (const [id, { deadlineMs }] of this.#open) if (nowMs >= deadlineMs) this.#take(id);
    for (const waiting of this.#waiting()) if (nowMs >= waiting.deadlineMs) this.#leave(waiting);
    this.#invite();
  }

  onClosed(): void {
    for (const { done } of [...this.#open.values(), ...this.#waiting()]) done(tryAgain);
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

/** The size of a task's payload or of a piece of rows in a frame, which has them in Base64. */
function dataBytesOf({ payload, piece }: SiteCall): number {
  const data = payload ?? piece;
  return data instanceof Uint8Array ? Math.ceil((data.byteLength * 4) / 3) : 0;
}

function rankOf(call: SiteCall): Rank {
  if ('move' in call) return 'move';
  return call.kind === 'taskCancel' || call.kind === 'tasks' ? 'cancel' : 'agent';
}

/**
 * The part of a link's capacity that a call may use. Waiting tasks must leave capacity for the calls that end their
 * wait.
 */
function shareOf(rank: Rank): number {
  if (rank === 'move') return 1;
  return rank === 'cancel' ? siteLimits.cancelCallsShare : siteLimits.agentCallsShare;
}
