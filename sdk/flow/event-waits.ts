import { fromJson } from './json.ts';
import type { Demand } from './watched-promise.ts';

/** One call of `run.event`. */
export interface EventWait {
  readonly name: string;
  /** The key of its first operation. Those that resume it have `.1`, `.2` and so on behind that. */
  readonly key: string;
  readonly demand: Demand;
  resolve(value: unknown): void;
}

interface Waiting {
  resumptions: number;
  /** Whether an operation without an outcome stands for the wait. */
  isOpen: boolean;
}

interface Event {
  name: string;
  json: string;
}

export interface EventWaitsParts<Wait> {
  /** Opens an operation for a wait whose `earlier` one has ended without an outcome for it. */
  resume(wait: Wait, key: string, earlier: string): void;
  /** The number of operations so far. */
  opened(): number;
}

/**
 * Matches events with the waits of one function. The node gives an event to the oldest open operation of its name, and
 * cannot know that this wait has lost a race meanwhile. Such an event stays here for the next wait that is not lost. All
 * of it follows from the order of the outcomes, so each replay matches in the same way.
 */
export class EventWaits<Wait extends EventWait> {
  readonly #parts: EventWaitsParts<Wait>;
  readonly #unsettled = new Map<Wait, Waiting>();
  /** The unsettled waits but those that are lost and have no operation, of which a loop leaves thousands. */
  readonly #active = new Set<Wait>();
  /** The events that the node has given and no wait has taken, from the oldest. */
  #spare: Event[] = [];
  /** The event that the function got in this turn, and the lost helper that has returned a value since. */
  #given: { event: Event; opened: number; loser?: Demand } | undefined;

  constructor(parts: EventWaitsParts<Wait>) {
    this.#parts = parts;
  }

  add(wait: Wait): void {
    this.#unsettled.set(wait, { resumptions: 0, isOpen: true });
    this.#active.add(wait);
  }

  /** Code waits for the wait's promise again. */
  onUsed(wait: Wait): void {
    if (this.#unsettled.has(wait)) this.#active.add(wait);
  }

  needsEvent(wait: Wait): boolean {
    return this.#unsettled.has(wait) && !wait.demand.isLost;
  }

  /** The wait's operation has ended with an event, or without one since it was withdrawn. */
  onClosed(wait: Wait, json: string | undefined): void {
    const waiting = this.#unsettled.get(wait);
    if (waiting !== undefined) waiting.isOpen = false;
    if (json === undefined) return;
    const event = { name: wait.name, json };
    if (this.needsEvent(wait)) this.#give(wait, event);
    else this.#spare.push(event);
  }

  /** The wait has an outcome that no other one can take, such as its timeout. Returns false if it is settled already. */
  remove(wait: Wait): boolean {
    this.#active.delete(wait);
    return this.#unsettled.delete(wait);
  }

  /** A helper that has lost a race has returned a value, which nothing reads. */
  onLoserReturned(loser: Demand): void {
    if (this.#given !== undefined) this.#given.loser = loser;
  }

  /** Call it when the function has paused. Returns true if a wait has got an event, so that the function goes on. */
  turn(): boolean {
    this.#takeBack();
    for (const event of this.#spare) {
      const takers = [...this.#active].filter((wait) => wait.name === event.name && !wait.demand.isLost);
      const [oldest] = takers.sort((a, b) => Number(a.key) - Number(b.key));
      if (oldest === undefined) continue;
      this.#forget(event);
      this.#give(oldest, event);
      return true;
    }
    for (const wait of this.#active) this.#keepOpen(wait, this.#unsettled.get(wait) as Waiting);
    return false;
  }

  #keepOpen(wait: Wait, waiting: Waiting): void {
    if (waiting.isOpen) return;
    if (wait.demand.isLost) return void this.#active.delete(wait);
    const earlier = waiting.resumptions === 0 ? wait.key : `${wait.key}.${waiting.resumptions}`;
    waiting.isOpen = true;
    this.#parts.resume(wait, `${wait.key}.${++waiting.resumptions}`, earlier);
  }

  /** An event that became nothing but the result of a lost helper is not used up, unless that result is awaited again. */
  #takeBack(): void {
    const { event, opened, loser } = this.#given ?? {};
    this.#given = undefined;
    if (event === undefined || !loser?.isLost || opened !== this.#parts.opened()) return;
    this.#spare.unshift(event);
    loser.onUsed = () => this.#forget(event);
  }

  #forget(event: Event): void {
    this.#spare = this.#spare.filter((other) => other !== event);
  }

  #give(wait: Wait, event: Event): void {
    this.remove(wait);
    this.#given = { event: { ...event }, opened: this.#parts.opened() };
    wait.resolve(fromJson(event.json));
  }
}
