import { decode } from '../../node/kernel/interface/codec.ts';
import type { Write } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import { logWritesIn } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';

/**
 * The step of the receiver at which a message arrives.
 * - `request`: the receiver sends a request of a later term, which the message seems to answer.
 * - `connection`: the receiver connects to the sender anew, as it does after a restart.
 * - `term`: the receiver has written a new term or vote.
 * - `time`: none; the message arrives after a random time.
 */
type Cue = 'request' | 'connection' | 'term' | 'time';

interface Held {
  from: NodeId;
  to: NodeId;
  bytes: Uint8Array;
  message: Message;
  cue: Cue;
}

const cuesOfRequests: readonly Cue[] = ['connection', 'term', 'time'];
const cuesOfReplies: readonly Cue[] = ['request', 'request', 'request', ...cuesOfRequests];
/** Longest delay of a message with the cue `time`, and of a message whose cue does not come. */
const randomDelayMsMax = 2_000;
const delayMsMax = 8_000;
const heldPerDirectionMax = 24;

/** Whether a leader or candidate that ignored terms would take `reply` for the answer to `request`. */
function seemsToAnswer(reply: Message, request: Message): boolean {
  if (reply.type === 'appendReply' && request.type === 'appendRequest') {
    const { term, previousIndex, entries } = request.body;
    return reply.body.term < term && reply.body.matchIndex <= previousIndex + entries.length;
  }
  if (reply.type === 'voteReply' && request.type === 'voteRequest') {
    return reply.body.term < request.body.term && reply.body.pre === request.body.pre;
  }
  return reply.type === 'snapshotReply' && request.type === 'snapshotChunk' && reply.body.term < request.body.term;
}

/**
 * Messages that are stuck in a queue of their sender, and arrive terms later. A random delay would nearly always end at
 * a moment at which the receiver has no use for the message, so most delays end at a `Cue`. No message is changed or
 * doubled, and none outlives its sender's process.
 */
export class LateMessages implements Observer {
  readonly #world: World;
  readonly #random: Random;
  /** By receiver, oldest first. */
  readonly #held = new Map<NodeId, Set<Held>>();

  constructor(world: World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  /** Takes a message that the network has not carried. If too many are held, the oldest one is lost. */
  hold(from: NodeId, to: NodeId, bytes: Uint8Array): void {
    const queue = this.#held.getOrInsertComputed(to, () => new Set());
    const earlier = [...queue].filter((held) => held.from === from);
    if (earlier.length >= heldPerDirectionMax) queue.delete(earlier[0] as Held);
    const { message } = decode(bytes);
    const cue = this.#random.pick(message.type.endsWith('Reply') ? cuesOfReplies : cuesOfRequests);
    const held = { from, to, bytes, message, cue };
    queue.add(held);
    const delayMs = cue === 'time' ? this.#random.between(0, randomDelayMsMax) : delayMsMax;
    this.#world.timeline.after(delayMs, () => this.#release(held));
  }

  /** Loses all messages that are held. */
  clear(): void {
    this.#held.clear();
  }

  sent(node: NodeId, _cluster: string, request: Message): void {
    for (const held of this.#held.get(node) ?? []) {
      if (held.cue === 'request' && seemsToAnswer(held.message, request)) this.#release(held);
    }
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'connected') return;
    for (const held of this.#held.get(node) ?? []) {
      if (held.cue === 'connection' && held.from === event.node) this.#release(held);
    }
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    if (!logWritesIn(writes).some(({ type }) => type === 'term')) return;
    for (const held of this.#held.get(node) ?? []) if (held.cue === 'term') this.#release(held);
  }

  ended(node: NodeId): void {
    for (const queue of this.#held.values()) for (const held of queue) if (held.from === node) queue.delete(held);
  }

  #release(held: Held): void {
    const { from, to, bytes, message } = held;
    if (this.#held.get(to)?.delete(held)) this.#world.network.sendIntercepted(from, to, bytes, message.type);
  }
}
