import { isRaftMessage } from '../../../consensus/message.ts';
import type { Context } from '../interface/context.ts';
import type { Effect, EffectOf } from '../interface/effect.ts';
import type { Message, MessageOf, MessageType, NodeId } from '../wire/message.ts';
import type { Peers } from './peers.ts';

/** Messages that go only to connected nodes, and for which no connection has to stay open. */
const background: ReadonlySet<MessageType> = new Set([
  'hello',
  'connectionIdle',
  'probe',
  'probeAck',
  'probeAsk',
  'rumor',
  'load',
  'digest',
  'view',
  'autonomy',
]);

/**
 * Whether the sender repeats a message soon, so that it need not wait for a connection. A suspicion for the leader waits: its
 * repetition comes after a second, and until then nobody knows of a death. The target of a leadership transfer asks for
 * votes only once.
 */
function repeats(message: Message): boolean {
  if (message.type === 'voteRequest') return !message.body.transfer;
  return isRaftMessage(message) || (background.has(message.type) && message.type !== 'rumor');
}

/** Time for the answer of a node that was asked to close a connection, ms. */
const answerWithinMs = 2_000;
const lookIntervalMs = 1_000;

/**
 * How a connection ended: it failed, or a node closed it because it was idle. If it was used just then, messages may
 * have been lost.
 */
export type ConnectionEnd = 'failed' | 'idle' | 'used';

/**
 * Opens connections in a large cluster when there is something to send, and closes those that are idle. One end asks
 * the other to close, and both know then that the end of the connection is no failure.
 */
export class Connections {
  readonly #context: Context;
  readonly #peers: Peers;
  /** When each connection was last used, ms. At most one entry for each connected node. */
  readonly #usedMs = new Map<NodeId, number>();
  /** Nodes that were asked to close the connection, or whose connection this node closes, each with the time, ms. */
  readonly #closingSinceMs = new Map<NodeId, number>();
  #lookedMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
  }

  /**
   * Returns the effects with a dial before each message to a member without a connection. Messages that are not repeated
   * anyway wait until the connection is open.
   */
  route(effects: Effect[]): Effect[] {
    if (!this.#peers.overlay.isLarge) return effects;
    const sent = effects.map((effect) => (effect.type === 'send' ? this.#prepare(effect) : effect));
    return [...this.#context.out.take(), ...sent];
  }

  #prepare(effect: EffectOf<'send'>): Effect {
    const { to, message } = effect;
    if (this.#peers.isConnected(to)) {
      if (!background.has(message.type)) this.#usedMs.set(to, this.#context.nowMs);
      return effect;
    }
    if (!this.#peers.canCall(to)) return effect;
    this.#peers.call(to);
    return repeats(message) ? effect : { ...effect, waits: true };
  }

  onConnected(node: NodeId): void {
    this.#closingSinceMs.delete(node);
    this.#usedMs.set(node, this.#context.nowMs);
  }

  /** Returns how a connection ended. */
  onDisconnected(node: NodeId): ConnectionEnd {
    const closingMs = this.#closingSinceMs.get(node);
    const usedMs = this.#usedMs.get(node) ?? 0;
    this.#closingSinceMs.delete(node);
    this.#usedMs.delete(node);
    return closingMs === undefined ? 'failed' : usedMs < closingMs ? 'idle' : 'used';
  }

  /** Records a message from a node. */
  onMessage(from: NodeId, type: MessageType): void {
    if (!background.has(type) && this.#usedMs.has(from)) this.#usedMs.set(from, this.#context.nowMs);
  }

  /** Handles the request of a node to close the connection, or its refusal to do so. */
  onIdle(from: NodeId, { idle }: MessageOf<'connectionIdle'>): void {
    const { out, nowMs } = this.#context;
    if (!idle) this.#keepOpen(from);
    else if (this.#isIdle(from, this.#context.settings.connectionIdleMs / 2)) {
      this.#closingSinceMs.set(from, nowMs);
      out.push({ type: 'hangUp', node: from });
    } else out.sendUrgent(from, { type: 'connectionIdle', body: { idle: false } });
  }

  #keepOpen(node: NodeId): void {
    if (!this.#closingSinceMs.delete(node)) return;
    this.#usedMs.set(node, this.#context.nowMs);
  }

  #isIdle(node: NodeId, forMs: number): boolean {
    const { overlay } = this.#peers;
    return (
      overlay.isLarge &&
      !overlay.isCutOff &&
      !overlay.keeps(node) &&
      this.#context.nowMs - (this.#usedMs.get(node) ?? 0) >= forMs
    );
  }

  tick(): void {
    const { nowMs, settings, out } = this.#context;
    if (nowMs - this.#lookedMs < lookIntervalMs) return;
    this.#lookedMs = nowMs;
    for (const [node, askedMs] of this.#closingSinceMs) if (nowMs - askedMs >= answerWithinMs) this.#keepOpen(node);
    for (const node of this.#usedMs.keys()) {
      if (this.#closingSinceMs.has(node) || !this.#isIdle(node, settings.connectionIdleMs)) continue;
      if (this.#peers.peer(node) === undefined) continue;
      this.#closingSinceMs.set(node, nowMs);
      out.sendUrgent(node, { type: 'connectionIdle', body: { idle: true } });
    }
  }
}
