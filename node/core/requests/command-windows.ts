import type { Context } from '../interface/context.ts';
import type { Operation } from '../interface/operation.ts';
import { encodeOperation } from '../interface/operation-codec.ts';
import type { NodeId } from '../wire/message.ts';
import { SendWindows } from '../wire/send-windows.ts';

interface Command {
  operation: Operation;
}

/**
 * Forwards large commands only as fast as the leader commits them. A burst would otherwise wait on the line or in the
 * leader's log, and each command would be repeated there several times.
 */
export class CommandWindows<Pending extends Command> {
  readonly #context: Context;
  readonly #windows: SendWindows;
  readonly #dispatch: (command: Pending) => void;
  /** The node to which a command was sent, or for whose window it waits. */
  readonly #nodes = new Map<Pending, NodeId>();

  /** `dispatch` is called for a command that has waited, when there is room. */
  constructor(context: Context, dispatch: (command: Pending) => void) {
    this.#context = context;
    this.#dispatch = dispatch;
    this.#windows = new SendWindows(context, () => context.settings.operationTimeoutMs / 3);
  }

  /** Whether a command may be sent now. A repetition never waits, since the answer to the earlier attempt is still due. */
  admits(command: Pending, node: NodeId): boolean {
    if (this.#nodes.get(command) === node) return !this.#windows.isWaiting(node, command);
    this.leave(command);
    if (node === this.#context.self) return true;
    this.#nodes.set(command, node);
    return this.#windows.take(node, command, encodeOperation(command.operation).byteLength, () => {
      this.#nodes.delete(command);
      this.#dispatch(command);
    });
  }

  answered(command: Pending, node: NodeId): void {
    if (this.#nodes.get(command) !== node) return;
    this.#nodes.delete(command);
    this.#windows.answered(node, command);
  }

  leave(command: Pending): void {
    const node = this.#nodes.get(command);
    if (node === undefined) return;
    this.#nodes.delete(command);
    this.#windows.leave(node, command);
  }

  /** The limit for which a command waits, if it does. */
  whatIsFull(command: Pending): { what: string; max: number } | undefined {
    const node = this.#nodes.get(command);
    if (node === undefined || !this.#windows.isWaiting(node, command)) return undefined;
    return { what: 'bytes of commands in flight to the leader', max: this.#windows.sizeOf(node) };
  }

  tick(): void {
    this.#windows.tick();
  }
}
