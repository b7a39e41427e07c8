import type { Need } from '../../../strategies/need.ts';
import { reasonText } from '../../../strategies/reason.ts';
import { rejectedText, whyNone } from '../../../strategies/rejections.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { AgentView, ExplanationView } from '../../kernel/interface/views.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { isSuperseded } from '../model/agent-loss.ts';
import { needOf } from '../model/constraints.ts';
import type { MigrationView } from '../model/migration.ts';
import { windDown } from '../model/node-code.ts';
import { remoteNeedOf } from '../model/placement-target.ts';
import { isActive } from '../registry/availability.ts';
import { waitsForOthers } from '../registry/group-apply.ts';
import { targetName } from '../registry/remote-placement.ts';
import { brief, undecided } from './placement.ts';

const waitsForOthersText = 'it waits until there is room for all agents that are placed together with it';

/** Nodes of which a text says why they cannot take an agent. */
const nodesNamedMax = 8;

/**
 * Whether the log already says that an agent waits for a node. The reasons change with every node that joins, leaves or
 * does not answer, so views compute them on request. Another log entry is needed only when capacity is reserved for an
 * agent that cannot use it: the entry frees that capacity for others.
 */
export function isKnownToWait({ decision, seat, together }: AgentRecord): boolean {
  return decision !== undefined && decision.node === undefined && (seat === undefined || together === true);
}

/** Whether a user's agent has never had a node, and the leader has found none. */
export const lacksFirstNode = ({ modules }: ClusterState, agent: AgentRecord): boolean =>
  agent.placement === undefined &&
  agent.arrival === undefined &&
  modules.systemTypeOf(agent.id) === undefined &&
  (waitsForOthers(agent) || (agent.decision !== undefined && agent.seat === undefined));

/** Whether an agent waits, by the log, only because its host did not answer the leader. */
export function waitsForSilentHost(state: ClusterState, agent: AgentRecord): boolean {
  const { decision, placement } = agent;
  if (decision === undefined || !isActive(state, agent) || isSuperseded(agent)) return false;
  const host = decision.rejected.find(({ node }) => node === placement?.host);
  // For very many nodes a decision has only counts.
  if (host === undefined) return (decision.rejections?.silent ?? 0) > 0;
  return host.reason.includes(reasonText({ code: 'silent' }));
}

/**
 * Why no node can take an agent. For very many nodes a decision has only counts; `whole` then finds the node that needs
 * the least change.
 */
export function whyPending(
  { gaveWay }: Pick<AgentRecord, 'gaveWay'>,
  decision: Decision,
  whole: () => Decision,
): string {
  const first = gaveWay === undefined ? '' : `was preempted by ${gaveWay}, and `;
  const reason = `${first}no ${placeNoun(decision)} can take it: ${whyNone(decision, limits.refusersToldMax)}`;
  const [next] = decision.rejections === undefined ? [] : whole().rejected;
  return next === undefined ? reason : `${reason}; the nearest: ${next.name} ${rejectedText(next)}`;
}

/**
 * The field `hostReason` for an agent's next placement. A placement that leaves the agent where it is has a reason of
 * its own, such as a lost replica or a new version, and that is not why the agent is there.
 */
export function keptReason(
  state: ClusterState,
  agent: AgentRecord,
  next: { host: NodeId; registrant?: string | undefined },
): Pick<AgentRecord, 'hostReason'> {
  const { placement, decision, gaveWay, hostReason, reason } = agent;
  if (placement?.host !== next.host || placement.registrant !== next.registrant || gaveWay !== undefined) return {};
  if (decision?.node !== undefined) return { hostReason: hostReason ?? reason };
  // `agentPending` has replaced the reason and the decision.
  return { hostReason: state.stands(placement) ? stayedText(state, next.host) : returnedText(state, next.host) };
}

/** What an agent without a place lacks. */
const placeNoun = ({ containers }: Pick<Decision, 'containers'>): string => (containers ? 'container' : 'node');

/** What a user reads of an agent that waits for a node. */
export type Pending = Pick<AgentView, 'reason' | 'decision'>;

/**
 * Returns a function that says why an agent that waits for a node has none now, and undefined if the log is up to date.
 * Agents with the same needs share one decision. `hasStayed`: whether the wait of an agent on that host is over.
 */
