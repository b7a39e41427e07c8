/** What users' code may still reach on a node whose system cannot confine it fully. */
const reachable = {
  files: "the node's files and keys",
  processes: 'the memory of other processes',
  sockets: 'the Docker socket',
  signals: 'the node by a signal',
};

export type Gap = keyof typeof reachable;

export const allGaps = Object.keys(reachable) as Gap[];

/** Says what a confinement leaves open. */
export function gapsText(mechanism: string, gaps: readonly string[]): string {
  const things = allGaps.filter((gap) => gaps.includes(gap)).map((gap) => reachable[gap]);
  return `with the confinement "${mechanism}", agents and flows can reach ${things.join(', ')}`;
}

export const gapsAdvice =
  'Use Linux 6.12 or newer with Landlock switched on, and leave CONCLAVE_UNSAFE_UNCONFINED off. Until then, deploy only code that you trust.';
