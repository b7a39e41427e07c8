import { isSameCode, isSameRuntime, runtimeName, runtimeOf } from '../../../agents/model/agent-type.ts';
import { firstVersion } from '../../../agents/model/mailbox.ts';
import type { RestoredCode } from '../../../agents/model/restored-agent.ts';
import type { TypeCode } from '../../../agents/model/rollout.ts';
import { isAway } from '../../../agents/registry/rollout-apply.ts';
import {
  codeOf,
  followsAfterArrival,
  hasRoom,
  type TypeWithCode,
  versionOf,
  versionWith,
} from '../../../agents/registry/type-version.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { typesMaxOf } from '../../../kernel/state/cluster-limits.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';

/**
 * The type with the code that restored agents ran. The present version of a known type stays. The code keeps its number
 * if that is free, because `migrate` and `rollback` are told the numbers. Changes nothing.
 */
export function typeWithCode(state: ClusterState, restored: RestoredCode, index: number): TypeWithCode | ConclaveError {
  const { type: name, version: wanted, isolation, follows } = restored;
  const code: TypeCode = { source: restored.source, ...runtimeOf(restored) };
  const known = state.types.get(name);
  const orderWith = (version: number) => follows && { follows: followsAfterArrival(known, version, follows) };
  if (known === undefined) {
    if (state.types.size >= typesMaxOf(state)) return refused('the cluster has reached its limit of agent types');
    const more = { ...(wanted !== firstVersion && { version: wanted }), ...(isolation !== undefined && { isolation }) };
    return { type: { ...code, type: name, defined: index, ...more, ...orderWith(wanted) }, version: wanted };
  }
  const isSame = (other: TypeCode): boolean => isSameCode(other, code) && isSameRuntime(other, code);
  const own = codeOf(known, wanted);
  const found = own !== undefined && isSame(own) ? wanted : versionWith(known, isSame);
  if (found !== undefined) return { type: known, version: found };
  // The limits of a container apply to all agents of its type.
  if (known.container !== undefined && isSameRuntime(known, code)) return { type: known, version: versionOf(known) };
  if (known.remote !== code.remote) return refused(`the type ${name} uses ${runtimeName(known)} in this cluster`);
  if (!hasRoom(known)) return errors.versionsTooMany({ type: name, max: limits.versionsOfTypeMax });
  const last = known.lastVersion ?? versionOf(known);
  // Entries without `follows` are those of an earlier release, which reused every number.
  const isTaken = own !== undefined || (follows !== undefined && wanted <= last && mayNameDroppedCode(state, name));
  const version = isTaken ? last + 1 : wanted;
  const others = [...(known.others ?? []), { version, ...code }];
  return { type: { ...known, lastVersion: Math.max(last, version), others, ...orderWith(version) }, version };
}

/** Whether an agent has not converted its state for certain, so that the state may name a version that the type has dropped. */
const mayNameDroppedCode = (state: ClusterState, type: string): boolean =>
  state.agents
    .ofType(type)
    .some((agent) => agent.active !== undefined && !agent.arrival && (isAway(state, agent) || !!agent.upgrade));

const refused = (reason: string): ConclaveError => errors.restoreRefused({ reason });
