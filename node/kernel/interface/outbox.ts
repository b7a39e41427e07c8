import { isBranch } from '../../agents/model/branch.ts';
import { WriteDelay } from '../../lib/write-delay.ts';
import type { Message, MessageType, NodeId, Topic } from '../wire/message.ts';
import type { Effect, EffectOf, Report, Write } from './effect.ts';
import type { Outcome } from './operation.ts';
import type { SpanNumber, SpanParent, SpanWork } from './span.ts';

/** Messages in which a node promises that data is on its disk: votes, acknowledgements, seals. */
const restsOnDisk: ReadonlySet<MessageType> = new Set([
  'voteReply',
  'appendReply',
  'snapshotReply',
  'sealed',
  'replicated',
  'confirmed',
]);

/**
 * Messages about branches are never withheld: branches exist where there is no majority, so no majority relies on them.
 */
function isWithheld({ type, body }: Message): boolean {
  return restsOnDisk.has(type) && !('agent' in body && typeof body.agent === 'string' && isBranch(body.agent));
}

/** Maximum number of messages withheld at the same time; more are dropped, as any message may be lost. */
const withheldMax = 10_000;

/** What the parts of a node see of `Transfers`. `subject` is one of `subjects`. */
export interface LargeMessages {
  /** No large message is on its way, or was a moment ago. */
  readonly isIdle: boolean;
  /** What is sent in place of a message, if anything. */
  substitute(send: EffectOf<'send'>): EffectOf<'send'> | undefined;
  /**
   * Back-pressure for a message that can be made again. Returns false if it can be sent now. Otherwise the caller drops it,
   * and `make` is called when there is capacity.
   */
  defer(node: NodeId, subject: string, bytes: number, make: () => void): boolean;
  /** Whether a large message for that node is on its way, or deferred. */
  isSending(node: NodeId, subject: string): boolean;
  /**
   * When a large message to or from that node last showed progress; -Infinity if there is none. The timeout of a request
   * runs from then on.
   */
  movedMs(node: NodeId, subject: string): number;
}

const allAtOnce: LargeMessages = {
  isIdle: true,
  substitute: (send) => send,
  defer: () => false,
  isSending: () => false,
  movedMs: () => Number.NEGATIVE_INFINITY,
};

interface Durable {
  run(): void;
  /** Runs also while messages that depend on the disk are withheld. */
  isAlways: boolean;
}

/** Collects the effects of one `handle` call in order, and runs callbacks once their batch is durable. */
export class Outbox {
  /** The cluster that this node belongs to; empty while it belongs to none. Stamped on all later messages. */
  cluster = '';
  /** Monotonic time of the event that is being handled, ms. */
  nowMs: number;
  transfers = allAtOnce;
  readonly writeDelay = new WriteDelay();
  readonly #onReport: ((report: Report) => void) | undefined;
  #effects: Effect[] = [];
  #turn = 0;
  #persistId = 0;
  #reports = 0;
  #spans = 0;
  readonly #onDurable = new Map<number, Durable>();
  /** This batch and all earlier ones are durable. */
  #durableId = 0;
  /** The host limits the effects that wait for the disk, and so the length of this list. */
  readonly #pendingBytes: number[] = [];
  #withheldEffects: EffectOf<'send'>[] | undefined;
  readonly #completions: (() => void)[] = [];

  /** `onReport` is called for reports that only this node saw. */
  constructor(nowMs = 0, onReport?: (report: Report) => void) {
    this.nowMs = nowMs;
    this.#onReport = onReport;
  }

  /**
   * Queues one atomic batch; all later effects wait for it, except urgent ones. `isAlways`: `onDurable` is called even
   * while messages that depend on this disk are withheld.
   */
  persist(writes: Write[], onDurable?: () => void, isAlways = false): void {
    const id = ++this.#persistId;
    if (onDurable !== undefined) this.#onDurable.set(id, { run: onDurable, isAlways });
    this.writeDelay.begun(id, this.nowMs);
    this.#pendingBytes.push(writes.reduce((sum, { value }) => sum + (value?.length ?? 0), 0));
    this.#effects.push({ type: 'persist', id, writes });
  }

