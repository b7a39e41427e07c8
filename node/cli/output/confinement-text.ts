import type { nodeJson } from '../../api/json/views.ts';
import { gapsAdvice, gapsText } from '../../core/model/confinement.ts';
import { namesText } from './program-text.ts';

export interface ConfinementReport {
  /** Which confinement is in force, with the nodes if they differ. */
  text: string;
  /** What users' code can still reach, one line for each mechanism that has gaps. */
  warnings: string[];
  advice: string;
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
    advice: gapsAdvice,
  };
}