export function pendingViews(
  state: ClusterState,
  hasStayed: (agent: AgentRecord, host: NodeId) => boolean,
  decide: (agent: AgentRecord, isWhole: boolean) => Decision,
): (agent: AgentRecord) => Pending | undefined {
  const known = new Map<Need, Map<string | undefined, Pending>>();
  return (agent) => {
    const { decision, placement, gaveWay } = agent;
    const isPlaced = placement !== undefined && gaveWay === undefined && state.stands(placement);
    if (waitsForOthers(agent)) return { reason: waitsForOthersText, decision };
    // Without a decision the agent is new, and the leader has not come to it yet.
    if (decision === undefined ? (agent.arrival ?? agent.seat) !== undefined : decision.node !== undefined)
      return undefined;
    if (isPlaced && !hasStayed(agent, placement.host)) return undefined;
    // The host was silent for a while and has kept the agent. No log entry says that the wait is over.
    if (isPlaced) return { reason: stayedText(state, placement.host), decision: undecided(agent) };
    const need = agent.remote === undefined ? needOf(agent) : remoteNeedOf(agent.type, agent.remote);
    const alike = known.get(need) ?? new Map<string | undefined, Pending>();
    const view = alike.get(gaveWay) ?? pendingView(state, agent, decide);
    known.set(need, alike.set(gaveWay, view));
    return view;
  };
}

function pendingView(
  state: ClusterState,
  agent: AgentRecord,
  decide: (agent: AgentRecord, isWhole: boolean) => Decision,
): Pending {
  const decision = brief(decide(agent, false));
  if (decision.node !== undefined) return { reason: isNextText(state, decision.node), decision };
  return { reason: whyPending(agent, decision, () => decide(agent, true)), decision };
}

/** Names the cause, since a follower says this also while only the link between the host and the leader is cut. */
const stayedText = (state: ClusterState, host: NodeId): string =>
  `it stayed on ${nameOf(state, host)} when that node did not answer the leader, since no other node could take it`;

const returnedText = (state: ClusterState, host: NodeId): string =>
  `it waited for ${nameOf(state, host)} to return, since no other node could take it`;

const isNextText = (state: ClusterState, node: NodeId): string =>
  `${nameOf(state, node)} can take it: it is placed there next`;

/** Why an agent in a container does not run, though its host does. */
export const engineDownText = (state: ClusterState, host: NodeId): string =>
  `the container engine of ${nameOf(state, host)} does not answer`;

/** What the leader knows of an agent beyond the log. */
type ObservedAgent = Pick<AgentView, 'status' | 'host' | 'hostName' | 'migration' | 'stuck' | 'waits' | 'crashLoop'> & {
  /** When undefined, the reason in the log applies. */
  reason?: string;
};

/**
 * Combines what the leader knows of an agent. `now`: where the agent would go if it had no node yet. `balance`: why the
 * agent is not moved to make the nodes evenly full, if it never would be at present.
 */
export function explanationOf(
  state: ClusterState,
  agent: AgentRecord,
  seen: ObservedAgent,
  now: Decision,
  balance?: string,
): ExplanationView {
  const { id, decision, sinceMs } = agent;
  const { status, host, hostName, migration, reason: present = agent.reason } = seen;
  const text = whyWaits(state, agent, { ...seen, reason: present }, now) ?? whyStays(state, agent, now, balance);
  const reason = whyOnHost(agent) ?? present;
  return { agent: id, status, host, hostName, sinceMs, reason, migration, text, decision, now };
}

/** Why an agent is on its host; undefined while it waits for a node. */
export const whyOnHost = ({ decision, gaveWay, hostReason, reason }: AgentRecord): string | undefined =>
  decision?.node === undefined || gaveWay !== undefined ? undefined : (hostReason ?? reason);

