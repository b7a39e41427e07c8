import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Settings } from '../../node/kernel/model/settings.ts';
import { windowGrowthMax } from '../../node/kernel/transfers/receive-window.ts';
import { cargoBytesOf } from '../../node/kernel/wire/large-messages.ts';
import type { MessageOf, NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';

interface Pulled {
  from: NodeId;
  claim: number;
  atMs: number;
}

/**
 * No large message is sent at once, no node has pulled more than its largest window, and no message is assembled twice. A
 * pull counts until its fragment arrives, or for half the time after which it may be taken for lost.
 */
export class PacedTransfers implements Checker {
  readonly name = 'anytime-paced-transfers';
  readonly #nowMs: () => number;
  readonly #settings: Pick<Settings, 'eagerBytesMax' | 'windowBytesMin' | 'holderRetryMs'>;
  /** By receiver, and by claim and offset. A message's last fragment may be shorter, and is left out. */
  readonly #pulled = new Map<NodeId, Map<string, Pulled>>();
  /** By sender and id. */
  readonly #sizes = new Map<string, number>();
  readonly #assembled = new Set<string>();

  constructor(nowMs: () => number, settings: Pick<Settings, 'eagerBytesMax' | 'windowBytesMin' | 'holderRetryMs'>) {
    this.#nowMs = nowMs;
    this.#settings = settings;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'send') return;
    const { to, message } = effect;
    const bytes = cargoBytesOf(message);
    if (bytes > this.#settings.eagerBytesMax)
      throw new Violation(this.name, `${node} sent ${bytes} bytes in one ${message.type} that ${to} has not pulled`);
    if (message.type === 'transfer') this.#sizes.set(`${node} ${message.body.id}`, message.body.bytes);
    if (message.type === 'pull') this.#onPull(node, to, message.body);
  }

  #onPull(node: NodeId, from: NodeId, { id, claim, offsets, fragmentBytes, isDone }: MessageOf<'pull'>): void {
    const transfer = `${from} ${id}`;
    if (isDone === true) {
      if (this.#assembled.has(transfer)) throw new Violation(this.name, `${node} assembled a message of ${from} twice`);
      this.#assembled.add(transfer);
    }
    const atMs = this.#nowMs();
    const size = this.#sizes.get(transfer) ?? 0;
    const pulled = this.#pulled.getOrInsert(node, new Map());
    this.#forget(node, (one) => atMs - one.atMs >= this.#settings.holderRetryMs / 2);
    for (const offset of offsets)
      if (offset + fragmentBytes <= size) pulled.set(`${claim} ${offset}`, { from, claim, atMs });
    const bytes = pulled.size * fragmentBytes;
    const bytesMax = windowGrowthMax * this.#settings.windowBytesMin + fragmentBytes;
    if (bytes > bytesMax) throw new Violation(this.name, `${node} has pulled ${bytes} bytes, at most ${bytesMax}`);
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'disconnected') this.#forget(node, ({ from }) => from === event.node);
    if (event.type !== 'message' || event.message.type !== 'fragment') return;
    const { claim, offset, data } = event.message.body;
    if (data.length === 0) this.#forget(node, (one) => one.claim === claim);
    else this.#pulled.get(node)?.delete(`${claim} ${offset}`);
  }

  ended(node: NodeId): void {
    this.#pulled.delete(node);
  }

  #forget(node: NodeId, isOver: (pulled: Pulled) => boolean): void {
    const pulled = this.#pulled.get(node);
    for (const [key, one] of pulled ?? []) if (isOver(one)) pulled?.delete(key);
  }
}
