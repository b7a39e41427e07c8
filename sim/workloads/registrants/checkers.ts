import type { RemoteSpec } from '../../../node/agents/model/placement-target.ts';
import type { Registrant, Registration } from '../../../node/features/registrants/registrant.ts';
import type { Effect, Report } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import { type Checker, Violation, type WorldAct } from '../../engine/checker.ts';
import { deletedBy } from '../../world/oracle/written.ts';
import { hostChangeReason, namedTargetReason } from './remote-counters.ts';

export interface LeaseFacts {
  nowMs(): number;
  /** When the entry with this log index was proposed. */
  proposedMs(index: number): number;
}

interface Lease {
  leaseMs: number;
  /** By the log index of the state that an answer showed: when the last renewal with such an answer was sent. */
  renewals: Map<number, number>;
  /** Log indexes of its expiries, ascending. */
  expiries: number[];
  /** When a renewal was last answered, with whatever outcome. */
  heardMs: number;
}

/** Clocks go up to a fifth too fast or too slow. */
const clockRates = { min: 0.8, max: 1.2 };
/** Time for the leader's next pass and for the commit on a slow disk, ms. */
const commitMs = 2_000;

const renews = ({ type }: Operation): boolean => type === 'register' || type === 'heartbeat';

/**
 * A lease lasts for its whole time after each renewal that was confirmed, whichever nodes lead meanwhile. In a healthy
 * cluster it expires soon after that, counted from the last election if that came later.
 */
export class Leased implements Checker {
  readonly name = 'anytime-leased';
  readonly #facts: LeaseFacts;
  readonly #leases = new Map<string, Lease>();
  readonly #askedMs = new Map<string, number>();
  #index = 0;
  /** The last election or fault; infinite until all faults are healed. */
  #calmSinceMs = Number.POSITIVE_INFINITY;

  constructor(facts: LeaseFacts) {
    this.#facts = facts;
  }

  acted({ kind, text }: WorldAct): void {
    if (kind === 'phase' && text === 'everything heals') this.#calmSinceMs = 0;
    this.#disturbed();
  }

  #disturbed(): void {
    this.#calmSinceMs = Math.max(this.#calmSinceMs, this.#facts.nowMs());
  }

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (renews(operation)) this.#askedMs.set(request, this.#facts.nowMs());
  }

  answered(_node: NodeId, request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type === 'registrants' && outcome.ok) this.#checkSilent(outcome.result as Registrant[]);
    const askedMs = this.#askedMs.get(request);
    this.#askedMs.delete(request);
    if (operation.type === 'heartbeat') this.#leaseOf(operation.registrant).heardMs = this.#facts.nowMs();
    if (askedMs === undefined || !outcome.ok) return;
    const { id, leaseMs, since, state } = outcome.result as Registrant;
    if (operation.type === 'heartbeat' && state === 'inactive')
      throw new Violation(this.name, `a heartbeat of ${id} was confirmed, and left it inactive`);
    const lease = Object.assign(this.#leaseOf(id), { leaseMs, heardMs: this.#facts.nowMs() });
    if (state !== 'inactive') lease.renewals.set(since, Math.max(askedMs, lease.renewals.get(since) ?? 0));
    this.#checkRenewed(id, lease);
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind === 'leaderElected') this.#disturbed();
    if (kind !== 'registrantInactive') return;
    const id = String(details.registrant);
    this.#leaseOf(id).expiries.push(index);
    this.#checkRenewed(id, this.#leaseOf(id));
  }

  #leaseOf(id: string): Lease {
    const lease = this.#leases.get(id) ?? { leaseMs: 0, renewals: new Map(), expiries: [], heardMs: 0 };
    this.#leases.set(id, lease);
    return lease;
  }

  /** The answer to a renewal and the report of an expiry may come in either order. */
  #checkRenewed(id: string, { leaseMs, renewals, expiries }: Lease): void {
    for (const [since, askedMs] of renewals) {
      const expiry = expiries.find((index) => index > since);
      if (expiry === undefined) continue;
      renewals.delete(since);
      const lastedMs = Math.round(this.#facts.proposedMs(expiry) - askedMs);
      if (lastedMs >= Math.floor(leaseMs / clockRates.max)) continue;
      throw new Violation(this.name, `the lease of ${id} of ${leaseMs} ms expired ${lastedMs} ms after a renewal`);
    }
  }

  #checkSilent(listed: readonly Registrant[]): void {
    for (const { id, state, leaseMs } of listed) {
      const silentMs = Math.round(this.#facts.nowMs() - Math.max(this.#leaseOf(id).heardMs, this.#calmSinceMs));
      if (state === 'inactive' || silentMs <= leaseMs / clockRates.min + commitMs) continue;
      throw new Violation(
        this.name,
        `${id} is ${state} after ${silentMs} ms of silence, with a lease of ${leaseMs} ms`,
      );
    }
  }
}

