import type { Decisions } from '../log/decisions.ts';
import { typesMaxOf } from '../state-machine/cluster-limits.ts';
import type { Draft } from '../state-machine/command.ts';
import { unusedTypes } from '../state-machine/type-version.ts';

type Log = Pick<Decisions, 'state' | 'proposedDrafts'>;

/** The code that a command brings for a type. A restore and a move add theirs without making it the present one. */
interface Brought {
  type: string;
  source: string | undefined;
  isDeployed: boolean;
}

/** The type that a command names, with its code; undefined for a command that can define no type. */
export function codeIn(draft: Draft): Brought | undefined {
  const command = draft.kind === 'homeIntent' ? draft.intent.order : draft;
  if (command.kind === 'agentsCreate' || command.kind === 'groupSet' || command.kind === 'deploy')
    return { type: command.agentType, source: command.source, isDeployed: true };
  if (command.kind !== 'agentsRestore' && command.kind !== 'moveArrive') return undefined;
  return { type: command.code.type, source: command.code.source, isDeployed: false };
}

/** The types that the cluster has once the proposed commands are applied, and the unused ones among them, oldest first. */
export function expectedTypes(log: Log): { types: Set<string>; unused: Set<string> } {
  const types = new Set(log.state.types.keys());
  const unused = new Set(unusedTypes(log.state));
  const forget = (type: string): void => {
    if (unused.delete(type)) types.delete(type);
  };
  for (const draft of log.proposedDrafts()) {
    if (draft.kind === 'typesForget') draft.types.forEach(forget);
    const code = codeIn(draft);
    if (code === undefined) continue;
    // At the limit, a deployment of this cluster replaces the oldest unused type, and other commands are refused.
    const replaces = code.isDeployed && draft.kind !== 'homeIntent' && !types.has(code.type);
    const [oldest] = unused;
    if (replaces && types.size >= typesMaxOf(log.state) && oldest !== undefined) forget(oldest);
    if (types.size < typesMaxOf(log.state)) types.add(code.type);
    unused.delete(code.type);
  }
  return { types, unused };
}

/**
 * The oldest unused types that have to be forgotten so that the cluster can have all `wanted` ones. Empty if there is room,
 * and if too few may go: the command that brings the types is then refused.
 */
export function typesToForget(
  log: Log,
  wanted: readonly string[],
  mayGo: (type: string) => boolean = () => true,
): string[] {
  const { types, unused } = expectedTypes(log);
  const surplus = new Set([...types, ...wanted]).size - typesMaxOf(log.state);
  if (surplus <= 0) return [];
  const spare = [...unused].filter((type) => !wanted.includes(type) && mayGo(type));
  return spare.length < surplus ? [] : spare.slice(0, surplus);
}
