import type { Candidate } from '../../../strategies/candidate.ts';
import { leastLoaded } from '../../../strategies/least-loaded.ts';
import { Planner } from '../../../strategies/planner/planner.ts';
import { type Move, type MoveCost, planRebalance, type RebalanceRules } from '../../../strategies/planner/rebalance.ts';
import { Scales } from '../../../strategies/planner/scales.ts';
import { whyNone } from '../../../strategies/rejections.ts';
import type { Decision, Rejected } from '../../../strategies/strategy.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import { type PlacementTarget, type RemoteSpec, remoteNeedOf, type TargetLoad } from '../model/placement-target.ts';
import { targetCandidate } from '../registry/remote-placement.ts';
import type { Placed } from '../registry/reservations.ts';
import { type AgentToPlace, decide, instead } from './placement.ts';

type RemoteToPlace = AgentToPlace & { remote: RemoteSpec };

const isRemote = (agent: AgentToPlace): agent is RemoteToPlace => agent.remote !== undefined;

/** An operator's or the rebalancer's choice among the targets that can take an agent. */
export type TargetWish = { only: string } | { not: string };

interface Asked {
  /** The living nodes, without the agent's own reservations. */
  nodes(): readonly Candidate[];
  turn: number;
  wish?: TargetWish | undefined;
}

/** What the leader knows beyond the log. */
interface LeaderView {
  nowMs(): number;
  /** What the target's last report said. */
  loadOf(target: string): TargetLoad | undefined;
}

const avoidedMsMax = 600_000;

/** A target with a score up to this one gets further agents only if no other can take them. */
const unhealthyScoreMax = 50;

/**
 * RemotePlacer finds a target for a remote agent, with the agent's strategy, and then a host among the nodes
 * that reach this target. The decision names the host; its `containers` has the choice among the targets.
 *
 * A target is no member, and has no disk that the cluster trusts, so it only runs the code. The host has the epoch and
 * acknowledges tasks. Safety therefore depends on the seals of replicas, and not on the target's lease.
 */
export class RemotePlacer {
  readonly #state: ClusterState;
  readonly #leader: LeaderView;
  /** Agents in the targets that this leader has chosen for them, until the log has the decision. */
  readonly #expected = new Map<string, Placed>();
  /** How long an agent avoids a target in which it failed, by agent and target. */
  readonly #failures = new Backoff({ msMin: 30_000, msMax: avoidedMsMax, calmMs: 600_000 });
  /** The agents that may still avoid a target, so that no target is looked up for the others. */
  readonly #failedAgents = new Backoff({ msMin: avoidedMsMax, msMax: avoidedMsMax, calmMs: avoidedMsMax });

  constructor(state: ClusterState, leader: LeaderView) {
    this.#state = state;
    this.#leader = leader;
  }

  expect({ id, type, remote }: AgentRecord, host: NodeId, target: string): void {
    this.#expected.set(id, { id, type, remote, capabilities: [], placement: { host, registrant: target } });
  }

  arrived(agent: string): void {
    this.#expected.delete(agent);
  }

  /** Notes that the agent did not start in its target, or kept failing there. */
  failed({ id, placement }: AgentRecord): void {
    this.#failures.fail(`${this.#keyOf(id)} ${placement?.registrant}`, this.#leader.nowMs());
    this.#failedAgents.fail(this.#keyOf(id), this.#leader.nowMs());
  }

