import { limits } from '../../kernel/model/settings.ts';
import { type Applied, accepted, refuse, unreported } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import {
  type BranchCommand,
  type BranchEntry,
  branchOutcomes,
  type Clearance,
  type ClosureCommand,
  forksIn,
  isFork,
  isOpen,
} from '../model/branch.ts';
import { agentErrors } from '../model/errors.ts';
import { beyond, retires } from './group-apply.ts';

type BranchAppliers = {
  [K in BranchCommand['kind']]: (
    state: ClusterState,
    command: Extract<BranchCommand, { kind: K }>,
    index: number,
  ) => Applied;
};

const isSame = (entry: BranchEntry, id: string, number: number): boolean => entry.id === id && entry.number === number;

export const findBranch = (agent: AgentRecord | undefined, id: string, number: number): BranchEntry | undefined =>
  agent?.branches?.find((entry) => isSame(entry, id, number));

/** Keeps all open branches and all forks, and of the other branches the latest `limits.branchesEndedMax`. */
function bounded(
  { branchesBelow }: AgentRecord,
  branches: readonly BranchEntry[],
): Pick<AgentRecord, 'branches' | 'branchesBelow'> {
  const over = branches.filter((entry) => !isOpen(entry) && !isFork(entry));
  const dropped = new Set(over.slice(0, Math.max(0, over.length - limits.branchesEndedMax)));
  if (dropped.size === 0) return { branches };
  const below = Math.max(branchesBelow ?? 0, ...[...dropped].map(({ base }) => base.sequence));
  return { branches: branches.filter((entry) => !dropped.has(entry)), branchesBelow: below };
}

export const forksFirst = 'delete forks first';

/** Why a keeper's report of a branch is refused; undefined when the log accepts it. */
export function whyNotFound(
  state: ClusterState,
  { agent: id, created, keeper, branch }: Extract<BranchCommand, { kind: 'branchFound' }>,
): string | undefined {
  const agent = state.agents.get(id);
  if (agent?.created !== created) return `agent ${id} was deleted in the meantime`;
  const known = findBranch(agent, branch.id, branch.number);
  if (known?.end !== undefined) return 'that branch has ended';
  if (known !== undefined && known.keepers.includes(keeper) && known.sequence >= branch.sequence)
    return 'the branch is already recorded';
  const kept = (agent.branches ?? []).filter((entry) => isOpen(entry) || isFork(entry)).length;
  if (known !== undefined || kept < state.quotas.branchesMax) return undefined;
  return `${id} has ${kept} branches and forks: ${forksFirst}`;
}

/** Applies the commands about branches. Deterministic, like `apply`. */
export const branchAppliers: BranchAppliers = {
  branchFound(state, command) {
    const { agent: id, keeper, branch } = command;
    const agent = state.agents.get(id);
    const why = whyNotFound(state, command);
    if (agent === undefined || why !== undefined) return refuse(why ?? 'there is no such agent');
    const branches = agent.branches ?? [];
    const known = findBranch(agent, branch.id, branch.number);
    const keepers = [...new Set([...(known?.keepers ?? []), keeper])].slice(0, limits.membersMax);
    const newest = known === undefined || branch.sequence > known.sequence ? branch : known;
    const entry: BranchEntry = { ...newest, keepers };
    const others = branches.filter((other) => other !== known);
    state.changeAgent(agent, bounded(agent, [...others, entry]));
    const { number, base, sequence, tasks, sinceMs, untilMs } = entry;
    const text = `a branch of ${id} was found: ${tasks} tasks on the side without a majority`;
    return accepted(
      'branchFound',
      text,
      { agent: id, branch: branch.id, number, base, sequence, tasks, sinceMs, untilMs, keeper },
      [id],
    );
  },

  branchEnd(state, { agent: id, branch, number, outcome, reason, steps }, index) {
    const agent = state.agents.get(id);
    const entry = findBranch(agent, branch, number);
    if (agent === undefined || entry === undefined) return refuse(`there is no such branch of ${id}`);
    if (entry.end !== undefined) return refuse('that branch has ended');
    if (!branchOutcomes.includes(outcome)) return refuse(`no branch ends as ${String(outcome)}`);
    const end = { outcome, reason, steps, index };
    const branches = (agent.branches ?? []).map((other) => (other === entry ? { ...entry, end } : other));
    state.changeAgent(agent, bounded(agent, branches));
    const { tasks } = entry;
    const details = { agent: id, branch, number, outcome, reason, tasks, steps };
    return accepted('branchEnded', `branch ${branch} of ${id} ${outcome}: ${reason}`, details, [id]);
  },

  forkDelete(state, { agent: id, branch, number }, index) {
    const agent = state.agents.get(id);
    const entry = findBranch(agent, branch, number);
    if (agent === undefined) return { ok: false, error: agentErrors.agentUnknown({ agent: id }) };
    if (entry === undefined || !(isFork(entry) || isOpen(entry)))
      return { ok: false, error: agentErrors.forkUnknown({ agent: id, fork: branch }) };
    const end = { outcome: 'contained' as const, reason: 'deleted by an operator', steps: 0, index };
    const branches = (agent.branches ?? []).map((other) => (other === entry ? { ...entry, end } : other));
    state.changeAgent(agent, bounded(agent, branches));
    return accepted('forkDeleted', `branch ${branch} of ${id} deleted`, { agent: id, branch, number }, [id]);
  },
};

