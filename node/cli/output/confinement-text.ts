import type { nodeJson } from '../../http/json/views.ts';
import { namesText } from './program-text.ts';

export interface ConfinementReport {
  /** Which confinement is in force, with the nodes if they differ. */
  text: string;
  /** What users' code can still reach, one line for each mechanism that has gaps. */
  warnings: string[];
  advice: string;
}

/** What users' code can reach through each gap. */
const reachable = {
  files: "the node's files and keys",
  processes: 'the memory of other processes',
  sockets: 'the Docker socket',
  signals: 'the node by a signal',
};
const advice =
  'Use Linux 6.12 or newer with Landlock switched on, and leave CONCLAVE_UNSAFE_UNCONFINED off. Until then, deploy only code that you trust.';

function gapsText(mechanism: string, gaps: readonly string[]): string {
  const things = Object.entries(reachable).flatMap(([gap, thing]) => (gaps.includes(gap) ? thing : []));
  return `with the confinement "${mechanism}", agents and flows can reach ${things.join(', ')}`;
}

/** Sums up the confinement of the living members; undefined if none of them has told its own. */
export function confinementOf(nodes: readonly ReturnType<typeof nodeJson>[]): ConfinementReport | undefined {
  const told = nodes.filter(({ membership, confinement }) => membership === 'alive' && confinement);
  const groups = [...Map.groupBy(told, ({ confinement }) => confinement?.mechanism ?? '')].map(([mechanism, own]) => ({
    mechanism,
    names: namesText(own.map(({ name }) => name)),
    gaps: own.flatMap(({ confinement }) => confinement?.gaps ?? []),
  }));
  if (groups.length === 0) return undefined;
  return {
    text: groups.map(({ mechanism, names }) => (groups.length > 1 ? `${mechanism} on ${names}` : mechanism)).join('; '),
    warnings: groups.flatMap(({ mechanism, names, gaps }) =>
      gaps.length > 0 ? `on ${names}, ${gapsText(mechanism, gaps)}` : [],
    ),
    advice,
  };
}