  /** The name and the creation index, so that the failures of a deleted agent do not count for a namesake. */
  #keyOf(agent: string): string {
    return `${agent} ${this.#state.agents.get(agent)?.created}`;
  }

  #avoidedMs(agent: string, target: string): number {
    return this.#failures.leftMs(`${this.#keyOf(agent)} ${target}`, this.#leader.nowMs());
  }

  isHealthy(target: string): boolean {
    return (this.#leader.loadOf(target)?.score ?? 100) > unhealthyScoreMax;
  }

  /** The targets in which the agent has failed lately. */
  avoidedBy({ id }: AgentRecord): ReadonlySet<string> {
    if (this.#failedAgents.isOver(this.#keyOf(id), this.#leader.nowMs())) return new Set();
    return new Set(
      this.#state.placementTargets
        .values()
        .flatMap((target) => (this.#avoidedMs(id, target.id) > 0 ? [target.id] : [])),
    );
  }

  /** Decides where an agent is to go now; undefined for an agent that is not remote. */
  decide(agent: AgentToPlace, { nodes, turn, wish }: Asked): Decision | undefined {
    if (!isRemote(agent)) return undefined;
    const hosts = decide({ ...agent, strategy: leastLoaded.name }, [...nodes()], turn);
    const containers = this.#pick(agent, this.#rate(agent, hosts, turn), wish);
    const target = this.#state.placementTargets.get(containers.node ?? '');
    const { strategy } = containers;
    if (target === undefined) return { strategy, node: undefined, ranked: [], rejected: [], containers };
    const ranked = hosts.ranked.filter(({ node }) => target.via.includes(node));
    const apart = hosts.ranked
      .filter(({ node }) => !target.via.includes(node))
      .map(({ node, name }) => ({ node, name, reason: `does not reach container ${target.name}` }));
    // The host has the state, so it stays, unless its own way to the target may be why the agent failed there.
    const keepsHost = this.#avoidedMs(agent.id, target.id) === 0;
    const host = ranked.find(({ node }) => (node === agent.placement?.host) === keepsHost) ?? ranked[0];
    return { strategy, node: host?.node, ranked, rejected: [...apart, ...hosts.rejected], containers };
  }

  /** Rates every target, or says why it cannot take the agent. */
  #rate(agent: RemoteToPlace, hosts: Decision, turn: number): Decision {
    const { placementTargets, reservations } = this.#state;
    const closed: Rejected[] = [];
    const open: PlacementTarget[] = [];
    for (const target of placementTargets.values()) {
      const reason = whyClosed(target, hosts);
      if (reason === undefined) open.push(target);
      else closed.push({ node: target.id, name: target.name, reason });
    }
    const without = this.#state.agents.named([agent.id], this.#expected.keys());
    const beside = [...this.#expected.values()].filter(({ id }) => id !== agent.id && this.#state.agents.has(id));
    const decision = reservations.supposing({ without, beside }, () => {
      const candidates = open.map((each) => ({
        ...targetCandidate(this.#state, each),
        cpu: (this.#leader.loadOf(each.id)?.load['cpu_usage_percent'] ?? 0) / 100,
      }));
      return decide(agent, candidates, turn, remoteNeedOf(agent.type, agent.remote));
    });
    // Hints name the settings of nodes, which a target does not have.
    const unfit = decision.rejected.map(({ node, name, reason }) => ({ node, name, reason }));
    return { ...decision, rejected: [...unfit, ...closed] };
  }

  /**
   * Picks among the targets that can take the agent: its present one, the preferred one, the best one. Unhealthy
   * ones keep their agents and otherwise come after all others. Those in which the agent failed lately come last, the
   * latest failure at the end.
   */
  #pick({ id, remote, placement }: RemoteToPlace, rated: Decision, wish: TargetWish | undefined): Decision {
    const isAllowed = (node: string): boolean => !wish || ('only' in wish ? node === wish.only : node !== wish.not);
    const allowed = rated.ranked.filter(({ node }) => isAllowed(node));
    const avoidedMs = Math.min(...allowed.map(({ node }) => this.#avoidedMs(id, node)));
    const tried = allowed.filter(({ node }) => this.#avoidedMs(id, node) === avoidedMs);
    const present = tried.find(({ node }) => node === placement?.registrant);
    if (present !== undefined) return instead(rated, present.node, 'the agent is there');
    const healthy = tried.filter(({ node }) => this.isHealthy(node));
    const sound = healthy.length > 0 ? healthy : tried;
    const preferred = sound.find(({ node, name }) => [node, name].includes(remote.preferredContainer ?? ''));
    if (preferred !== undefined) return instead(rated, preferred.node, 'it is the preferred container');
    const [best] = sound;
    if (best === undefined) return { ...rated, node: undefined };
    return wish
      ? { ...rated, node: best.node }
      : instead(rated, best.node, 'the better ones are unhealthy, or have failed to run the agent');
  }
}

/** Why a target takes no remote agent at all, given what the nodes can take. */
function whyClosed({ state, via }: PlacementTarget, hosts: Decision): string | undefined {
  if (state !== 'active') return `is ${state}`;
  if (hosts.ranked.some(({ node }) => via.includes(node))) return undefined;
  const rejected = hosts.rejected.filter(({ node }) => via.includes(node));
  if (rejected.length === 0) return 'is reached by no living node';
  return `is reached by no node that can host the agent (${whyNone({ ...hosts, rejected }, limits.refusersToldMax)})`;
}

const activeIn = ({ placementTargets }: ClusterState): PlacementTarget[] =>
  [...placementTargets.values()].filter(({ state }) => state === 'active');

/** The active targets by their reservations in the log. */
export const targetScales = (state: ClusterState, among: readonly PlacementTarget[] = activeIn(state)): Scales =>
  new Scales(among.map((each) => targetCandidate(state, each)));

const isPreferred = 'are in their preferred container';

/**
 * Plans the moves that even out remote agents over the active targets, by the rules that apply to nodes. An unhealthy
 * target is left out: it keeps its agents and gets no others.
 */
export function planTargetMoves(
  state: ClusterState,
  isHealthy: (target: string) => boolean,
  costs: () => (agent: string) => MoveCost,
  rules: RebalanceRules,
): Move[] {
  const healthy = activeIn(state).filter(({ id }) => isHealthy(id));
  if (healthy.length < 2 || targetScales(state, healthy).isWithin(rules.startAt)) return [];
  const planner = new Planner();
  const preferring = new Set<string>();
  for (const target of healthy) {
    planner.setNode(state.placementTargets.profileOf(target));
    for (const { id, type, remote, migration } of state.agents.named(state.reservations.onTarget(target.id).agentIds)) {
      // An agent that is being moved counts only in its next target.
      if (remote === undefined || (migration?.registrant ?? target.id) !== target.id) continue;
      planner.reserve(id, target.id, remoteNeedOf(type, remote));
      if ([target.id, target.name].includes(remote.preferredContainer ?? '')) preferring.add(id);
    }
  }
  const costOf = costs();
  const stays = { costS: 0, stays: { why: isPreferred, counted: isPreferred } };
  return planRebalance(planner, (agent) => (preferring.has(agent) ? stays : costOf(agent)), rules).moves;
}

/**
 * Whether the leader may propose the agent's activation now; if not, the host asks again. The first activation of a remote
 * agent takes the protocol from its target. If the target were gone or replaced at that log index, the state could later
 * go to a program of another protocol.
 */
export function mayActivate(log: ReplicatedLog, { remote, placement }: AgentRecord): boolean {
  if (remote === undefined || remote.protocol !== undefined) return true;
  const { placementTargets } = log.state;
  const target = placementTargets.get(placement?.registrant ?? '');
  if (target === undefined || placement?.lost !== undefined) return false;
  return !log.proposedDrafts().some((draft) => placementTargets.mayReplace(draft, target));
}
