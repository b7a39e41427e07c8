import { timeText } from '../../../node/lib/time-text.ts';
import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { periodOf, scheduledFlow } from '../script.ts';

/** A time of a schedule starts one run, and not before that time. Of the times that were missed, only the latest does. */
export class FiredOnce implements FlowChecker {
  readonly name = 'anytime-fired-once';
  readonly #starts = new Map<string, string>();
  /** The runs that have not returned, with their times. */
  readonly #unfinished = new Map<string, number>();

  began({ at, script, run, startedMs }: FactOf<'began'>): void {
    if (script !== undefined) return;
    const now = `by ${at.agent} at ${startedMs}`;
    const first = this.#starts.get(run);
    if (first !== undefined && first !== now) throw new Violation(this.name, `${run} was started ${first}, and ${now}`);
    const dueMs = startedMs - (startedMs % (periodOf(at.version) * 1_000));
    if (run !== idOf(dueMs)) throw new Violation(this.name, `${run} was started when ${idOf(dueMs)} was due`);
    this.#starts.set(run, now);
    if (first === undefined) this.#unfinished.set(run, dueMs);
  }

  returned({ run }: FactOf<'returned'>): void {
    this.#unfinished.delete(run);
  }

  /** Says what the schedule still owes up to a time that a healthy cluster has lived through. Runs before `fromMs` may have failed. */
  missing(throughMs: number, fromMs = 0): string | undefined {
    if (!this.#starts.has(idOf(throughMs))) return `${idOf(throughMs)} was not started`;
    const [run] = this.#unfinished.entries().find(([, dueMs]) => dueMs >= fromMs && dueMs <= throughMs) ?? [];
    return run && `${run} has not ended`;
  }
}

const idOf = (dueMs: number): string => `${scheduledFlow}:${timeText(dueMs)}`;
