import type { Context } from '../../kernel/interface/context.ts';

/** Approximate number of time marks for all known steps. */
const marksMax = 64;
/** Allowance for network delay, ms: a repeated request may have travelled that much longer than the first one. */
const slackMs = 1_000;

/**
 * The time since which an agent's host knows every step. A task that was first sent after it and is not among the known
 * steps was not done; an older task may have been done and forgotten. The time is this host's own clock and says
 * nothing about what another host did before.
 */
export class RecentSteps {
  /** `sequence` was the newest step at the time `atMs`. */
  readonly #marks: { sequence: number; atMs: number }[];
  readonly #stepsBetweenMarks: number;
  #isCut = false;

  /** Begins now. `newest`: the last step of the previous host. */
  constructor({ nowMs, settings }: Context, newest = 0) {
    this.#stepsBetweenMarks = Math.ceil(settings.resultsMax / marksMax);
    this.#marks = [{ sequence: newest, atMs: nowMs }];
  }

  /** Notes that all steps from `oldest` to `newest` are known now. To be called often. */
  note(nowMs: number, { oldest, newest }: { oldest: number; newest: number }): void {
    const last = this.#marks.at(-1);
    if (last === undefined || newest - last.sequence >= this.#stepsBetweenMarks) {
      this.#marks.push({ sequence: newest, atMs: nowMs });
    }
    while ((this.#marks[0]?.sequence ?? oldest) + 1 < oldest) {
      this.#marks.shift();
      this.#isCut = true;
    }
  }

  /** Whether every step since the time `ms` is known. */
  reachBackTo(ms: number): boolean {
    return !this.#isCut || (this.#marks[0]?.atMs ?? Number.POSITIVE_INFINITY) <= ms - slackMs;
  }
}
