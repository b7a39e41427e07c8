import { toBytes } from '../../../lib/text.ts';
import type { Journal } from '../journal/journal.ts';
import type { Views } from '../journal/views.ts';
import { flowLimits } from '../model/limits.ts';
import type { Query } from '../model/requests.ts';
import type { Flushes } from './flushes.ts';
import type { FlowPorts } from './ports.ts';

interface Asked {
  query: Query;
  answer(bytes: Uint8Array): void;
  /** Set while the query may wait for news. */
  cancelTimer?: (() => void) | undefined;
}

/**
 * The queries that wait at an agent: for news of a run, or for the next step, since an answer may show only records that
 * a step has taken. The node limits their number.
 */
export class Followers {
  readonly #journal: Journal;
  readonly #views: Views;
  readonly #flushes: Flushes;
  readonly #ports: Pick<FlowPorts, 'later'>;
  readonly #isStored: () => boolean;
  readonly #byRun = new Map<string, Set<Asked>>();
  #ready: Asked[] = [];

  /** `isStored`: whether steps have taken all that an answer could show. */
  constructor(
    journal: Journal,
    views: Views,
    flushes: Flushes,
    ports: Pick<FlowPorts, 'later'>,
    isStored: () => boolean,
  ) {
    this.#isStored = isStored;
    this.#journal = journal;
    this.#views = views;
    this.#flushes = flushes;
    this.#ports = ports;
  }

  ask(query: Query, answer: Asked['answer']): void {
    const asked: Asked = { query, answer };
    // This loads the run, which may write records, so it comes before the check that all are stored.
    const hasNews = this.#hasNews(query);
    if (hasNews || !('waitMs' in query) || !query.waitMs) this.#ready.push(asked);
    else {
      this.#byRun.set(query.run, (this.#byRun.get(query.run) ?? new Set()).add(asked));
      asked.cancelTimer = this.#ports.later(Math.min(query.waitMs, flowLimits.queryWaitMsMax), () => {
        this.#release(query.run, asked);
        this.answerReady();
      });
    }
    this.answerReady();
  }

  onChanged(run: string): void {
    for (const asked of this.#byRun.get(run) ?? []) if (this.#hasNews(asked.query)) this.#release(run, asked);
  }

  answerReady(): void {
    if (this.#ready.length === 0) return;
    if (!this.#isStored()) return this.#flushes.request();
    for (const { query, answer } of this.#ready.splice(0)) answer(toBytes(JSON.stringify(this.#views.answer(query))));
  }

  stop(): void {
    for (const all of this.#byRun.values()) for (const { cancelTimer } of all) cancelTimer?.();
    this.#byRun.clear();
    this.#ready = [];
  }

  #hasNews(query: Query): boolean {
    const run = 'run' in query ? this.#journal.runs.get(query.run) : undefined;
    return run === undefined || run.end !== undefined || (query.kind === 'events' && run.events.length > query.after);
  }

  #release(run: string, asked: Asked): void {
    const all = this.#byRun.get(run);
    all?.delete(asked);
    if (all?.size === 0) this.#byRun.delete(run);
    asked.cancelTimer?.();
    this.#ready.push(asked);
  }
}