  /** Called when the host reports batch `id` durable; all earlier batches are durable then, too. */
  persisted(id: number): void {
    this.writeDelay.ended(id, this.nowMs);
    this.#pendingBytes.splice(0, id - this.#durableId);
    this.#durableId = Math.max(this.#durableId, id);
    this.#runDurable();
  }

  get durableId(): number {
    return this.#durableId;
  }

  /** The size of each batch that is not durable yet, oldest first. */
  get pendingBytes(): readonly number[] {
    return this.#pendingBytes;
  }

  #runDurable(): void {
    for (const [pending, { run, isAlways }] of this.#onDurable) {
      if (pending > this.#durableId) break;
      if (this.isWithholding && !isAlways) continue;
      this.#onDurable.delete(pending);
      run();
    }
  }

  /**
   * Queues what a part of this node answers to another part, as a message between nodes would be queued. So the part that
   * asked is never entered again in the middle of its own call. The completion runs in the same turn.
   */
  complete(completion: () => void): void {
    this.#completions.push(completion);
  }

  /** Runs the queued completions, and those that they queue. Returns whether there were any. */
  runCompletions(): boolean {
    if (this.#completions.length === 0) return false;
    for (const completion of this.#completions) completion();
    this.#completions.length = 0;
    return true;
  }

  get isWithholding(): boolean {
    return this.#withheldEffects !== undefined;
  }

  /**
   * Withholds from now on all messages in which this node promises that data is on its disk. The node itself does not
   * count on its disk either.
   */
  withhold(): void {
    this.#withheldEffects ??= [];
  }

  /** Sends the withheld messages and runs the callbacks that waited. */
  release(): void {
    const withheld = this.#withheldEffects ?? [];
    this.#withheldEffects = undefined;
    for (const effect of withheld) this.#send(effect);
    this.#runDurable();
  }

  #send(effect: EffectOf<'send'>): void {
    if (this.#withheldEffects === undefined || !isWithheld(effect.message)) {
      const sent = this.transfers.substitute(effect);
      if (sent !== undefined) this.#effects.push(sent);
    } else if (this.#withheldEffects.length < withheldMax) this.#withheldEffects.push(effect);
  }

  /** Sends behind all persists so far: the data that the message promises is on disk when the message leaves. */
  send(to: NodeId, message: Message): void {
    this.#send({ type: 'send', to, message, urgent: false, cluster: this.cluster });
  }

  /** Sends at once: the message promises nothing that a disk must back. */
  sendUrgent(to: NodeId, message: Message): void {
    this.#send({ type: 'send', to, message, urgent: true, cluster: this.cluster });
  }

  publish(topic: Topic, message: Message): void {
    this.#effects.push({ type: 'publish', topic, message, cluster: this.cluster });
  }

  reply(request: string, outcome: Outcome, urgent = false): void {
    this.#effects.push({ type: 'reply', request, outcome, urgent });
  }

  report(report: Report): void {
    if (report.index > 0) {
      this.#effects.push({ type: 'report', report });
      return;
    }
    this.#reports += 1;
    const numbered = { ...report, number: this.#reports };
    this.#effects.push({ type: 'report', report: numbered });
    this.#onReport?.(numbered);
  }

  startSpan(parent: SpanParent, work: SpanWork): SpanNumber {
    this.#spans += 1;
    this.#effects.push({ type: 'startSpan', span: this.#spans, parent, work });
    return this.#spans;
  }

  /** Does nothing for work that is not traced, which has no span. */
  endSpan(span: SpanNumber | undefined, error?: string): void {
    if (span !== undefined) this.#effects.push({ type: 'endSpan', span, error });
  }

  push(effect: Effect): void {
    this.#effects.push(effect);
  }

  /** Counts the calls of `take`. The host has run none of the effects that were queued in the present turn. */
  get turn(): number {
    return this.#turn;
  }

  take(): Effect[] {
    this.#turn += 1;
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }
}
