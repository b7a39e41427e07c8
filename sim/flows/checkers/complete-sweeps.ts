import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { Violation } from '../../engine/checker.ts';

/**
 * A sweep removes nothing if the leader or an agent has not listed its references. Such a removal seldom hits a blob that
 * is read afterwards, so each one is judged. One checker watches the requests of one instance of a shard.
 */
export class CompleteSweeps {
  readonly name = 'anytime-sweep-complete';
  readonly #shard: string;
  /** What has not answered the present sweep. */
  #silent: string | undefined;

  constructor(shard: string) {
    this.#shard = shard;
  }

  /** A sweep begins with the references of the types. The only tasks of a shard are removals. */
  asked({ type }: Operation): void {
    if (type === 'codeBlobs') this.#silent = undefined;
    if (type !== 'task' || this.#silent === undefined) return;
    throw new Violation(this.name, `${this.#shard} removes a blob, though ${this.#silent} has not answered its sweep`);
  }

  answered(operation: Operation, { ok }: Outcome): void {
    if (!ok && operation.type !== 'task') this.#silent = operation.type === 'query' ? operation.agent : 'the leader';
  }
}
