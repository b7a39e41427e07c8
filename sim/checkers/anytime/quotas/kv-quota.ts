import { type KvQuotas, kvLimits } from '../../../../node/features/kv/module.ts';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, OperationOf, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import { retryIdOf } from '../../../../node/kernel/model/requester.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

interface Write {
  put: OperationOf<'kvPut'>;
  wasFull: boolean;
  wasApplied: boolean;
}

/**
 * The key-value space never exceeds its limits, a write is refused only if it did not fit at some time before its answer,
 * and the space holds what the log has accepted. The checker keeps its own books, from the first node that applies each entry.
 */
export class KvQuota implements Checker {
  readonly name = 'anytime-kv-quota';
  readonly #quotas: KvQuotas;
  /** The size of each key's value. */
  readonly #sizes = new Map<string, number>();
  #bytes = 0;
  #index = 0;
  /** The unanswered writes, by request. */
  readonly #writes = new Map<string, Write>();
  /** The writes that clients may retry, by retry id. Every attempt gets the answer of the first, so they share one record. */
  readonly #retried = new Map<string, Write>();
  /** The unanswered linearizable lists since which nothing has changed. */
  readonly #lists = new Set<string>();

  constructor(quotas: Partial<KvQuotas>) {
    this.#quotas = { ...kvLimits, ...quotas };
  }

  /** Reports are read before they wait for the disk, where a crash would lose them. */
  queued(node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.kind !== 'kvChanged' || effect.report.index <= this.#index) return;
    const { key, bytes } = effect.report.details as { key: string; bytes?: number };
    this.#index = effect.report.index;
    if (bytes !== undefined && !this.#fits(key, bytes))
      throw new Violation(this.name, `${node} stores ${bytes} bytes under ${key} beside ${this.#usage}`);
    this.#bytes += this.#growth(key, bytes);
    if (bytes === undefined) this.#sizes.delete(key);
    else this.#sizes.set(key, bytes);
    this.#lists.clear();
    for (const write of [...this.#writes.values(), ...this.#retried.values()]) {
      const { key: own, value } = write.put;
      write.wasApplied ||= own === key && value.byteLength === bytes;
      write.wasFull ||= !this.#fits(own, value.byteLength);
    }
  }

  asked(_node: NodeId, request: string, operation: Operation, requester?: string): void {
    if (operation.type === 'kvList' && operation.consistency === 'linearizable') this.#lists.add(request);
    if (operation.type !== 'kvPut') return;
    const wasFull = !this.#fits(operation.key, operation.value.byteLength);
    const write = { put: operation, wasFull, wasApplied: false };
    const retryId = retryIdOf(requester);
    this.#writes.set(request, retryId === undefined ? write : this.#retried.getOrInsert(retryId, write));
  }

  answered(node: NodeId, request: string, operation: Operation, outcome: Outcome): void {
    if (this.#lists.delete(request) && outcome.ok && operation.type === 'kvList')
      this.#compare(node, operation.prefix, outcome.result as Results['kvList']);
    const write = this.#writes.get(request);
    if (write === undefined) return;
    this.#writes.delete(request);
    const what = `${write.put.value.byteLength} bytes under ${write.put.key}`;
    if (outcome.ok && !write.wasApplied)
      throw new Violation(this.name, `${node} confirms ${what}, which no node stored`);
    if (!outcome.ok && outcome.error.code === 'kvFull' && !write.wasFull)
      throw new Violation(this.name, `${node} has no room for ${what} beside ${this.#usage}`);
  }

  #compare(node: NodeId, prefix: string, { keys }: Results['kvList']): void {
    const listed = new Map(keys.map(({ key, bytes }) => [key, bytes]));
    const isWrong = (key: string): boolean => key.startsWith(prefix) && listed.get(key) !== this.#sizes.get(key);
    const wrong = [...listed.keys(), ...this.#sizes.keys()].find(isWrong);
    if (wrong !== undefined) throw new Violation(this.name, `${node} does not list ${wrong} as the log has left it`);
  }

  /** `bytes`: the size of the new value; undefined for a deletion. */
  #growth(key: string, bytes: number | undefined): number {
    const sizeOf = (value: number | undefined): number => (value === undefined ? 0 : key.length + value);
    return sizeOf(bytes) - sizeOf(this.#sizes.get(key));
  }

  #fits(key: string, bytes: number): boolean {
    const { kvKeysMax, kvBytesMax } = this.#quotas;
    return (
      (this.#sizes.has(key) || this.#sizes.size < kvKeysMax) && this.#bytes + this.#growth(key, bytes) <= kvBytesMax
    );
  }

  get #usage(): string {
    const { kvKeysMax, kvBytesMax } = this.#quotas;
    return `${this.#sizes.size} of ${kvKeysMax} keys and ${this.#bytes} of ${kvBytesMax} bytes`;
  }
}
