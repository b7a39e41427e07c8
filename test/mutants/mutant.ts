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
  harmless?: true;
  /** Tested with the swarm of consensus alone, which sees far more entries and elections than the whole program. */
  alone?: true;
  /** Number of seeds after which an ordinary swarm found the defect, when it was run last. */
  foundAfter?: number;
}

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
