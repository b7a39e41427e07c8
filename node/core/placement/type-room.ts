import type { Decisions } from '../log/decisions.ts';
import { limits } from '../model/settings.ts';
import { unusedTypes } from '../state-machine/type-version.ts';

/**
 * The oldest unused types that have to be forgotten so that the cluster can have all `wanted` ones. Empty if there is room,
 * and if too few may go: the command that brings the types is then refused.
 */
export function typesToForget(
  log: Pick<Decisions, 'state' | 'proposedDrafts'>,
  wanted: readonly string[],
  mayGo: (type: string) => boolean = () => true,
): string[] {
  const surplus = new Set([...log.state.types.keys(), ...wanted]).size - limits.typesMax;
  if (surplus <= 0) return [];
  // The room that a proposed command makes is for the command behind it.
  const going = [...log.proposedDrafts()].flatMap((draft) => (draft.kind === 'typesForget' ? draft.types : []));
  const spared = new Set([...wanted, ...going]);
  const unused = unusedTypes(log.state).filter((type) => !spared.has(type) && mayGo(type));
  return unused.length < surplus ? [] : unused.slice(0, surplus);
}
