import { Violation } from '../../engine/checker.ts';
import type { CounterState } from '../counter.ts';
import type { AcceptedLosses } from './accepted-losses.ts';

interface Asked {
  /** Highest total that was acknowledged before this task was first sent: the total of this task must be higher. */
  above: number;
  /** `forfeited`: an operator gave up the effects of the task; it may take effect once more, but only once. */
  fate: 'unknown' | 'acknowledged' | 'promised' | 'refused' | 'forfeited';
  /** The task that caused this one, if an agent sent it. */
  by?: Sender | undefined;
  /**
   * How often the task may take effect again, because the causing task was lost with an accepted loss. Each run of the
   * causing task sends its message under another id.
   */
  repeats: number;
  /** The task may have run in steps of its agent that were given up before its sender was acknowledged. */
  mayBeGone?: boolean;
}

export interface Sender {
  agent: string;
  serial: number;
}

interface Book {
  asked: Map<number, Asked>;
  totals: Map<number, number>;
  highest: number;
  acknowledged: number;
}

const name = 'anytime-acknowledged-task';

/**
 * What clients know about counter agents: which serials they sent, and the outcomes. An acknowledged task took effect
 * exactly once and is part of all later states; a task without an answer took effect once or not at all.
 */
export class AcknowledgedTasks {
  readonly #agents = new Map<string, Book>();
  /** Losses that operators accepted. */
  losses: Pick<AcceptedLosses, 'isLost' | 'mayBeLost' | 'indexOf'> | undefined;

  /** Number of acknowledged tasks, of one agent or of all. */
  acknowledgedCount(agent?: string): number {
    const books = [...this.#agents].filter(([id]) => agent === undefined || id === agent);
    return books.reduce((sum, [, { acknowledged }]) => sum + acknowledged, 0);
  }

  /** Records that a task is sent. `by`: the task that causes it. Returns whether the task may arrive twice. */
  asked(agent: string, serial: number, by?: Sender): boolean {
    const book = this.#book(agent);
    // Until the agent continues elsewhere, its previous host may send the task as well.
    const repeats = by !== undefined && this.losses?.mayBeLost(by.agent) ? 1 : 0;
    if (!book.asked.has(serial)) book.asked.set(serial, { above: book.highest, fate: 'unknown', by, repeats });
    return repeats > 0;
  }

  /** Returns whether this answer belongs to a history that an operator gave up. */
  isGivenUp(agent: string, serial: number, total: number): boolean {
    return this.losses?.isLost(agent, `task-${serial}`, total) === true;
  }

  /** Returns whether an operator ever let the agent continue from an earlier step. */
  wentBack(agent: string): boolean {
    return this.losses?.indexOf(agent) !== undefined;
  }

  /**
   * Checks the answer of a task, which is the total after it. The total must be higher than every total acknowledged
   * before the task was sent.
   */
  acknowledged(agent: string, serial: number, total: number): void {
    const book = this.#book(agent);
    const request = book.asked.get(serial);
    if (request === undefined) throw new Violation(name, `${agent} acknowledged serial ${serial}, which nobody sent`);
    if (this.isGivenUp(agent, serial, total)) {
      request.fate = 'forfeited';
      return;
    }
    if (!(total > request.above)) {
      const what = `${agent} answered serial ${serial} with total ${total}`;
      throw new Violation(name, `${what}, but ${request.above} was acknowledged before it was sent: effects were lost`);
    }
    const other = book.totals.get(total);
    if (other !== undefined && other !== serial) {
      throw new Violation(name, `${agent} answered serials ${other} and ${serial} with the same total ${total}`);
    }
    request.fate = 'acknowledged';
    book.acknowledged += 1;
    book.totals.set(total, serial);
    book.highest = Math.max(book.highest, total);
  }

  /** Records that the causing task was acknowledged: this task must take effect once, sooner or later. */
  promised(agent: string, serial: number, by?: Sender): void {
    const request = this.#book(agent).asked.get(serial);
    if (request === undefined) return;
    const isLost = by !== undefined && this.#book(by.agent).asked.get(by.serial)?.fate === 'forfeited';
    // The previous host may run the task until it stops, and then nobody sends the task again.
    const isGone = request.mayBeGone === true || this.losses?.mayBeLost(agent) === true;
    request.fate = isLost || isGone ? 'forfeited' : 'promised';
    request.by = by;
  }

  /**
   * An operator let an agent continue from `state`; undefined when that state is unknown. Tasks in the state still
   * count. All other acknowledgements are void, also those of tasks that the lost tasks caused at other agents. Returns
   * the agents that may receive such a task once more.
   */
  goBack(agent: string, state: CounterState | undefined): Set<string> {
    const book = this.#book(agent);
    const isIn = (serial: number): boolean => state?.counts[serial] !== undefined;
    book.highest = state?.total ?? 0;
    for (const [total, serial] of book.totals) if (!isIn(serial)) book.totals.delete(total);
    for (const [serial, asked] of book.asked) {
      asked.above = Math.min(asked.above, book.highest);
      if (isIn(serial)) continue;
      if (asked.fate !== 'unknown') asked.fate = 'forfeited';
      else if (asked.by !== undefined) asked.mayBeGone = true;
    }
    const again = new Set<string>();
    for (const [owner, { asked }] of this.#agents) {
      for (const each of asked.values()) {
        if (each.by?.agent !== agent || isIn(each.by.serial)) continue;
        if (each.fate === 'promised') each.fate = 'forfeited';
        each.repeats += 1;
        again.add(owner);
      }
    }
    return again;
  }

  /** Returns whether a task may have taken effect more than once without a bug. */
  mayRepeat(agent: string, serial: number): boolean {
    return (this.#book(agent).asked.get(serial)?.repeats ?? 0) > 0;
  }

  /** Returns whether a task that must take effect is missing in a state. */
  isOwed(agent: string, { counts }: CounterState): boolean {
    return [...this.#book(agent).asked].some(
      ([serial, { fate }]) => fate === 'promised' && counts[serial] === undefined,
    );
  }

  refused(agent: string, serial: number): void {
    const request = this.#book(agent).asked.get(serial);
    if (request !== undefined) request.fate = this.losses?.mayBeLost(agent) ? 'forfeited' : 'refused';
  }

  /** Checks a state that was read after all answers so far. */
  judge(agent: string, state: CounterState): void {
    const { asked } = this.#book(agent);
    let total = 0;
    for (const [serial, count] of Object.entries(state.counts)) {
      total += count;
      if (!asked.has(Number(serial))) throw new Violation(name, `${agent} counted serial ${serial}, which nobody sent`);
    }
    if (total !== state.total)
      throw new Violation(name, `${agent} has total ${state.total}, its serials add up to ${total}`);
    for (const [serial, { fate, repeats }] of asked) {
      const count = state.counts[serial] ?? 0;
      const lost = (fate === 'acknowledged' || fate === 'promised') && count === 0;
      if (lost || count > 1 + repeats || (fate === 'refused' && count > repeats)) {
        throw new Violation(name, `${agent} counted serial ${serial}, which was ${fate}, ${count} times`);
      }
    }
  }

  #book(agent: string): Book {
    let book = this.#agents.get(agent);
    if (book === undefined) {
      book = { asked: new Map(), totals: new Map(), highest: 0, acknowledged: 0 };
      this.#agents.set(agent, book);
    }
    return book;
  }
}
