import type { RunDetail } from '../../../node/features/flows/model/views.ts';
import { Violation } from '../../engine/checker.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { type Action, cancelledByUser, type HoldAction } from '../script.ts';
import { actionsIn, type Scripts } from '../scripts.ts';

const calledIn = (actions: readonly Action[]): Action[] =>
  actionsIn(actions).flatMap((action) => (action.kind === 'call' ? action.script.actions : []));

/** The holds among the actions, and in the runs that they call. */
function holdsIn(actions: readonly Action[]): HoldAction[] {
  if (actions.length === 0) return [];
  return [...actionsIn(actions).filter((action) => action.kind === 'hold'), ...holdsIn(calledIn(actions))];
}

/**
 * When a run has succeeded, or is cancelled without a kill or a reported failure, each reservation that it or a called run
 * has begun is released, under one key, and those of called runs before their caller's.
 */
export class ReleasedOnce implements FlowChecker {
  readonly name = 'anytime-released-once';
  readonly #scripts: Scripts;
  /** By step: the keys of its tries, and the numbers of the facts at which it first began and first finished. */
  readonly #steps = new Map<string, { keys: Set<string>; began: number; finished?: number }>();
  #count = 0;

  constructor(scripts: Scripts) {
    this.#scripts = scripts;
  }

  tried({ step, key }: FactOf<'tried'>): void {
    const tries = this.#steps.get(step) ?? { keys: new Set<string>(), began: ++this.#count };
    this.#steps.set(step, tries);
    tries.keys.add(key);
  }

  finished({ step }: FactOf<'finished'>): void {
    const tries = this.#steps.get(step);
    if (tries !== undefined) tries.finished ??= ++this.#count;
  }

  ended({ detail }: FactOf<'ended'>): void {
    if (detail.status !== 'succeeded' && detail.error?.message !== cancelledByUser) return;
    for (const hold of holdsIn(this.#scripts.scripts.get(detail.id)?.actions ?? [])) this.#judge(hold, detail);
  }

  #judge({ id, reserve, body, release }: HoldAction, { id: run, status }: RunDetail): void {
    if (!this.#steps.has(reserve.id)) return;
    const released = this.#steps.get(release.id);
    if (released?.finished === undefined)
      throw new Violation(this.name, `${run} is ${status}, and ${id} is not released`);
    if (released.keys.size > 1) throw new Violation(this.name, `${id} is released under ${released.keys.size} keys`);
    for (const inner of holdsIn(calledIn(body))) {
      if (this.#steps.has(inner.reserve.id) && (this.#steps.get(inner.release.id)?.finished ?? 0) > released.began)
        throw new Violation(this.name, `${id} is released before ${inner.id} of a run that it has called`);
    }
  }
}
