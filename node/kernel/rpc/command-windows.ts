import { noModules, type Registry } from '../../kernel/registry.ts';
import type { Context } from '../interface/context.ts';
import type { Operation } from '../interface/operation.ts';
import { encodeOperation } from '../interface/operation-codec.ts';
import { SendWindows } from '../wire/flow-control.ts';
import type { NodeId } from '../wire/message.ts';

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
    const hasRoom = this.#windows.take(
      node,
      command,
      encodeOperation(command.operation, this.#modules).byteLength,
      () => {
        this.#places.set(command, { node, status: 'served' });
        this.#dispatch(command);
      },
    );
    this.#places.set(command, { node, status: hasRoom ? 'sent' : 'waiting' });
    return hasRoom;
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
