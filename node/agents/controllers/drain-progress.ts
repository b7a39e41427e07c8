import { majorityOf } from '../../../consensus/quorum.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { DrainView } from '../../kernel/model/node-status.ts';
import type { AgentRecord, ClusterState, Placement } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { LaggingReplica } from '../model/inspection.ts';
import type { Unplaced } from '../model/plan.ts';
import { waitsForTaskText, whyNoOther } from '../placement/explanation.ts';
import { drainingKept } from '../placement/placement.ts';
import { type BranchesAt, type OnlyCopies, onlyCopies } from './only-copies.ts';

/** Agents of which a drain view says why they are still on the node. */
const explainedMax = 16;
const namesMax = 8;

/** The leader and the voters, which are not in the replicated state. */
interface Roles {
  leader: NodeId;
  voters: readonly NodeId[];
}

/** Returns where an agent could go now, and why the other nodes cannot take it. */
export type Preview = (agent: AgentRecord) => Decision;

/** Returns the task that has to end before an agent can be switched over; undefined when it waits for none. */
export type TaskBefore = (agent: AgentRecord) => string | undefined;

/** Returns the replicas that lack some of an active agent's state, by the last report of its host. */
export type Lacking = (agent: AgentRecord) => readonly LaggingReplica[];

/**
 * Returns the nodes to which an agent cannot move: they have no capacity for its state, or no connection to its host.
 */
export type BarredFor = (agent: AgentRecord) => ReadonlySet<NodeId>;

/** What nodes have reported, and the log does not contain. */
interface Heard {
  taskBefore: TaskBefore;
  branchesAt: BranchesAt;
  lacking: Lacking;
  barredFor: BarredFor;
  /** See `ReplicaReconfiguration.staysThroughStop`. */
  staysThroughStop(agent: AgentRecord, node: NodeId): boolean;
  /** Whether a living member has long not answered the leader. */
  isSilent(node: NodeId): boolean;
}

const nothingHeard: Heard = {
  taskBefore: () => undefined,
  branchesAt: () => [],
  lacking: () => [],
  barredFor: () => new Set(),
  staysThroughStop: () => false,
  isSilent: () => false,
};

interface DrainFacts extends Omit<Heard, 'branchesAt'> {
  preview: Preview;
  roles: Roles;
  /** Whether a node counts towards a majority without the drained ones, and could take a vote or a state. */
  stays(node: NodeId): boolean;
}

/** The facts that decide whether the voters, and the replicas of a state, keep a majority. */
type Majorities = Pick<DrainFacts, 'roles' | 'stays'>;

interface Left {
  agents: AgentRecord[];
  /** Agents that were placed on another host, and are not active there yet. */
  moving: AgentRecord[];
  states: AgentRecord[];
  /** Agents whose state no further node could take, and whose other replicas are no majority. */
  needed: AgentRecord[];
  /** Agents that run nowhere for now: other nodes get their acknowledged state only once they run again. */
  failing: AgentRecord[];
  /** Restored agents that have had no host yet: only a host copies a state to other nodes. */
  unplaced: AgentRecord[];
  /** Agents whose other replicas will be a majority with the whole state, and are none yet. */
  coming: AgentRecord[];
  keptStates: number;
}

/** Progress of the drains of these nodes, by the replicated state and the reports of nodes. */
export function drainsProgress(
  state: ClusterState,
  preview: Preview,
  roles: Roles,
  nodes: readonly NodeId[],
  { branchesAt, ...heard }: Heard = nothingHeard,
): Map<NodeId, DrainView> {
  const left = new Map(nodes.map((node) => [node, nothingLeft()]));
  const stays = (node: NodeId): boolean => isStaying(state, node, heard.isSilent);
  const seen = { preview, roles, stays, ...heard };
  for (const agent of state.agents.on(nodes)) sortOut(state, seen, agent, left);
  const copies = onlyCopies(state, nodes, branchesAt);
  return new Map(
    nodes.map((node) => [node, viewOf(state, seen, node, left.get(node) as Left, copies.get(node) as OnlyCopies)]),
  );
}

