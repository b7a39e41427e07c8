import type { FaultKind } from '../../sim/faults/catalog.ts';
import type { Variant } from '../../sim/faults/fault.ts';
import type { Plan } from '../../sim/faults/plan.ts';

/** The part of the program that a mutant changes; each has a file in the catalogue. */
export type Area =
  | 'consensus'
  | 'membership'
  | 'placement'
  | 'replication'
  | 'messaging'
  | 'reconciliation'
  | 'autonomy'
  | 'sites'
  | 'flows'
  | 'store'
  | 'backup';

/** A change of one place in a file. */
export interface Edit {
  /** Exact text; it must occur in the file exactly once. */
  from: string;
  to: string;
}

/**
 * A copy of the program with one change. The simulator must find a defect by a violated guarantee, not by a crash, and
 * must accept a harmless change.
 */
export interface Mutant {
  /** In kebab-case. */
  name: string;
  area: Area;
  /** What is wrong, and which real system or class of bugs has it; for a harmless change, why it is right. */
  what: string;
  /** The changed file, relative to the root of the tree. */
  file: string;
  edits: readonly Edit[];
  /** The checker that is meant to find the defect. Another one may be quicker. */
  checker?: string;
  harmless?: true;
  /** Tested with the swarm of consensus alone, which sees far more entries and elections than the whole program. */
  alone?: true;
  /**
   * Whether a plan has the workloads and faults that lead to the defect. The swarm skips the seeds of all other plans.
   * A predicate that is too narrow can make the swarm miss the defect, but never makes it report one.
   */
  needs?(plan: Plan): boolean;
  /** The seed that showed the defect when the swarm last ran. The swarm begins with seed 1, and skipped seeds count. */
  foundAfter?: number;
}

/** The strikes of a plan that have this kind or variant. */
export const strikesOf = ({ strikes }: Plan, name: FaultKind | Variant): Plan['strikes'] =>
  strikes.filter(({ kind, variant }) => kind === name || variant === name);

/** Whether a plan has a strike of one of these kinds or variants. */
export const hasStrike = (plan: Plan, ...names: (FaultKind | Variant)[]): boolean =>
  names.some((name) => strikesOf(plan, name).length > 0);

const shownMax = 80;

/**
 * The text of a file with all edits. Throws if a `from` does not occur exactly once: the code has changed, and the
 * mutant is outdated.
 */
export function applyMutant(text: string, edits: readonly Edit[]): string {
  let changed = text;
  for (const { from, to } of edits) {
    const count = from === '' ? 0 : text.split(from).length - 1;
    if (count !== 1 || !changed.includes(from)) throw new Error(drifted(from, count));
    // A function, because a string would give `$&` a meaning.
    changed = changed.replace(from, () => to);
  }
  return changed;
}

function drifted(from: string, count: number): string {
  const shown = from.length > shownMax ? `${from.slice(0, shownMax)}…` : from;
  const problem = count === 1 ? 'overlaps an edit before it' : `occurs ${count} times, it must occur once`;
  return `The text "${shown}" ${problem}. Nothing was changed. Bring the mutant in line with the code.`;
}