/** A registrant after an entry of the log. */
interface Standing {
  state: string;
  via: readonly NodeId[];
}

interface Placed {
  agent: string;
  host: NodeId;
  container?: string;
}

/**
 * An agent is placed only in a registrant that is active at that index of the log, with a host that reaches it. A host
 * that has applied the end of a registrant no longer calls it for a placement from before.
 */
export class ActiveRegistrant implements Checker {
  readonly name = 'anytime-active-registrant';
  /** By registrant and log index. */
  readonly #standings = new Map<string, Map<number, Standing>>();
  /** The placements of remote agents, by epoch. */
  readonly #placements = new Map<number, Placed>();
  /** By node and registrant: the last log index that the node reported with the registrant not active. */
  readonly #closedAt = new Map<string, number>();

  reported(node: NodeId, { index, kind, details }: Report): void {
    if (kind === 'agentPlaced' && details['container'] !== undefined)
      this.#placements.set(index, details as unknown as Placed);
    const { registrant } = details;
    if (typeof registrant !== 'string' || index === 0) return;
    const { via, state: said } = details as unknown as Standing;
    const state = kind === 'registrantRemoved' ? 'removed' : said;
    this.#standings.set(registrant, (this.#standings.get(registrant) ?? new Map()).set(index, { state, via }));
    if (state !== 'active') this.#closedAt.set(`${node} ${registrant}`, index);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent' && effect.type !== 'runTask') return;
    const { agent, epoch } = effect;
    const container = this.#placements.get(epoch)?.container;
    const closedAt = this.#closedAt.get(`${node} ${container}`) ?? 0;
    if (epoch < closedAt)
      throw new Violation(
        this.name,
        `${node} calls ${container} for ${agent} of epoch ${epoch} after entry ${closedAt}`,
      );
  }

  /** Nodes report the entries in any order among each other, so only the end of a run knows the state at each index. */
  finish(): void {
    for (const [epoch, { agent, host, container = '' }] of this.#placements) {
      const standings = this.#standings.get(container) ?? new Map<number, Standing>();
      const last = Math.max(...[...standings.keys()].filter((index) => index < epoch));
      const { state = 'unknown', via = [] } = standings.get(last) ?? {};
      if (state === 'active' && via.includes(host)) continue;
      const wrong = state === 'active' ? `its host ${host} does not reach it` : `it is ${state}`;
      throw new Violation(this.name, `entry ${epoch} places ${agent} in ${container}: ${wrong}`);
    }
  }
}

/**
 * A remote agent stays in its registrant when an operator asks only for another host. The death of a host is not
 * judged: the agent may then leave a registrant in which it has failed, and only the leader knows of such failures.
 * A move that names a registrant goes to that one.
 */
export class SameRegistrant implements Checker {
  readonly name = 'anytime-same-registrant';
  /** Placements and changes of the host, by log index. */
  readonly #entries = new Map<number, Report>();

  reported(_node: NodeId, report: Report): void {
    const { index, kind, details } = report;
    if (kind === 'agentPlaced' || (kind === 'migrationBegun' && details['reason'] === hostChangeReason))
      this.#entries.set(index, report);
    const [, named] = kind === 'migrationBegun' ? String(details['reason']).split(namedTargetReason) : [];
    // The id of a registrant begins with its name.
    if (named !== undefined && !String(details['container']).startsWith(`${named}-`))
      throw new Violation(
        this.name,
        `entry ${index} moves ${details['agent']} to ${details['container']}, not ${named}`,
      );
  }