/** What has to happen before the agent answers, or answers elsewhere; undefined when it answers and is to stay. */
function whyWaits(
  state: ClusterState,
  agent: AgentRecord,
  { stuck, waits, crashLoop, migration, status, reason }: ObservedAgent,
  now: Decision,
): string | undefined {
  const { id, placement, active } = agent;
  if (stuck !== undefined) {
    const missing = stuck.missing.map(({ name }) => name).join(', ');
    return `most of its holders are missing (${missing}): it continues when they are back, or see "conclave recover-agent ${id}"`;
  }
  if (waits !== undefined) return waits.text;
  if (agent.arrival !== undefined) return agent.reason;
  if (status === 'paused') return reason;
  if (waitsForOthers(agent)) return waitsForOthersText;
  if (placement === undefined || !state.stands(placement)) {
    if (now.node === undefined)
      return `it waits for a ${placeNoun(now)}: ${whyNone(now, nodesNamedMax)}${lostHostText(state, agent)}`;
    return isNextText(state, now.node);
  }
  if (migration !== undefined) return whyMoves(state, migration);
  const host = nameOf(state, placement.host);
  if (crashLoop !== undefined) return `it keeps failing on ${host}: ${crashLoop.reason}`;
  if (active?.epoch !== placement.epoch) return `it is being recovered on ${host}`;
  if (status === 'recovering') return `it waits on ${host}: ${reason}`;
  if (!state.isDraining(placement.host)) return undefined;
  if (now.node === undefined) return `${host} is draining, but ${whyNoOther(now, placement.host)}`;
  return `${host} is draining: it moves to ${nameOf(state, now.node)} next`;
}

/** A node that is gone is no candidate, so no rejection names it. Yet it may be the only one that suits the agent. */
function lostHostText(state: ClusterState, { placement }: AgentRecord): string {
  const host = state.members.get(placement?.host ?? '');
  if (host === undefined || host.membership === 'alive') return '';
  return `; its last host, ${host.profile.name}, ${host.membership === 'dead' ? 'is dead' : 'has left'}`;
}

function whyMoves(state: ClusterState, { phase, target, containerName, reason, waitsForTask }: MigrationView): string {
  const name = containerName === undefined ? nameOf(state, target) : `container ${containerName}`;
  if (phase === 'switching') return `it is being moved to ${name} (${reason}): its tasks wait until it answers there`;
  const until = waitsForTask === undefined ? `${name} is being prepared for it` : waitsForTaskText(waitsForTask);
  return `it is being moved to ${name} (${reason}): ${until}`;
}

export const waitsForTaskText = (task: string): string =>
  task === windDown.task ? 'it waits for its model calls to end' : `it waits for task "${task}" to end`;

/** Why an agent that is to leave a node has to stay there. */
export function whyNoOther({ rejected, ...decision }: Decision, host: NodeId | undefined): string {
  const others = rejected.filter(({ node }) => node !== host);
  return `no other ${placeNoun(decision)} can take it: ${whyNone({ ...decision, rejected: others }, nodesNamedMax)}`;
}

const movedWhen =
  'a running agent moves only if its host dies, is drained or cannot be reached, if a rebalance gains more than ' +
  'the move costs, or if an operator moves it';

const remoteMovedWhen =
  'a remote agent leaves its container only if that becomes inactive or does not run it, if a rebalance gains more ' +
  'than the move costs, or if an operator moves it';

function whyStays(
  state: ClusterState,
  { id, placement }: AgentRecord,
  now: Decision,
  balance: string | undefined,
): string {
  const host = placement?.host ?? '';
  const name = nameOf(state, host);
  if (placement?.registrant !== undefined) {
    const container = targetName(state, placement.registrant);
    return `it stays in container ${container}, and ${name} keeps its state: ${remoteMovedWhen}: "conclave migrate ${id}"`;
  }
  if (now.node === host) return `${name} would be chosen now, too`;
  const refused = now.rejected.find(({ node }) => node === host);
  const others =
    now.node === undefined ? 'no node could take it now' : `${nameOf(state, now.node)} would be chosen now`;
  const here = refused === undefined ? scoresText(now, host, name) : `; ${name} ${rejectedText(refused)}`;
  const how = now.node === undefined ? '' : `: "conclave migrate ${id} ${nameOf(state, now.node)}"`;
  const left = balance === undefined ? '' : `; a rebalance leaves it there: ${balance}`;
  return `${others}${here}. It stays on ${name}: ${movedWhen}${how}${left}`;
}

function scoresText({ ranked: [best, ...others] }: Decision, host: NodeId, name: string): string {
  const own = others.find(({ node }) => node === host);
  if (best === undefined || own === undefined) return '';
  if (own.score > best.score) return ' (to spread the agents of its type)';
  return ` (score ${best.score.toFixed(2)}, ${name} has ${own.score.toFixed(2)})`;
}
