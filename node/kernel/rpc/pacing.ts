import { noModules, type Registry } from '../../kernel/registry.ts';
import type { Context } from '../interface/context.ts';
import type { Operation } from '../interface/operation.ts';
import { SendWindows } from '../wire/flow-control.ts';
import type { NodeId } from '../wire/message.ts';
import { encodeOperation } from './codec.ts';

interface Command {
  operation: Operation;
}

/**
 * Forwards large commands only as fast as the leader commits them. A burst would otherwise wait on the line or in the
 * leader's log, and each command would be repeated there several times.
 */
export class CommandWindows<Pending extends Command> {
  readonly #context: Context;
  readonly #modules: Registry;
  readonly #windows: SendWindows;
  readonly #dispatch: (command: Pending) => void;
  /** The window of each command. `served`: it has had its turn, but was not sent yet, as when its time is up. */
  readonly #places = new Map<Pending, { node: NodeId; status: 'waiting' | 'served' | 'sent' }>();

  /** `dispatch` is called for a command that has waited, when there is room. */
  constructor(context: Context, dispatch: (command: Pending) => void, modules = noModules) {
    this.#context = context;
    this.#modules = modules;
    this.#dispatch = dispatch;
    this.#windows = new SendWindows(context, () => context.settings.operationTimeoutMs / 3);
  }

  /** Whether a command may be sent now. A repetition never waits, since the answer to the earlier attempt is still due. */
  admits(command: Pending, node: NodeId): boolean {
    const place = this.#places.get(command);
    if (place?.node === node && place.status !== 'served') return place.status === 'sent';
    this.leave(command);
    if (node === this.#context.self) return true;
    const hasCapacity = this.#windows.take(
      node,
      command,
      encodeOperation(command.operation, this.#modules).byteLength,
      () => {
        this.#places.set(command, { node, status: 'served' });
        this.#dispatch(command);
      },
    );
    this.#places.set(command, { node, status: hasCapacity ? 'sent' : 'waiting' });
    return hasCapacity;
  }

  /** Frees the room of a command that was answered or committed. */
  confirmed(command: Pending): void {
    const place = this.#places.get(command);
    if (place?.status === 'sent') this.#windows.answered(place.node, command);
  }

  leave(command: Pending): void {
    const place = this.#places.get(command);
    if (place === undefined) return;
    this.#places.delete(command);
    this.#windows.leave(place.node, command);
  }

  /** The limit for which a command has waited, if it was not sent since. */
  whatIsFull(command: Pending): { what: string; max: number } | undefined {
    const place = this.#places.get(command);
    if (place === undefined || place.status === 'sent') return undefined;
    return { what: 'bytes of commands in flight to the leader', max: this.#windows.sizeOf(place.node) };
  }

  tick(): void {
    this.#windows.tick();
  }
}

/** Size from which on a request or an answer may hold up others on a slow line. */
const largeBytesMin = 8 * 1024;

/**
 * Tells a queued request from a lost one. While a node still answers large requests that were sent earlier, a later one is
 * probably waiting behind them, and its repetition would only lengthen the queue. TCP restarts its timer for the same reason.
 */
export class LineQueues {
  /** For each node, the last large request that it has answered. */
  readonly #answers = new Map<NodeId, { sentMs: number; answeredMs: number }>();

  /** `bytes`: the size of the request and its answer. */
  answered(node: NodeId, bytes: number, sentMs: number, nowMs: number): void {
    if (bytes >= largeBytesMin) this.#answers.set(node, { sentMs, answeredMs: nowMs });
  }

  /** The time for which a request was probably queued. It does not count as a wait for the answer. */
  queuedMs(node: NodeId | undefined, sentMs: number): number {
    const last = node === undefined ? undefined : this.#answers.get(node);
    return last !== undefined && last.sentMs <= sentMs ? Math.max(0, last.answeredMs - sentMs) : 0;
  }

  onDisconnected(node: NodeId): void {
    this.#answers.delete(node);
  }
}