  /** Nodes report the entries in any order among each other, so the log is judged at the end of a run. */
  finish(): void {
    const places = new Map<unknown, unknown>();
    for (const { index, kind, details } of [...this.#entries.values()].sort((a, b) => a.index - b.index)) {
      const { agent, container } = details;
      const from = places.get(agent);
      if (kind === 'agentPlaced') places.set(agent, container);
      else if (from !== undefined && container !== from)
        throw new Violation(this.name, `entry ${index} moves ${agent} from ${from} to ${container}, for another host`);
    }
  }
}

type Claim = Registration & { owner: string };

/** The details of the events that matter here. */
interface Details {
  agent: string;
  container?: string;
  registrant?: string;
  via: NodeId[];
  node: NodeId;
  networks: string[];
  /** The agents that lose their place by the entry: in a registrant that it changes, or by preemption. */
  agents?: string[];
  gaveWay?: string[];
  decision?: Decision;
  migration?: number;
  rebalances?: true;
}

/** An instance of a remote agent. */
interface Instance {
  node: NodeId;
  agent: string;
  epoch: number;
  protocol: string;
}

const mayShare = (a: Claim, b: Claim): boolean =>
  a.owner === b.owner && [a, b].every(({ protocol, source }) => protocol === 'earlier' && source === 'registered');

/**
 * A remote agent gets a registrant that offers what it requires and has capacity, its preferred one if possible, and its
 * `config` there. Its tasks run under one protocol. Two active registrants share an address only if one owner has
 * registered both with the earlier protocol. The checker is for runs in which a name always registers the same offer,
 * and all affinities are required ones to a site or to a label with a value. A deleted agent frees its capacity, and leaves
 * nothing to a later agent of its name.
 */
export class AsRegistered implements Checker {
  readonly name = 'anytime-as-registered';
  readonly #wanted: RemoteSpec;
  /** By name. */
  readonly #claims = new Map<string, Claim>();
  /** By log index. */
  readonly #entries = new Map<number, Report>();
  /** By agent and epoch. */
  readonly #instances = new Map<string, Instance>();
  /** The instances that have run a task, in the order of their first ones. */
  readonly #used = new Set<Instance>();

  /** For each id that a deployment has preferred, the number of its attempts that may have taken effect. */
  readonly #attemptsById = new Map<string, number>();

  /** The registrants that have reported a low score. An agent may pass them over, even if it prefers them. */
  readonly #unhealthy = new Set<string>();

  /** `wanted`: what all remote agents ask for. */
  constructor(wanted: RemoteSpec = { capabilities: [] }) {
    this.#wanted = wanted;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    this.#countAttempt(operation, 1);
    if (operation.type === 'heartbeat' && (operation.score ?? 100) <= 50) this.#unhealthy.add(operation.registrant);
    if (operation.type === 'register')
      this.#claims.set(operation.registration.name, { ...operation.registration, owner: operation.owner });
  }