function single(state: ClusterState, id: string, created?: number): AgentRecord[] {
  const agent = state.agents.get(id);
  const isMeant = agent !== undefined && (created ?? agent.created) === agent.created;
  return isMeant && !state.federation.isPinned(agent) ? [agent] : [];
}

/** The agents that a user's command would delete in this state, at once or as the surplus of their group. */
export function deletedBy(state: ClusterState, draft: Draft): AgentRecord[] {
  switch (draft.kind) {
    case 'agentDelete':
      return single(state, draft.agent);
    case 'groupSet':
    case 'groupScale':
      return retires(state, draft.group) ? [] : beyond(state, draft.group, draft.replicas, draft.ifReplicas);
    case 'groupDelete':
      return beyond(state, draft.group, 0, draft.ifReplicas);
    case 'agentsRestore':
      return draft.replaces === undefined
        ? []
        : draft.agents.flatMap(({ name }) => single(state, name, draft.replaces));
    default: {
      const deletion = state.federation.deletionBy(draft);
      if (deletion === undefined) return [];
      if ('agent' in deletion) return single(state, deletion.agent);
      return beyond(state, deletion.group, deletion.replicas, deletion.ifReplicas);
    }
  }
}

/**
 * An agent that the command would delete without being covered by its `Clearance`: it was not checked, has been
 * reopened since, or has a branch that may have accepted work while the host was closed.
 */
export function unclearedBy(state: ClusterState, draft: Draft, { index, agents }: Clearance): AgentRecord | undefined {
  const reviewed = new Set(agents);
  const isCleared = ({ id, branches = [] }: AgentRecord): boolean =>
    reviewed.has(id) &&
    (state.closedAgents.get(id) ?? Number.POSITIVE_INFINITY) <= index &&
    forksIn(branches) === 0 &&
    branches.every(({ end }) => (end?.index ?? 0) <= index);
  return deletedBy(state, draft).find((agent) => !isCleared(agent));
}

/** The surplus agents in the groups of these agents: the leader is going to delete them. */
export function surplusAmong(state: ClusterState, ids: IteratorObject<string>): Set<string> {
  const groups = new Set(ids.flatMap((id) => [state.groups.get(state.agents.get(id)?.group?.name ?? '')]));
  const surplus = [...groups].flatMap((group) =>
    group ? state.agents.ofGroup(group.group).slice(group.replicas) : [],
  );
  return new Set(surplus.map(({ id }) => id));
}

const namesText = (ids: readonly string[]): string => (ids.length === 1 ? `${ids[0]}` : `${ids.length} agents`);

/** Applies the commands that close agents for their deletion, and open them again. Deterministic, like `apply`. */
export const closureAppliers = {
  agentsClose(state: ClusterState, command: ClosureCommand, index: number): Applied {
    const agents = command.agents.filter((id) => state.agents.has(id) && !state.closedAgents.has(id));
    if (agents.length === 0) return unreported;
    for (const id of agents) state.closedAgents.set(id, index);
    return accepted('deletionBegun', `${namesText(agents)} closed for deletion`, { agents }, agents);
  },

  agentsReopen(state: ClusterState, command: ClosureCommand): Applied {
    const agents = command.agents.filter((id) => state.closedAgents.delete(id));
    if (agents.length === 0) return unreported;
    return accepted('deletionCalledOff', `the deletion of ${namesText(agents)} is called off`, { agents }, agents);
  },
};
