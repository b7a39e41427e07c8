import { isFork, isOpen } from '../../../agents/model/branch.ts';
import { hasRecoveryQuorum } from '../../../agents/registry/recovery.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { type Applied, accepted, refuse } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import { nameOf } from '../../../kernel/state/member-name.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import type { RemovalCommand } from '../../model/access/removal.ts';
import { isAtSamePlace, withdrawKnownTo } from './invitation-apply.ts';
import { requireNetworkKey } from './key-apply.ts';

const agentsNamedMax = 8;

/** Applies the removal of a node. Deterministic, like `apply`. */
export const removalAppliers = {
  memberRemove(state: ClusterState, command: RemovalCommand & { atMs: number }, index: number): Applied {
    const { node, removedBy, formers, atMs } = command;
    const { admissions } = state;
    const member = state.members.get(node);
    const name = member?.profile.name ?? admissions.grants.get(node)?.name ?? nameOf(state, node);
    if (admissions.removals.has(node)) return refuse(`${name} is removed already`);
    // A voter that nobody listens to would count against every majority.
    if (state.voters.has(node)) return refuse(`${name} is still a voter`);
    const error = whyNotRemove(state, command);
    if (error !== undefined) return { ok: false, error };
    const { agents, count } = agentsThatNeed(state, node);
    const withdrawn = withdrawKnownTo(state, node, formers !== undefined && member !== undefined, atMs);
    for (const former of formers ?? [])
      if (!state.isAlive(former) && !admissions.removals.has(former)) admissions.ousted.set(former, removedBy);
    admissions.remove(node, { name, removedBy, removedMs: Math.max(0, Math.floor(atMs)) });
    if (member !== undefined) {
      // The member stays listed as long as placements name it, like one that left.
      state.changeMembership(member, 'left', index);
      state.members.change(member, { drain: undefined });
    }
    requireNetworkKey(state, index, `${name} was removed`, true);
    if (state.voterNote?.node === node) state.voterNote = undefined;
    const loss =
      count === 0 ? '' : `, although it had state of ${count} ${count === 1 ? 'agent' : 'agents'} that others lack`;
    const ended = withdrawn.map((id) => `; its invitation ${id} is withdrawn`).join('');
    const more = { ...(count > 0 && { neededBy: agents }), ...(withdrawn.length > 0 && { withdrawn }) };
    const text = `${removedBy} removed ${name} for good${loss}${ended}`;
    return accepted('memberRemoved', text, { node, name, removedBy, ...more });
  },
};

/**
 * Why the removal of a node would lose acknowledged state; undefined when it would not, or the operator accepts that.
 * `isSilent`: the living members that do not answer, which only the leader knows.
 */
export function whyNotRemove(
  state: ClusterState,
  { node, force, formers = [] }: Omit<RemovalCommand, 'kind'>,
  isSilent?: (node: NodeId) => boolean,
): ConclaveError | undefined {
  if (force === true) return undefined;
  // A superseded id cannot come back with its replicas, so its removal loses nothing.
  for (const id of [node, ...formers.filter((former) => !state.admissions.isSuperseded(former))]) {
    const { agents, count } = agentsThatNeed(state, id, isSilent);
    if (count > 0) return errors.removalLosesState({ node: nameOf(state, id), agents, count });
  }
  return undefined;
}

/**
 * The listed ids that a node's host had before: those that the node has superseded, and members that are not alive and have
 * its name and an address of it. Members are listed in the order of their first join, and a later one is the host's present
 * id, even if that is dead.
 */
export function formerIdsOf(state: ClusterState, node: NodeId): NodeId[] {
  const { members, admissions } = state;
  const profile = members.get(node)?.profile;
  const ids = [...members.keys()];
  const place = ids.indexOf(node);
  const isFormer = (one: NodeId, at: number): boolean =>
    admissions.presentIdOf(one) === node || (profile !== undefined && at < place && isAtSamePlace(state, one, profile));
  return ids.filter((one, at) => one !== node && !state.isAlive(one) && !admissions.isOusted(one) && isFormer(one, at));
}

/** The agents whose state the other living members cannot recover: the first few, and their number. */
function agentsThatNeed(
  state: ClusterState,
  node: NodeId,
  isSilent: (node: NodeId) => boolean = () => false,
): { agents: string[]; count: number } {
  const stays = (other: NodeId): boolean => other !== node && state.isAlive(other) && !isSilent(other);
  // An epoch that is not active yet counts, too: its activation may follow this entry in the log.
  const needsReplica = (agent: AgentRecord): boolean =>
    [agent.active, agent.placement].some(
      (active) => active?.holders.includes(node) && !hasRecoveryQuorum({ ...agent, active }, stays),
    );
  const needsBranch = ({ branches = [] }: AgentRecord): boolean =>
    branches.some((one) => (isOpen(one) || isFork(one)) && one.keepers.includes(node) && !one.keepers.some(stays));
  const needy = [...state.agents.on([node]).filter(needsReplica), ...state.agents.autonomous().filter(needsBranch)];
  const agents = [...new Set(needy.map(({ id }) => id))].sort();
  return { agents: agents.slice(0, agentsNamedMax), count: agents.length };
}
