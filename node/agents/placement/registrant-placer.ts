import type { Candidate } from '../../../strategies/candidate.ts';
import { leastLoaded } from '../../../strategies/least-loaded.ts';
import { whyNone } from '../../../strategies/rejections.ts';
import type { Decision, Rejected } from '../../../strategies/strategy.ts';
import type { Registrant, RegistrantLoad } from '../../features/registrants/registrant.ts';
import { registrantCandidate } from '../../features/registrants/remote-placement.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import { type RemoteSpec, registrantNeedOf } from '../model/remote-spec.ts';
import type { Placed } from '../registry/reservations.ts';
import { type AgentToPlace, decide, instead } from './placement.ts';

type RemoteToPlace = AgentToPlace & { remote: RemoteSpec };

const isRemote = (agent: AgentToPlace): agent is RemoteToPlace => agent.remote !== undefined;

/** An operator's or the rebalancer's choice among the registrants that can take an agent. */
export type RegistrantWish = { only: string } | { not: string };

interface Asked {
  /** The living nodes, without the agent's own reservations. */
  nodes(): readonly Candidate[];
  turn: number;
  wish?: RegistrantWish | undefined;
}

/** What the leader knows beyond the log. */
interface LeaderView {
  nowMs(): number;
  /** What the registrant's last heartbeat reported. */
  loadOf(registrant: string): RegistrantLoad | undefined;
}

const avoidedMsMax = 600_000;

/** A registrant with a score up to this one gets further agents only if no other can take them. */
const unhealthyScoreMax = 50;

/**
 * RegistrantPlacer finds a registrant for a remote agent, with the agent's strategy, and then a host among the nodes
 * that reach this registrant. The decision names the host; its `containers` has the choice among the registrants.
 */
export class RegistrantPlacer {
  readonly #state: ClusterState;
  readonly #leader: LeaderView;
  /** Agents in the registrants that this leader has chosen for them, until the log has the decision. */
  readonly #expected = new Map<string, Placed>();
  /** How long an agent avoids a registrant in which it failed, by agent and registrant. */
  readonly #failures = new Backoff({ msMin: 30_000, msMax: avoidedMsMax, calmMs: 600_000 });
  /** The agents that may still avoid a registrant, so that no registrant is looked up for the others. */
  readonly #failedAgents = new Backoff({ msMin: avoidedMsMax, msMax: avoidedMsMax, calmMs: avoidedMsMax });

  constructor(state: ClusterState, leader: LeaderView) {
    this.#state = state;
    this.#leader = leader;
  }

  expect({ id, type, remote }: AgentRecord, host: NodeId, registrant: string): void {
    this.#expected.set(id, { id, type, remote, capabilities: [], placement: { host, registrant } });
  }

  arrived(agent: string): void {
    this.#expected.delete(agent);
  }

  /** Notes that the agent did not start in its registrant, or kept failing there. */
  failed({ id, placement }: AgentRecord): void {
    this.#failures.fail(`${this.#keyOf(id)} ${placement?.registrant}`, this.#leader.nowMs());
    this.#failedAgents.fail(this.#keyOf(id), this.#leader.nowMs());
  }

  /** The name and the creation index, so that the failures of a deleted agent do not count for a namesake. */
  #keyOf(agent: string): string {
    return `${agent} ${this.#state.agents.get(agent)?.created}`;
  }

  #avoidedMs(agent: string, registrant: string): number {
    return this.#failures.leftMs(`${this.#keyOf(agent)} ${registrant}`, this.#leader.nowMs());
  }

  isHealthy(registrant: string): boolean {
    return (this.#leader.loadOf(registrant)?.score ?? 100) > unhealthyScoreMax;
  }

  /** The registrants in which the agent has failed lately. */
  avoidedBy({ id }: AgentRecord): ReadonlySet<string> {
    if (this.#failedAgents.isOver(this.#keyOf(id), this.#leader.nowMs())) return new Set();
    return new Set(this.#state.registrants.keys().filter((registrant) => this.#avoidedMs(id, registrant) > 0));
  }

  /** Decides where an agent is to go now; undefined for an agent that is not remote. */
  decide(agent: AgentToPlace, { nodes, turn, wish }: Asked): Decision | undefined {
    if (!isRemote(agent)) return undefined;
    const hosts = decide({ ...agent, strategy: leastLoaded.name }, [...nodes()], turn);
    const containers = this.#pick(agent, this.#rate(agent, hosts, turn), wish);
    const registrant = this.#state.registrants.get(containers.node ?? '');
    const { strategy } = containers;
    if (registrant === undefined) return { strategy, node: undefined, ranked: [], rejected: [], containers };
    const ranked = hosts.ranked.filter(({ node }) => registrant.via.includes(node));
    const apart = hosts.ranked
      .filter(({ node }) => !registrant.via.includes(node))
      .map(({ node, name }) => ({ node, name, reason: `does not reach container ${registrant.name}` }));
    // The host has the state, so it stays, unless its own way to the registrant may be why the agent failed there.
    const keepsHost = this.#avoidedMs(agent.id, registrant.id) === 0;
    const host = ranked.find(({ node }) => (node === agent.placement?.host) === keepsHost) ?? ranked[0];
    return { strategy, node: host?.node, ranked, rejected: [...apart, ...hosts.rejected], containers };
  }

  /** Rates every registrant, or says why it cannot take the agent. */
  #rate(agent: RemoteToPlace, hosts: Decision, turn: number): Decision {
    const { registrants, reservations } = this.#state;
    const closed: Rejected[] = [];
    const open: Registrant[] = [];
    for (const registrant of registrants.values()) {
      const reason = whyClosed(registrant, hosts);
      if (reason === undefined) open.push(registrant);
      else closed.push({ node: registrant.id, name: registrant.name, reason });
    }
    const without = this.#state.agents.named([agent.id], this.#expected.keys());
    const beside = [...this.#expected.values()].filter(({ id }) => id !== agent.id && this.#state.agents.has(id));
    const decision = reservations.supposing({ without, beside }, () => {
      const candidates = open.map((each) => ({
        ...registrantCandidate(each, reservations.onRegistrant(each.id)),
        cpu: (this.#leader.loadOf(each.id)?.load['cpu_usage_percent'] ?? 0) / 100,
      }));
      return decide(agent, candidates, turn, registrantNeedOf(agent.type, agent.remote));
    });
    // Hints name the settings of nodes, which a registrant does not have.
    const unfit = decision.rejected.map(({ node, name, reason }) => ({ node, name, reason }));
    return { ...decision, rejected: [...unfit, ...closed] };
  }

  /**
   * Picks among the registrants that can take the agent: its present one, the preferred one, the best one. Unhealthy
   * ones keep their agents and otherwise come after all others. Those in which the agent failed lately come last, the
   * latest failure at the end.
   */
  #pick({ id, remote, placement }: RemoteToPlace, rated: Decision, wish: RegistrantWish | undefined): Decision {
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

/** Why a registrant takes no remote agent at all, given what the nodes can take. */
function whyClosed({ state, via }: Registrant, hosts: Decision): string | undefined {
  if (state !== 'active') return `is ${state}`;
  if (hosts.ranked.some(({ node }) => via.includes(node))) return undefined;
  const rejected = hosts.rejected.filter(({ node }) => via.includes(node));
  if (rejected.length === 0) return 'is reached by no living node';
  return `is reached by no node that can host the agent (${whyNone({ ...hosts, rejected }, limits.refusersToldMax)})`;
}
