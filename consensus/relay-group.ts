import type { Relay, RelayReport } from './message.ts';
import type { Progress, SharedProgress } from './progress.ts';

/**
 * The learners of one relay, as the leader knows them. A relay lists only the learners that differ from the rest, and the
 * rest shares one record of progress. So a report about healthy learners costs the leader the same for any number of them.
 */
export class RelayGroup {
  readonly #children = new Map<string, Progress>();
  readonly #rest: SharedProgress = { matchIndex: 0, lastAckMs: Number.NEGATIVE_INFINITY };
  /** Learners that are not among the rest, each with the serial of the first assignment that named it. */
  readonly #apart = new Map<string, number>();
  /** Serial of the last assignment that was sent, and of the newest one that the relay has reported on. */
  #serial = 0;
  #reportedSerial = 0;
  #isChanged = false;

  get children(): ReadonlyMap<string, Progress> {
    return this.#children;
  }

  add(id: string, progress: Progress): void {
    this.#children.set(id, progress);
    this.#apart.set(id, Number.POSITIVE_INFINITY);
    this.#isChanged = true;
  }

  remove(id: string): void {
    this.#children.delete(id);
    this.#apart.delete(id);
    this.#isChanged = true;
  }

  /** The learners that may not have answered a request that was sent after this time. */
  inDoubt(sinceMs: number): Iterable<string> {
    return (this.#rest.lastAckMs > sinceMs ? this.#apart : this.#children).keys();
  }

  /**
   * What the relay has to be told now, if anything. `nextSerial`: higher than all serials of this term. `repeats`: the
   * assignment is due for renewal; a relay that has reported on it needs no list for that.
   */
  assignment(nextSerial: number, repeats: boolean): Omit<Relay, 'term'> | undefined {
    if (!this.#isChanged && !repeats) return undefined;
    if (this.#isChanged) {
      this.#isChanged = false;
      this.#serial = nextSerial;
      for (const [id, serial] of this.#apart) this.#apart.set(id, Math.min(serial, nextSerial));
    }
    return { serial: this.#serial, children: this.#reportedSerial === this.#serial ? [] : [...this.#children.keys()] };
  }

  /** Takes in a report of the relay, whose indexes are all within the leader's log. */
  reported(relay: string, { children, rest }: RelayReport, nowMs: number): void {
    for (const { id, matchIndex, ageMs } of children) {
      const progress = this.#children.get(id);
      if (progress?.relay !== relay) continue;
      progress.share(undefined);
      progress.matched(matchIndex);
      progress.acked(0, nowMs - ageMs);
      if (!this.#apart.has(id)) this.#apart.set(id, this.#reportedSerial);
    }
    // A report on an earlier assignment does not know all learners that are among the rest by now.
    if (rest === undefined || rest.serial < this.#reportedSerial) return;
    this.#reportedSerial = rest.serial;
    this.#rest.matchIndex = rest.matchIndex;
    this.#rest.lastAckMs = nowMs - rest.ageMs;
    const listed = new Set(children.map(({ id }) => id));
    for (const [id, serial] of this.#apart) {
      const progress = this.#children.get(id);
      if (serial > rest.serial || listed.has(id) || progress?.relay !== relay) continue;
      progress.share(this.#rest);
      this.#apart.delete(id);
    }
  }
}
