import { delayAfter } from '../../lib/backoff.ts';
import { type Context, reportLocally } from '../interface/context.ts';
import type { NodeId } from '../wire/message.ts';

/** Mean pause between two dials after the first time-out, and the longest one, ms. */
const pause = { msMin: 500, msMax: 4_000 };
const timeoutsMax = 4;

/**
 * Backoff with jitter for all dials of a node that looks for its cluster among many others.
 *
 * Where nodes share too few cores, handshakes queue up until each of them times out, and the retries keep the queue
 * full (congestion collapse). A dial that fails late is the sign of that. A dial that is refused at once costs nothing,
 * so nodes that have not started yet cause no pause.
 */
export class DialBackoff {
  readonly #context: Context;
  /** When the oldest unanswered dial of each join address began, ms. */
  readonly #begunMs = new Map<string, number>();
  #timeouts = 0;
  #tickMs: number | undefined;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether a dial may begin now. If so, the next pause begins. */
  take(): boolean {
    const { nowMs, random } = this.#context;
    if (this.#timeouts === 0) return true;
    if (nowMs < this.#untilMs) return false;
    this.#untilMs = nowMs + delayAfter(this.#timeouts, pause) * (0.5 + random());
    return true;
  }

  /**
   * While a restarted node waits for its admission, a long time between two ticks counts like a time-out: it dials its peers
   * by their ids, and is not told when such a dial fails.
   */
  onTick(isReturning: boolean): void {
    const { nowMs, settings } = this.#context;
    if (isReturning && nowMs - (this.#tickMs ?? nowMs) > settings.standstillMs) this.#onTimeout();
    this.#tickMs = nowMs;
  }

  #onTimeout(): void {
    this.#timeouts = Math.min(timeoutsMax, this.#timeouts + 1);
  }

  onDialled(address: string): void {
    if (!this.#begunMs.has(address)) this.#begunMs.set(address, this.#context.nowMs);
  }

  onFailed(address: string): void {
    const { nowMs, settings } = this.#context;
    const begunMs = this.#begunMs.get(address) ?? nowMs;
    this.#begunMs.delete(address);
    if (nowMs - begunMs >= settings.connectWithinMs) this.#onTimeout();
  }

  /** A connection does not tell which address led to it, so no dial counts as unanswered any more. */
  onConnected(): void {
    this.#begunMs.clear();
    this.#timeouts = Math.max(0, this.#timeouts - 1);
  }
}

/** Limit of the message `unreached`. A node that misses more members has a fault of its own, rather than broken links. */
export const unreachedMax = 16;
/** A link that is not needed for this long is forgotten, ms: it costs dials, and a connection to the leader. */
export const unreachedKeptMs = 120_000;

interface Unreached {
  /** When the second dial counts as failed, ms. */
  sinceMs: number;
  neededMs: number;
  /** Whether the operator was told. */
  isReported: boolean;
}

/**
 * The members of a large cluster to which two dials on demand in a row opened no connection. Most pairs of nodes do not
 * watch each other, so the failure detector never suspects such a link. This node reports it to the leader instead, in a
 * message that counts towards no member's death.
 */
export class UnreachedMembers {
  readonly #context: Context;
  readonly #members = new Map<NodeId, Unreached>();
  #reportedMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Records a dial that follows a failed one, and has this much time, ms. */
  onRedial(node: NodeId, withinMs: number): void {
    const { nowMs } = this.#context;
    if (this.#members.has(node)) this.onNeeded(node);
    else if (this.#members.size < unreachedMax)
      this.#members.set(node, { sinceMs: nowMs + withinMs, neededMs: nowMs, isReported: false });
  }

  onNeeded(node: NodeId): void {
    const member = this.#members.get(node);
    if (member !== undefined) member.neededMs = this.#context.nowMs;
  }

  delete(node: NodeId): void {
    this.#members.delete(node);
  }

  has(node: NodeId): boolean {
    return this.#context.nowMs >= (this.#members.get(node)?.sinceMs ?? Number.POSITIVE_INFINITY);
  }

  nodes(): NodeId[] {
    return [...this.#members.keys()].filter((node) => this.has(node));
  }

  /** Forgets the members that were not needed recently, and those for which `isKept` is false. */
  retain(isKept: (node: NodeId) => boolean): void {
    for (const [node, { neededMs }] of this.#members)
      if (this.#context.nowMs - neededMs >= unreachedKeptMs || !isKept(node)) this.#members.delete(node);
  }

  /** Tells the operator of each member once, and the leader repeatedly: it forgets a link that nobody reports. */
  report(leader: NodeId, nameOf: (node: NodeId) => string): void {
    const { self, nowMs, settings, profile, out } = this.#context;
    if (this.#members.size === 0 || nowMs - this.#reportedMs < settings.rumorRepeatMs) return;
    const nodes = this.nodes();
    if (nodes.length === 0) return;
    this.#reportedMs = nowMs;
    for (const [node, member] of this.#members) {
      if (member.isReported || !this.has(node)) continue;
      member.isReported = true;
      const [name, reason] = [nameOf(node), 'no connection opens'];
      const text = `${profile.name} cannot reach ${name}: ${reason}`;
      reportLocally(this.#context, 'nodeSuspected', text, { node, name, reason });
    }
    if (leader !== '' && leader !== self && !this.has(leader))
      out.sendUrgent(leader, { type: 'unreached', body: { nodes } });
  }
}