/**
 * What a drain of the node would wait for until an operator acts, in the words of `DrainView.waitsFor`. `unplaced`: the
 * agents for which the plan of the drain has found no other node.
 */
export function drainObstacles(
  state: ClusterState,
  roles: Roles,
  node: NodeId,
  unplaced: readonly Unplaced[],
  isSilent: Heard['isSilent'],
): string[] {
  const seen = { roles, stays: (other: NodeId) => other !== node && isStaying(state, other, isSilent) };
  // An even number of voters or replicas drops the draining node, which makes the majority smaller.
  const cannotShrink = (nodes: readonly NodeId[]): boolean =>
    nodes.length % 2 === 1 || staying(seen, nodes) < majorityOf(nodes.length - 1);
  const agents = state.agents.on([node]);
  const needed = agents.filter(
    ({ placement }) =>
      placement?.holders.includes(node) && lacksNodes(state, seen, placement) && cannotShrink(placement.holders),
  );
  const failing = agents.filter(
    (agent) =>
      isHeldUp(agent) &&
      agent.placement?.host !== node &&
      agent.active?.holders.includes(node) &&
      staying(seen, agent.active.holders) < majorityOf(agent.active.holders.length),
  );
  const staysHere = unplaced.filter(({ from }) => from === node);
  const vote = voteOf(state, seen, node);
  return [
    ...staysHere
      .slice(0, 1)
      .map(
        ({ reason }) =>
          `${staysHere.length === 1 ? 'agent' : 'agents'} ${namesOf(staysHere.map(({ agent }) => ({ id: agent })))}: ${reason}`,
      ),
    ...blockedStatesTexts({ needed, failing }),
    ...(vote?.lacksNodes && cannotShrink(roles.voters) ? [vote.text] : []),
  ];
}

const isStaying = (state: ClusterState, node: NodeId, isSilent: Heard['isSilent']): boolean =>
  state.isAlive(node) && !state.isDraining(node) && !isSilent(node);

const nothingLeft = (): Left => ({
  agents: [],
  moving: [],
  states: [],
  needed: [],
  failing: [],
  unplaced: [],
  coming: [],
  keptStates: 0,
});

function sortOut(state: ClusterState, seen: DrainFacts, agent: AgentRecord, left: Map<NodeId, Left>): void {
  const { placement, active } = agent;
  if (placement === undefined) return sortOutUnplaced(seen, agent, left);
  const isNowhere = agent.gaveWay !== undefined;
  if (!isNowhere) left.get(placement.host)?.agents.push(agent);
  const isMoving = active !== undefined && active.host !== placement.host && !isHeldUp(agent);
  if (isMoving) left.get(active.host)?.moving.push(agent);
  for (const node of new Set([...placement.holders, ...(active?.holders ?? [])])) {
    const there = left.get(node);
    const isHost = placement.host === node && !isNowhere;
    if (there === undefined || isHost || (isMoving && active.host === node)) continue;
    if (!isKeptWithout(state, seen, agent, placement, node)) {
      if (active !== undefined && isHeldUp(agent)) there.failing.push(agent);
      else (lacksNodes(state, seen, placement) ? there.needed : there.states).push(agent);
    } else if (placement.holders.includes(node) && !isOnOthers(seen, placement, seen.lacking(agent))) {
      there.coming.push(agent);
    } else if (active !== undefined) there.keptStates += 1;
  }
}

/** A restored agent has replicas before it has a host. */
function sortOutUnplaced(seen: DrainFacts, agent: AgentRecord, left: Map<NodeId, Left>): void {
  const { host, holders = [] } = agent.active ?? {};
  const isSafe = staying(seen, holders) >= majorityOf(holders.length);
  for (const node of holders) {
    const there = left.get(node);
    if (there === undefined) continue;
    // The state machine takes the first replica for the host, and would refuse to mark its drain as done.
    if (!isSafe || node === host) there.unplaced.push(agent);
    else there.keptStates += 1;
  }
}

/** Whether the agent runs nowhere for an unknown time: it is in a crash loop, or was preempted. */
const isHeldUp = ({ crashLoop, gaveWay }: AgentRecord): boolean => crashLoop !== undefined || gaveWay !== undefined;