  answered(_node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (!outcome.ok && outcome.error.code === 'registrantUnknown') this.#countAttempt(operation, -1);
    if (operation.type !== 'register' || outcome.ok || outcome.error.code !== 'addressTaken') return;
    const claim = this.#claims.get(operation.registration.name) as Claim;
    if (!this.#claims.values().some((other) => other !== claim && other.url === claim.url && !mayShare(claim, other)))
      throw new Violation(this.name, `${claim.name} is refused ${claim.url}, which it may share`);
  }

  #countAttempt(operation: Operation, change: 1 | -1): void {
    const id = operation.type === 'deploy' ? operation.preferredContainer : undefined;
    if (id === undefined || id === this.#wanted.preferredContainer) return;
    const attempts = (this.#attemptsById.get(id) ?? 0) + change;
    if (attempts > 0) this.#attemptsById.set(id, attempts);
    else this.#attemptsById.delete(id);
  }

  reported(_node: NodeId, report: Report): void {
    if (report.index > 0) this.#entries.set(report.index, report);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'startAgent' && effect.target !== undefined) {
      const { agent, epoch } = effect;
      const { registrant, config } = effect.target;
      this.#instances.set(`${agent} ${epoch}`, { node, agent, epoch, protocol: registrant.protocol });
      if (config !== this.#wanted.config)
        throw new Violation(this.name, `${node} starts ${agent} with the config ${config}`);
    }
    if (effect.type !== 'runTask') return;
    const instance = this.#instances.get(`${effect.agent} ${effect.epoch}`);
    if (instance !== undefined) this.#used.add(instance);
  }

  /** Nodes report the entries in any order among each other, so the log is judged at the end of a run. */
  finish(): void {
    const log = [...this.#entries.values()].sort((a, b) => a.index - b.index);
    this.#judgeProtocols(log);
    this.#judgePlacements(log);
  }

  /** The epoch tells which agent of a name has run a task: a host may learn of a deletion long after the others. */
  #judgeProtocols(log: readonly Report[]): void {
    const deletions = log.flatMap((report) => deletedBy(report).map((name) => ({ name, index: report.index })));
    const firsts = new Map<string, string>();
    for (const { node, agent, epoch, protocol } of this.#used) {
      const namesakes = deletions.filter(({ name, index }) => name === agent && index < epoch).length;
      const first = firsts.getOrInsert(`${agent} ${namesakes}`, protocol);
      if (protocol !== first)
        throw new Violation(
          this.name,
          `${node} runs ${agent} in epoch ${epoch} with the protocol ${protocol}, after ${first}`,
        );
    }
  }

  #judgePlacements(log: readonly Report[]): void {
    /** The nodes that reach each registrant: it is active while there are any. */
    const reached = new Map<string, NodeId[]>();
    const places = new Map<string, string>();
    /** The registrants that each agent has had, the latest first. */
    const pasts = new Map<string, string[]>();
    for (const report of log) {
      const { index, kind, details } = report;
      const said = details as unknown as Details;
      const { agent, container, registrant } = said;
      const fail = (what: string): never => {
        throw new Violation(this.name, `entry ${index} ${what}`);
      };
      for (const deleted of deletedBy(report)) {
        places.delete(deleted);
        pasts.delete(deleted);
      }
      for (const left of (kind.startsWith('registrant') ? said.agents : said.gaveWay) ?? []) places.delete(left);
      if (kind === 'registrantNetworks' && said.networks.length === 0)
        for (const [id, via] of reached)
          reached.set(
            id,
            via.filter((node) => node !== said.node),
          );
      if (registrant !== undefined) reached.set(registrant, kind === 'registrantRemoved' ? [] : said.via);
      const owner = kind === 'registrantActive' && this.#addressOwner(String(registrant), reached);
      if (owner) fail(`makes ${registrant} active at the address of ${owner}`);
      const from = places.get(agent);
      if (container === undefined || container === from) continue;
      if (kind === 'migrationBegun' && said.rebalances && this.#isPreferred(from))
        fail(`rebalances ${agent} out of its preferred container ${from}`);
      if (kind !== 'agentPlaced') continue;
      places.set(agent, container);
      const lack = this.#lackOf(container, [...places.values()].filter((id) => id === container).length);
      if (lack !== undefined) fail(`places ${agent} in ${container}, which lacks ${lack}`);
      const past = pasts.get(agent) ?? [];
      const preferred = this.#passedOver(said, past);
      if (preferred) fail(`places ${agent} in ${container}, though its preferred container ${preferred} can take it`);
      pasts.set(agent, [container, ...past]);
    }
  }

  /**
   * The preferred registrant, if a placement should have chosen it and has not. An agent that only changes its host
   * stays in its registrant, a move names its target, and an agent may avoid a registrant in which it has been.
   */
  #passedOver({ container, migration, decision }: Details, past: readonly string[]): string | undefined {
    if (this.#isPreferred(container) || container === past[0] || migration !== undefined) return undefined;
    // Only the decision tells what could take the agent at its time, before the entries that have overtaken it.
    const preferred = decision?.containers?.ranked.filter(({ node }) => this.#isPreferred(node));
    return preferred?.find(({ node }) => !past.includes(node) && !this.#unhealthy.has(node))?.node;
  }

  /** An id is the name and a number. */
  #claimOf(id: string): Claim {
    return this.#claims.get(id.replace(/-\d+$/, '')) as Claim;
  }

  #isPreferred(id: string | undefined): boolean {
    // After attempts with several ids it is unknown which one the agents prefer.
    if (this.#attemptsById.size > 0) return this.#attemptsById.size === 1 && this.#attemptsById.has(id ?? '');
    return id !== undefined && this.#claimOf(id).name === this.#wanted.preferredContainer;
  }

  #addressOwner(id: string, reached: ReadonlyMap<string, NodeId[]>): string | undefined {
    const claim = this.#claimOf(id);
    return reached.keys().find((each) => {
      const other = this.#claimOf(each);
      return reached.get(each)?.length && other !== claim && other.url === claim.url && !mayShare(claim, other);
    });
  }

  /** What a registrant lacks for `count` agents; undefined when it can take them. */
  #lackOf(id: string, count: number): string | undefined {
    const { protocol, capabilities, resources, metadata } = this.#claimOf(id);
    const wanted = this.#wanted;
    if (protocol !== (wanted.protocol ?? protocol)) return `the protocol ${wanted.protocol}`;
    if (capabilities.includes('type:other')) return 'its type';
    if (count > (resources['agents'] ?? count)) return `room for ${count} agents`;
    const cpu = count * (wanted.constraints?.resources?.['cpu'] ?? 0);
    if (cpu > 1_000 * (resources['cpu_count'] ?? 0)) return `${cpu} of cpu`;
    const memory = count * (wanted.constraints?.resources?.['memory'] ?? 0);
    if (memory * 1e6 > (resources['memory_limit'] ?? 0)) return `${memory} MB of memory`;
    for (const { kind, to, weight } of wanted.constraints?.affinities ?? []) {
      const [key = '', value] = kind === 'site' ? ['site', to] : to.split('=');
      if ((metadata[key] === value) !== weight > 0) return `${weight > 0 ? 'the' : 'the absence of the'} ${kind} ${to}`;
    }
    return wanted.capabilities.find((each) => !capabilities.includes(each));
  }
}
