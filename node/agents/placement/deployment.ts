import { mixOf } from '../../../strategies/mix.ts';
import { strategies } from '../../../strategies/registry.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { ConclaveError } from '../../kernel/model/errors.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import type { Deployment } from '../model/agent-spec.ts';
import { hasCode, neededCapabilities, type TypeRuntime } from '../model/agent-type.ts';
import { agentErrors } from '../model/errors.ts';
import { remoteNeeds } from '../model/placement-target.ts';
import { typesMaxOf } from '../registry/cluster-limits.ts';
import { spareTypes, type TypeDemand } from '../registry/type-version.ts';
import type { AgentToPlace } from './placement.ts';

/** What the agents of a deployment need of their node, before any of them exists. */
export function agentToPlace(
  state: ClusterState,
  deploy: Deployment,
): AgentToPlace & Pick<AgentRecord, 'type' | 'priority'> {
  const { agentType: type, name = type, strategy, capabilities, constraints, holders, priority } = deploy;
  const runtime = runtimeFor(state, deploy);
  const needed = neededCapabilities(capabilities, runtime);
  const needs = runtime.remote ? remoteNeeds(deploy) : { capabilities: needed, constraints };
  return { id: name, type, strategy, ...needs, holdersWanted: holders, priority };
}

const runtimeFor = ({ types }: ClusterState, deploy: Deployment): TypeRuntime =>
  hasCode(deploy) ? deploy : (types.get(deploy.agentType) ?? {});

/** Why the deployment is not possible on any node; undefined when it may be possible. */
export function whyNoDeployment(state: ClusterState, deploy: Deployment): ConclaveError | undefined {
  const { agentType: type, name, count, strategy } = deploy;
  if (mixOf(strategy, strategies) === undefined)
    return agentErrors.strategyUnknown({ strategy, known: [...strategies.keys()] });
  if (!hasCode(deploy) && !state.types.has(type)) return agentErrors.typeUnknown({ type });
  if (count === 1 && name !== undefined && state.isNameTaken(name)) return agentErrors.agentExists({ agent: name });
  const preferred = runtimeFor(state, deploy).remote && deploy.preferredContainer;
  // A name that several targets have prefers all of them.
  if (preferred !== undefined && state.placementTargets.named(preferred).length === 0)
    return state.placementTargets.find(preferred) as ConclaveError;
  return undefined;
}

type Log = Pick<ReplicatedLog, 'state' | 'proposedDrafts'>;

/** A type that a command defines, and its source. */
interface TypeSource {
  type: string;
  source: string | undefined;
}

/** The type that a command names, with its code; undefined for a command that can define no type. */
export function codeIn(draft: Draft): TypeSource | undefined {
  const command = draft.kind === 'homeIntent' ? draft.intent.order : draft;
  if (command.kind === 'agentsCreate' || command.kind === 'groupSet' || command.kind === 'deploy')
    return { type: command.agentType, source: command.source };
  if (command.kind !== 'agentsRestore' && command.kind !== 'moveArrive') return undefined;
  return { type: command.code.type, source: command.code.source };
}

/** Whether the `wanted` types may exceed the limit, if all proposed commands bring their types and none replaces one. */
export function mayExceedTypeLimit(log: Log, wanted: readonly string[]): boolean {
  const proposed = [...log.proposedDrafts()].flatMap((draft) => codeIn(draft)?.type ?? []);
  return (
    new Set([...log.state.types.keys(), ...proposed, ...wanted]).size > typesMaxOf(log.state, ...proposed, ...wanted)
  );
}

/**
 * Whether to propose the eviction of unused types. The victims are chosen when it is applied, since the proposals
 * before it may be refused or be duplicates.
 */
export function needsTypeEviction(log: Log, room: TypeDemand): boolean {
  const { state } = log;
  if (!mayExceedTypeLimit(log, room.wanted) || spareTypes(state, room).length === 0) return false;
  // A proposed deployment may replace a wanted type that is unused, or whose use another proposal ends before it.
  if ([...log.proposedDrafts()].length > 1) return true;
  const unused = spareTypes(state, { wanted: [] });
  return room.wanted.some((type) => !state.types.has(type) || unused.includes(type));
}
