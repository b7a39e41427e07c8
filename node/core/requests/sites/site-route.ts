import type { Operation, OperationOf, OperationType } from '../../interface/operation.ts';
import { type ConclaveError, errors } from '../../model/errors.ts';
import { agentCall, type CrossingOperation, crosses } from '../../sites/agent-calls.ts';
import type { ClusterState } from '../../state-machine/cluster-state.ts';
import { type AtSite, atSite } from '../../state-machine/sites/site-names.ts';

/** Operations that concern the nodes of the cluster in which the agent runs. */
const local: ReadonlySet<OperationType> = new Set(['migrate', 'setTopics', 'recoverAgent', 'fork', 'forkDelete']);

/** The site that has to carry out an operation on an agent; undefined if this cluster does. */
export const routeToSite = (state: ClusterState, operation: Operation): AtSite | undefined =>
  state.sites.size > 0 && crosses(operation) ? atSite(state, operation.agent) : undefined;

export const siteCallOf = (
  operation: CrossingOperation,
  { site, agent }: AtSite,
  attempt: number,
): OperationOf<'siteCall'> => ({
  type: 'siteCall',
  site: site.name,
  call: agentCall(operation, agent.id),
  ttlMs: operation.ttlMs,
  attempt,
  name: operation.agent,
});

/** The error for an operation that only the site's owner can ask for; undefined for every other. */
export function whyNotAtSite(state: ClusterState, operation: Operation): ConclaveError | undefined {
  const away = local.has(operation.type) && 'agent' in operation ? atSite(state, operation.agent) : undefined;
  return away && errors.agentAtSite({ agent: away.agent.id, site: away.site.name });
}
