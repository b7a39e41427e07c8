import type { Write } from '../../kernel/interface/effect.ts';

/** Records that are deleted in one turn. */
const turnMax = 256;

/**
 * Deletes records that nothing names any more, a limited number in each turn. After a crash the node finds the rest as
 * strays when it starts.
 */
export class Sweep {
  readonly #rest = new Map<string, Iterator<string>[]>();

  /**
   * Begins to delete an agent's stale records, in the write after which nothing names them. `written`: number of
   * records in that write. At least as many are deleted, the oldest first, so that stale records do not pile up.
   */
  begin(agent: string, stale: Iterable<string>, written = 0): Write[] {
    const rest = this.#rest.get(agent) ?? [];
    rest.push(stale[Symbol.iterator]());
    this.#rest.set(agent, rest);
    return this.#next(agent, Math.max(turnMax, written));
  }

  #next(agent: string, most: number): Write[] {
    const rest = this.#rest.get(agent) ?? [];
    const writes: Write[] = [];
    for (let [keys] = rest; keys !== undefined; [keys] = rest) {
      writes.push(...next(keys, most - writes.length));
      if (writes.length === most) return writes;
      rest.shift();
    }
    this.#rest.delete(agent);
    return writes;
  }

  /** Deletes all stale records of an agent at once: another agent of the same name may use the same keys again. */
  finish(agent: string): Write[] {
    const rest = this.#rest.get(agent) ?? [];
    this.#rest.delete(agent);
    return rest.flatMap((keys) => next(keys, Number.POSITIVE_INFINITY));
  }

  /** Deletes the next stale records. */
  tick(): Write[] {
    for (const agent of this.#rest.keys()) {
      const writes = this.#next(agent, turnMax);
      if (writes.length > 0) return writes;
    }
    return [];
  }
}

function next(keys: Iterator<string>, most: number): Write[] {
  const writes: Write[] = [];
  while (writes.length < most) {
    const { done, value } = keys.next();
    if (done === true) break;
    writes.push({ key: value, value: undefined });
  }
  return writes;
}
