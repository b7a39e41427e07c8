/**
 * Whether the run has the option `--tiny`. A tiny run only shows that each benchmark still works: its values mean nothing.
 * The figures fix their sizes when they are loaded, so the option is read here and not by `run.ts`.
 */
export const isTiny = process.argv.includes('--tiny');

/** Chooses a count or a duration by the size of the run. */
export const sized = <T>(full: T, tiny: T): T => (isTiny ? tiny : full);
