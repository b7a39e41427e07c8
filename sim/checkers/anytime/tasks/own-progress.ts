import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/** A counter's task has a serial; its progress values have that serial and their own number. */
const read = (bytes: Uint8Array) => JSON.parse(fromBytes(bytes)) as { serial?: number; number?: number };

/**
 * A client that follows a task gets only the progress of that task, each value under its number, and nothing after the
 * answer. Values may be lost or repeated, and a task that runs again reports them again.
 */
export class OwnProgress implements Checker {
  readonly name = 'anytime-own-progress';
  /** The serial of each followed task that has no answer yet, by request. */
  readonly #serials = new Map<string, number | undefined>();

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (operation.type === 'task' && operation.progress) this.#serials.set(request, read(operation.payload).serial);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'reply') this.#serials.delete(effect.request);
    if (effect.type !== 'progress') return;
    const { serial, number } = read(effect.value);
    const followed = this.#serials.get(effect.request);
    if (serial === followed && number === effect.number) return;
    const what = `value ${number} of task ${serial} as value ${effect.number}`;
    throw new Violation(this.name, `${node} gave ${what} to ${effect.request}, which follows ${followed ?? 'no task'}`);
  }
}
