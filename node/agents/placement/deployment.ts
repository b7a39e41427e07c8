import { mixOf } from '../../../strategies/mix.ts';
import { strategies } from '../../../strategies/registry.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Deployment } from '../model/agent-spec.ts';
import { remoteNeeds } from '../model/remote-spec.ts';
import { hasCode, neededCapabilities, type TypeRuntime } from '../model/type-capability.ts';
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
    return errors.strategyUnknown({ strategy, known: [...strategies.keys()] });
  if (!hasCode(deploy) && !state.types.has(type)) return errors.typeUnknown({ type });
  if (count === 1 && name !== undefined && state.isNameTaken(name)) return errors.agentExists({ agent: name });
  const preferred = runtimeFor(state, deploy).remote && deploy.preferredContainer;
  if (preferred !== undefined && state.registrants.named(preferred).length === 0)
    return errors.registrantUnknown({ registrant: preferred });
  return undefined;
}
