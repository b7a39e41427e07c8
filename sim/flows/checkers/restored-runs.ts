import { isStep, type Run } from '../../../node/features/flows/journal/run.ts';
import type { RunDetail } from '../../../node/features/flows/model/views.ts';
import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';

/**
 * In a new cluster, no step runs again that the backup has as completed, and a replay gets the backup's value. Every run
 * that was unfinished in the backup ends, and no run is missing.
 */
export class RestoredRuns implements FlowChecker {
  readonly name = 'eventually-resumed';
  /** The runs of the backup that have not been seen to end. */
  readonly unfinished: Set<Run>;
  /** By the name of the step, which is the id of its action. */
  readonly #completed = new Map<string, unknown>();

  constructor(runs: readonly Run[]) {
    this.unfinished = new Set(runs.filter(({ end }) => end === undefined));
    for (const operation of runs.flatMap(({ operations }) => [...operations.values()])) {
      const { name, closed } = operation;
      // A retry may repeat a step that has failed.
      if (isStep(operation) && closed !== undefined && closed.error === undefined)
        this.#completed.set(name, closed.value);
    }
  }

  tried({ at, step }: FactOf<'tried'>): void {
    if (this.#completed.has(step))
      throw new Violation(this.name, `${step} is completed in the backup, and ${at.node} does it again`);
  }

  saw({ at, action, value }: FactOf<'saw'>): void {
    const kept = this.#completed.get(action) ?? value;
    if (kept !== value)
      throw new Violation(this.name, `${action} has ${kept} in the backup, and gives ${value} on ${at.node}`);
  }

  /** The journals of the new cluster have room for all runs. */
  forgotten({ agent, run }: FactOf<'forgotten'>): void {
    throw new Violation(this.name, `${run} is in the backup, and the restored ${agent} does not have it`);
  }

  /** Takes the answer of the new cluster to a query for an unfinished run. */
  found(run: Run, detail: Pick<RunDetail, 'endedMs'> | null): void {
    if (detail === null) this.forgotten({ type: 'forgotten', agent: run.agent, run: run.id });
    else if (detail.endedMs !== undefined) this.unfinished.delete(run);
  }
}
