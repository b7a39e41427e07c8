import type { OperationOf } from '../../kernel/interface/operation.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { MoveOrder } from '../controllers/migration-controller.ts';

interface MoveAsked {
  agent: AgentRecord;
  to: MoveOrder['to'];
  /** The agent is where the operator wants it. */
  isThere: boolean;
  /** Log index at which a move to that place began, if one is under way. */
  underWay: number | undefined;
}

/** Reads where an operator wants an agent: on a node, in a registrant, or in any registrant but its present one. */
export function moveAsked(
  state: ClusterState,
  { agent: id, target, container }: OperationOf<'migrate'>,
): MoveAsked | ConclaveError {
  const agent = state.agents.get(id);
  if (agent === undefined) return errors.agentUnknown({ agent: id });
  const { migration, remote } = agent;
  const placement = agent.gaveWay === undefined && agent.placement?.lost === undefined ? agent.placement : undefined;
  const move = (to: MoveOrder['to'], isThere: boolean, isUnderWay: boolean): MoveAsked => ({
    agent,
    to,
    isThere,
    underWay: isUnderWay ? migration?.since : undefined,
  });
  if (target !== undefined) {
    if (!state.members.has(target)) return errors.nodeUnknown({ node: target });
    return move(target, placement?.host === target, migration?.target === target);
  }
  if (remote === undefined)
    return errors.containerNotEligible({ agent: id, reason: 'it is not remote, so name a node' });
  if (container === undefined) {
    const leaves = migration !== undefined && migration.registrant !== agent.active?.registrant;
    return move({ not: placement?.registrant ?? '' }, false, leaves);
  }
  const ids = state.registrants.named(container).map(({ id }) => id);
  const [only] = ids;
  if (ids.length > 1) return errors.registrantAmbiguous({ registrant: container, ids });
  if (only === undefined) return errors.registrantUnknown({ registrant: container });
  return move({ only }, placement?.registrant === only, migration?.registrant === only);
}
