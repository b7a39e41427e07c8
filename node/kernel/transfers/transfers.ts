import { type Decoded, decode } from '../interface/codec.ts';
import type { Context } from '../interface/context.ts';
import type { EffectOf } from '../interface/effect.ts';
import type { LargeMessages } from '../interface/outbox.ts';
import { ConclaveError } from '../model/errors.ts';
import { limits } from '../model/settings.ts';
import { cargoBytesOf, subjectOf } from '../wire/large-messages.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';
import { ParkedMessages } from './parked-messages.ts';
import { ReceiveWindow } from './receive-window.ts';

/**
 * Carries the messages above `eagerBytesMax`, as the rendezvous protocol of MPI does. The sender parks a message and sends
 * a `transfer` in its place, which waits for the same writes. The receiver asks for each `fragment` with a `pull`, and
 * handles the whole like any other message. So no burst of large messages overflows a connection or a node's memory.
 *
 * As any message, a large one may be lost or overtaken. It arrives at most once.
 */
export class Transfers implements LargeMessages {
  readonly #context: Context;
  readonly #parked: ParkedMessages;
  readonly #window: ReceiveWindow;

  constructor(context: Context) {
    this.#context = context;
    this.#parked = new ParkedMessages(context);
    this.#window = new ReceiveWindow(context);
  }

  get isIdle(): boolean {
    return this.#parked.isEmpty && this.#window.isEmpty;
  }

  substitute(send: EffectOf<'send'>): EffectOf<'send'> | undefined {
    const bytes = cargoBytesOf(send.message);
    // The host reports a message that is too large for any receiver.
    if (bytes <= this.#context.settings.eagerBytesMax || bytes > limits.messageBytesMax) return send;
    return this.#parked.park(send, subjectOf(send.message) ?? '', bytes);
  }

  defer(node: NodeId, subject: string, bytes: number, make: () => void): boolean {
    return bytes > this.#context.settings.eagerBytesMax && this.#parked.defer(node, subject, bytes, make);
  }

  isSending(node: NodeId, subject: string): boolean {
    return this.#parked.has(node, subject);
  }

  movedMs(node: NodeId, subject: string): number {
    return Math.max(this.#parked.movedMs(node, subject), this.#window.movedMs(node, subject));
  }

  onTransfer(from: NodeId, transfer: MessageOf<'transfer'>): void {
    this.#window.onTransfer(from, transfer);
  }

  onPull(from: NodeId, pull: MessageOf<'pull'>): void {
    this.#parked.onPull(from, pull);
  }

  /** Returns the message that the fragment completes, if it is a valid one. */
  onFragment(from: NodeId, fragment: MessageOf<'fragment'>): Decoded | undefined {
    const bytes = this.#window.onFragment(from, fragment);
    try {
      const decoded = bytes && decode(bytes, limits.messageBytesMax);
      return decoded && subjectOf(decoded.message) !== undefined ? decoded : undefined;
    } catch (error) {
      if (error instanceof ConclaveError) return undefined;
      throw error;
    }
  }

  onConnected(node: NodeId): void {
    this.#parked.onConnected(node);
  }

  onDisconnected(node: NodeId): void {
    this.#parked.onDisconnected(node);
    this.#window.onDisconnected(node);
  }

  tick(): void {
    this.#parked.tick();
    this.#window.tick();
  }

  /** Called at the end of each turn. */
  flush(): void {
    this.#window.pull();
  }
}