/** Whether the agent's state on this node does not hold up the drain: no other node needs it, or none could take it. */
function isKeptWithout(
  state: ClusterState,
  seen: DrainFacts,
  agent: AgentRecord,
  placement: Placement,
  node: NodeId,
): boolean {
  const { active, gaveWay } = agent;
  if (seen.staysThroughStop(agent, node)) return true;
  // A preempted agent runs nowhere, so its replicas get nothing new.
  if (gaveWay === undefined && placement.holders.includes(node) && !isKept(state, seen, agent, placement)) return false;
  // An epoch that never became active has acknowledged nothing: the replicas of the last active epoch have the
  // acknowledged state.
  if (active === undefined || active.epoch === placement.epoch || !active.holders.includes(node)) return true;
  // The replicas of the last active epoch stay until the agent runs. When that time is unknown, a majority of them is
  // enough.
  return isHeldUp(agent) && staying(seen, active.holders) >= majorityOf(active.holders.length);
}

const staying = ({ stays }: Majorities, nodes: readonly NodeId[]): number => nodes.filter(stays).length;

const lacksNodes = (state: ClusterState, seen: Majorities, { holders }: Placement): boolean =>
  staying(seen, holders) < majorityOf(holders.length) && !hasOpenNode(state, seen, (node) => !holders.includes(node));

/** Whether a draining replica stays: no node can replace it, and the others are a majority without it. */
function isKept(state: ClusterState, seen: DrainFacts, agent: AgentRecord, { holders }: Placement): boolean {
  const rest = staying(seen, holders);
  const draining = holders.filter((node) => state.isDraining(node)).length;
  if (hasOpenNode(state, seen, (node) => !holders.includes(node)) && rest < agent.holdersWanted) return false;
  // A silent replica stays, so it counts for the choice of replicas.
  const others = holders.filter((node) => state.isAlive(node) && !state.isDraining(node)).length;
  return rest >= majorityOf(holders.length) && drainingKept(others, draining, agent.holdersWanted) >= draining;
}

/** Whether the replicas that stay and have the whole state are a majority. A new replica may still be receiving it. */
function isOnOthers(seen: DrainFacts, { holders }: Placement, lacking: readonly LaggingReplica[]): boolean {
  const having = holders.filter((node) => !lacking.some((one) => one.node === node));
  return lacking.length === 0 || staying(seen, having) >= majorityOf(holders.length);
}

/** Whether a member that stays meets a condition. */
const hasOpenNode = (state: ClusterState, { stays }: Majorities, suits: (node: NodeId) => boolean): boolean =>
  state.alive().some(({ node }) => suits(node) && stays(node));

function viewOf(
  state: ClusterState,
  seen: DrainFacts,
  node: NodeId,
  { agents, moving, states, needed, failing, unplaced, coming, keptStates }: Left,
  copies: OnlyCopies,
): DrainView {
  const drain = state.members.get(node)?.drain;
  const waitsFor: string[] = [];
  const kept: string[] = [];
  for (const agent of agents.slice(0, explainedMax)) {
    waitsFor.push(`agent ${agent.id}: ${whyStill(state, seen, agent)}`);
  }
  if (agents.length > explainedMax) waitsFor.push(`${agents.length - explainedMax} more agents`);
  if (moving.length > 0) waitsFor.push(`agents that are moving away: ${namesOf(moving)}`);
  if (states.length > 0) waitsFor.push(`the state of ${namesOf(states)}: other nodes have to copy it first`);
  waitsFor.push(...blockedStatesTexts({ needed, failing }));
  if (unplaced.length > 0) {
    const why = 'they are restored and have no node yet; other nodes can copy it only when they run';
    waitsFor.push(`the state of ${namesOf(unplaced)}: ${why}`);
  }
  if (coming.length > 0) waitsFor.push(comingText(state, seen, coming));
  if (keptStates > 0) {
    const whose = keptStates === 1 ? 'one agent' : `${keptStates} agents`;
    kept.push(`the state of ${whose}, whose other holders are a majority`);
  }
  waitsFor.push(...copies.waitsFor);
  kept.push(...copies.kept);
  if (seen.roles.leader === node) waitsFor.push('its leadership: another voter has to take over');
  const vote = voteOf(state, seen, node);
  if (vote !== undefined) (vote.isKept ? kept : waitsFor).push(vote.text);
  return {
    stopping: drain?.stopping === true,
    deadlineMs: drain?.deadlineMs,
    overdue: drain?.overdue !== undefined,
    // Since the drain was decided to be done, a branch may have been found, or another replica lost and replaced.
    done: drain?.done === true && copies.waitsFor.length === 0 && coming.length === 0,
    agents: agents.length + moving.length,
    states: states.length + needed.length + failing.length + unplaced.length + coming.length,
    waitsFor,
    kept,
  };
}

