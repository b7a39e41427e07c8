import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/**
 * A run is cancelled at most as often as its user has asked, and does not go on as if it had not. It fails as `Crashed`
 * only if it, or a run below it, was in enough executors that crashed.
 */
export class ExplainedEnds implements FlowChecker {
  readonly name = 'anytime-explained-end';
  /** By run. */
  readonly #cancels: Map<string, number>;
  readonly #crashes: Map<string, number>;
  /** By run: the positions at which it was found cancelled. */
  readonly #cancelledAt = new Map<string, Set<number>>();

  /** `before`: the checker of the cluster whose backup this one continues. */
  constructor(before?: ExplainedEnds) {
    this.#cancels = new Map(before && before.#cancels);
    this.#crashes = new Map(before && before.#crashes);
  }

  cancelSent({ run }: FactOf<'cancelSent'>): void {
    this.#cancels.set(run, (this.#cancels.get(run) ?? 0) + 1);
  }

  cancelAnswered({ run, result }: FactOf<'cancelAnswered'>): void {
    const answer = result.ok ? result.run.status : result.error.code;
    // The records of a cancellation count against the limits of the journal like any others.
    if (result.ok && answer === 'failed' && result.run.error?.name === 'LimitExceeded') return;
    // The run may have ended otherwise, and may be forgotten since.
    if (!['cancelled', 'cancelling', 'runRefuses', 'runUnknown'].includes(answer))
      throw new Violation(this.name, `the answer to the cancellation of ${run} is "${answer}"`);
  }

  crashed({ runs }: FactOf<'crashed'>): void {
    for (const run of runs) this.#crashes.set(run, (this.#crashes.get(run) ?? 0) + 1);
  }

  ended({ detail: { id, status, error, position } }: FactOf<'ended'>): void {
    if (status === 'cancelled') this.#judgeCancelled(id, position);
    else if (error?.name === 'Crashed') this.#judgeCrashed(id);
  }

  #judgeCancelled(run: string, position: number): void {
    const positions = (this.#cancelledAt.get(run) ?? new Set<number>()).add(position);
    this.#cancelledAt.set(run, positions);
    const sent = this.#cancels.get(run) ?? 0;
    if (positions.size > sent)
      throw new Violation(this.name, `${run} was cancelled ${positions.size} times, after ${sent} requests`);
  }

  #judgeCrashed(root: string): void {
    // The id of a called run begins with that of its root.
    const counts = [...this.#crashes].map(([run, count]) => (run.split('.')[0] === root ? count : 0));
    const most = Math.max(0, ...counts);
    if (most < flowLimits.crashesMax)
      throw new Violation(this.name, `${root} has failed as Crashed after ${most} crashes at most`);
  }
}
