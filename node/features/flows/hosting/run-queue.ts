import { after } from '../../../lib/rows/rows.ts';
import { extending, partsOf } from '../../../lib/rows/tuple.ts';
import type { Journal } from '../journal/journal.ts';
import { keyIn } from '../journal/layout.ts';
import type { Run } from '../journal/run.ts';

const pageLength = 128;

/**
 * The runs that wait for an executor, in the order of their tickets. The journal's index has all of them, and the runs that
 * execute; memory has the ids of the first page.
 */
export class RunQueue {
  readonly #name: string;
  readonly #journal: Journal;
  readonly #isExecuting: (run: Run) => boolean;
  /** Has every waiting run up to the ticket `#through`, and may have runs that have left the queue. */
  readonly #front = new Set<string>();
  #through = 0;
  /** Whether the index may have waiting runs behind that ticket. */
  #hasBacklog = true;

  constructor(name: string, journal: Journal, isExecuting: (run: Run) => boolean) {
    this.#name = name;
    this.#journal = journal;
    this.#isExecuting = isExecuting;
  }

  /** A run of this queue is in no executor. */
  offer(id: string, ticket: number): void {
    if (ticket > this.#through) {
      this.#hasBacklog ||= this.#front.size >= pageLength;
      if (this.#hasBacklog) return;
      this.#through = ticket;
    }
    this.#front.add(id);
  }

  delete(id: string): void {
    this.#front.delete(id);
  }

  /** Reads on only as far as the caller does. */
  *runs(): Generator<Run, void> {
    for (let ids: Iterable<string> = this.#front; ; ids = this.#readPage()) {
      for (const id of ids) {
        const run = this.#journal.runs.get(id);
        if (run?.queue?.name === this.#name && !this.#isExecuting(run)) yield run;
        else this.#front.delete(id);
      }
      if (!this.#hasBacklog) return;
    }
  }

  #readPage(): string[] {
    const { runs, rows } = this.#journal;
    runs.index();
    const from = after(extending(keyIn('queued', this.#name, this.#through)).to);
    const page = rows.scan({ from, to: extending(keyIn('queued', this.#name)).to }).take(pageLength);
    const entries = page.map(({ key }) => partsOf(key, 1) as [string, number, string]).toArray();
    this.#hasBacklog = entries.length === pageLength;
    this.#through = entries.at(-1)?.[1] ?? this.#through;
    const ids = entries.map(([, , id]) => id);
    for (const id of ids) this.#front.add(id);
    return ids;
  }
}