/** The states that cannot leave a node until an operator acts. */
function blockedStatesTexts({ needed, failing }: Pick<Left, 'needed' | 'failing'>): string[] {
  const texts: string[] = [];
  if (needed.length > 0) {
    const why = 'no other node can take it, and its other holders are no majority. Add a node';
    texts.push(`the state of ${namesOf(needed)}: ${why}`);
  }
  if (failing.length > 0) {
    const why = 'they keep failing; other nodes can copy it only when they run, and are no majority without this node';
    texts.push(`the state of ${namesOf(failing)}: ${why}`);
  }
  return texts;
}

function comingText(state: ClusterState, { lacking }: DrainFacts, agents: readonly AgentRecord[]): string {
  const holders = agents.flatMap(lacking).filter(({ node }) => !state.isDraining(node));
  const names = holders.map(({ node, isFull }) => `${nameOf(state, node)}${isFull ? ' (no room for it)' : ''}`);
  return `the state of ${namesOf(agents)}: not all of it is known to be on ${[...new Set(names)].join(', ')}`;
}

function whyStill(state: ClusterState, { preview, taskBefore, barredFor }: DrainFacts, agent: AgentRecord): string {
  const isActive = agent.active?.epoch === agent.placement?.epoch;
  const hasLostContainer = agent.placement?.lost !== undefined && agent.remote !== undefined;
  if (!isActive && !isHeldUp(agent) && !hasLostContainer) return 'it is being placed right now';
  const target = agent.migration?.target;
  const task = taskBefore(agent);
  if (target !== undefined && task !== undefined) return waitsForTaskText(task);
  if (target !== undefined) return `${nameOf(state, target)} is being prepared for it`;
  const decision = preview(agent);
  if (decision.node === undefined) return whyNoOther(decision, agent.placement?.host);
  const barred = barredFor(agent);
  if (decision.ranked.some(({ node }) => !barred.has(node))) return 'it moves next';
  return 'no other node has room for its state and a connection to this one. Add a node';
}

/**
 * What happens to the vote of a draining node. Another node takes the vote if one can. Otherwise the node keeps it,
 * where the other voters are a majority without it.
 */
function voteOf(
  state: ClusterState,
  seen: Majorities,
  node: NodeId,
): { isKept: boolean; lacksNodes?: true; text: string } | undefined {
  const { voters } = seen.roles;
  if (!voters.includes(node)) return undefined;
  const isSuccessor = (other: NodeId): boolean => !voters.includes(other) && state.admissions.mayVote(other);
  if (hasOpenNode(state, seen, isSuccessor))
    return { isKept: false, text: 'its vote: another node has to become a voter' };
  const rest = staying(seen, voters);
  const needed = majorityOf(voters.length);
  if (rest < needed)
    return {
      isKept: false,
      lacksNodes: true,
      text: `its vote: only ${rest} other voters remain, and ${needed} are needed. Add a node`,
    };
  if (voters.length % 2 === 0) return { isKept: false, text: 'its vote: the others no longer need it' };
  return {
    isKept: true,
    text: `its vote, because no other node can take it; ${rest} others are a majority without it`,
  };
}

function namesOf(agents: readonly Pick<AgentRecord, 'id'>[]): string {
  const names = agents.slice(0, namesMax).map(({ id }) => id);
  if (agents.length > names.length) names.push(`${agents.length - names.length} more`);
  return names.join(', ');
}
