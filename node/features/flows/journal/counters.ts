import { prefixed, type WritableRows } from '../../../lib/rows/rows.ts';
import { partsOf } from '../../../lib/rows/tuple.ts';
import { fromBytes, toBytes } from '../../../lib/text.ts';
import { keyIn, spaces } from './layout.ts';

/** What is counted, and by which name. */
export type CounterKind =
  /** Runs by `RunClass`, as JSON. */
  | 'runs'
  /** Runnable runs by queue. */
  | 'queued'
  /** Open approvals by flow. */
  | 'approvals'
  /** Runs with a note that may be sent, by receiver. */
  | 'unsent'
  /** Runs that need an agent, by `Peer`, as JSON. */
  | 'peers'
  /** Calls without an answer, by the agent that works on them. */
  | 'calls'
  /** Runs that refer to a blob, by blob. */
  | 'blobs'
  /** Single numbers of the agent. */
  | 'agent';

/** Stored numbers, so that no count needs a scan. Their names are flows, agents and codes, so all fit into memory. */
export class Counters {
  readonly #rows: WritableRows;
  readonly #byKind = new Map<CounterKind, Map<string, number>>();
  /** The stored value of each counter that has changed since the last `write`. */
  readonly #changed = new Map<CounterKind, Map<string, number>>();

  constructor(rows: WritableRows) {
    this.#rows = rows;
    for (const { key, value } of rows.scan(prefixed(spaces.counter))) {
      const [kind, name] = partsOf(key, 1) as [CounterKind, string];
      this.#of(kind).set(name, Number(fromBytes(value)));
    }
  }

  #of(kind: CounterKind): Map<string, number> {
    return this.#byKind.getOrInsertComputed(kind, () => new Map());
  }

  /** The counters that are not 0. */
  all(kind: CounterKind): ReadonlyMap<string, number> {
    return this.#of(kind);
  }

  get(kind: CounterKind, name: string): number {
    return this.#of(kind).get(name) ?? 0;
  }

  sum(kind: CounterKind): number {
    return this.#of(kind)
      .values()
      .reduce((sum, count) => sum + count, 0);
  }

  /** Returns the new value. */
  add(kind: CounterKind, name: string, amount: number): number {
    const before = this.get(kind, name);
    this.#changed.getOrInsertComputed(kind, () => new Map()).getOrInsert(name, before);
    if (before + amount === 0) this.#of(kind).delete(name);
    else this.#of(kind).set(name, before + amount);
    return before + amount;
  }

  write(): void {
    for (const [kind, names] of this.#changed) {
      for (const [name, stored] of names) {
        const count = this.get(kind, name);
        if (count === stored) continue;
        if (count === 0) this.#rows.delete(keyIn('counter', kind, name));
        else this.#rows.put(keyIn('counter', kind, name), toBytes(String(count)));
      }
    }
    this.#changed.clear();
  }
}
