import { agentSpecOf } from '../../../agents/model/agent-spec.ts';
import { runtimeOf } from '../../../agents/model/agent-type.ts';
import { agentToPlace, whyNoDeployment } from '../../../agents/placement/deployment.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Mover } from '../model/move.ts';
import type { Preview } from './call-scope.ts';

/**
 * Why no node of this cluster could take an agent now; undefined when one could. The reason names no node and no other
 * agent, since a site tells it to its home.
 */
export function whyUnplaceable(
  state: ClusterState,
  preview: Preview,
  { agent, code }: Mover,
  place: string,
): string | undefined {
  // Field by field: a mover from another cluster may have others, which no check has seen.
  const spec = agentSpecOf({ ...agent, agentType: code.type });
  const deployment = { ...spec, source: code.source, ...runtimeOf(code), count: 1 };
  if (whyNoDeployment(state, deployment) !== undefined) return `${place} has no strategy ${agent.strategy}`;
  const wanted = agentToPlace(state, { ...deployment, name: agent.name });
  if (preview(wanted).node !== undefined) return undefined;
  const needs = wanted.capabilities.length === 0 ? '' : `, which needs ${wanted.capabilities.join(', ')}`;
  return `no node of ${place} can take the agent${needs}`;
}
