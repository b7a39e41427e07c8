import { readInstanceName } from '../../node/agents/model/branch.ts';
import type { Effect, EffectOf } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { whatIsMissing, whyNoCapacity, whyUnsuitable, whyWrongCompany } from '../world/needs.ts';
import type { Eligibility } from '../world/oracle/eligibility.ts';
import type { Ledger } from '../world/oracle/ledger.ts';

/**
 * No agent is placed on a node that is dead, has left, is draining, is ineligible or is full at that index of the
 * log, and no such node gets a replica. Only an agent's latest placement becomes active.
 */
export class SoundPlacement implements Checker {
  readonly name = 'anytime-sound-placement';
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;
  /** The target of each agent's last move. */
  readonly #targets = new Map<string, NodeId>();
  #index = 0;

  /** Judges each decision after the ledger has recorded it, so the ledger must be registered as an observer first. */
  constructor(ledger: Ledger, eligibility: Eligibility) {
    this.#ledger = ledger;
    this.#eligibility = eligibility;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind === 'migrationBegun') this.#targets.set(String(details['agent']), String(details['target']));
    // When a later decision was reported first, the cluster state at this index is no longer known.
    if (index <= this.#index || index < this.#ledger.index) return;
    if (kind === 'agentActive') this.#expectLatest(index, details as { agent: string; epoch: number });
    if (kind !== 'agentPlaced') return;
    this.#index = index;
    const { agent, host, holders } = details as { agent: string; host: NodeId; holders: NodeId[] };
    const wrong = this.#whatIsWrong(agent, host, holders);
    if (wrong !== undefined) throw new Violation(this.name, `entry ${index} places ${agent} on ${host}: ${wrong}`);
  }

  #expectLatest(index: number, { agent, epoch }: { agent: string; epoch: number }): void {
    const latest = this.#ledger.agents.get(agent)?.placement?.epoch ?? 0;
    if (epoch < latest)
      throw new Violation(this.name, `entry ${index} activates epoch ${epoch} of ${agent}, which has epoch ${latest}`);
  }

  #whatIsWrong(agent: string, host: NodeId, holders: readonly NodeId[]): string | undefined {
    const membership = (node: NodeId): string => this.#ledger.members.get(node)?.membership ?? 'unknown';
    if (!this.#ledger.agents.has(agent)) return 'there is no such agent';
    if (membership(host) !== 'alive') return `the host is ${membership(host)}`;
    if (!holders.includes(host)) return 'the host is not among the holders';
    if (new Set(holders).size !== holders.length) return `the holders are not distinct: ${holders.join(', ')}`;
    const lost = holders.find((replica) => membership(replica) !== 'alive');
    if (lost !== undefined) return `its holder ${lost} is ${membership(lost)}`;
    const { before, replicasBefore = [], active } = this.#ledger.agents.get(agent) ?? {};
    const isDraining = (node: NodeId): boolean => this.#ledger.members.get(node)?.draining === true;
    // An agent that is on a draining node already may stay there, and so may its state.
    if (isDraining(host) && before?.host !== host) return 'the host is draining';
    const there = [...replicasBefore, ...(active?.holders ?? [])];
    const taken = holders.find((replica) => isDraining(replica) && !there.includes(replica));
    if (taken !== undefined) return `its new holder ${taken} is draining`;
    const eligibility = this.#eligibility;
    const missing =
      whatIsMissing(eligibility.tenant(agent), eligibility.offered(host), eligibility.without(agent)(host)) ??
      // An agent stays on its host when others come or go.
      (before?.host === host ? undefined : this.#whyWrongCompany(agent, host));
    return missing && `the host ${missing}`;
  }

  /** An affinity is also met by an agent with capacity reserved on the host: for a move, or for its first placement. */
  #whyWrongCompany(agent: string, host: NodeId): string | undefined {
    const eligibility = this.#eligibility;
    const { affinities } = eligibility.tenant(agent);
    if (affinities === undefined) return undefined;
    const there = eligibility.without(agent)(host);
    const expected = [...this.#ledger.agents].flatMap(([other, { placement, before }]) =>
      (placement ?? before) === undefined || this.#targets.get(other) === host ? [eligibility.tenant(other)] : [],
    );
    const [near, far] = [affinities.filter(({ weight }) => weight > 0), affinities.filter(({ weight }) => weight < 0)];
    const offered = eligibility.offered(host);
    return whyWrongCompany(far, offered, there) ?? whyWrongCompany(near, offered, [...there, ...expected]);
  }
}

/**
 * An instance starts only on a node that suits its agent, and has capacity beside the instances that run there. The log has
 * no branches, so `anytime-sound-placement` does not see them. Affinities to other agents are not judged: an instance
 * also starts again after a crash, when they may no longer hold.
 */
export class SoundInstances implements Checker {
  readonly name = 'anytime-sound-instances';
  readonly #eligibility: Eligibility;
  readonly #instancesOn: (node: NodeId) => readonly { agent: string }[];

  constructor(eligibility: Eligibility, instancesOn: (node: NodeId) => readonly { agent: string }[]) {
    this.#eligibility = eligibility;
    this.#instancesOn = instancesOn;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const { agent: name } = readInstanceName(effect.agent);
    const agent = { ...this.#eligibility.tenant(name), type: effect.agentType };
    const names = new Set(this.#instancesOn(node).map((instance) => readInstanceName(instance.agent).agent));
    names.delete(name);
    const others = [...names].map((other) => this.#eligibility.tenant(other));
    const offered = this.#eligibility.offered(node);
    const wrong = whyUnsuitable(agent, offered) ?? whyNoCapacity(agent, offered, others);
    if (wrong === undefined) return;
    const beside = names.size === 0 ? '' : ` beside ${[...names].join(', ')}`;
    throw new Violation(this.name, `${node} starts ${effect.agent}${beside}, but ${wrong}`);
  }
}

/**
 * Share of the cool-down that must have passed: clocks run up to a fifth too fast, some are wrong besides, and a
 * report may wait for a disk.
 */
const sloppiness = 0.6;

interface Details {
  agent: string;
  agents?: string[];
  migration?: number;
  version?: number;
  rebalances?: true;
  drains?: true;
}

/**
 * An agent that was moved is not moved again for balance before its cool-down is over, unless the first move only
 * took it off a drained node.
 */
export class MovedOnce implements Checker {
  readonly name = 'anytime-moved-once';
  readonly #nowMs: () => number;
  readonly #coolDownMs: number;
  /** When each agent last switched to another node. */
  readonly #movedMs = new Map<string, number>();
  /** Log indexes of current moves off drained nodes, by agent. */
  readonly #drainMoves = new Map<string, number>();
  #index = 0;

  constructor(nowMs: () => number, coolDownMs: number) {
    this.#nowMs = nowMs;
    this.#coolDownMs = coolDownMs;
  }

  reported(_node: string, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { agent, agents = [], migration, version, rebalances, drains } = details as unknown as Details;
    // A restore makes a new agent, also under the name of one that has just moved.
    if (kind === 'agentsCreated' || kind === 'agentsRestoring') for (const made of agents) this.#movedMs.delete(made);
    if (kind === 'agentPlaced' && migration !== undefined && version === undefined) {
      if (this.#drainMoves.get(agent) === migration) this.#movedMs.delete(agent);
      else this.#movedMs.set(agent, this.#nowMs());
    }
    if (kind === 'migrationBegun' && drains) this.#drainMoves.set(agent, index);
    if (kind !== 'migrationBegun' || !rebalances) return;
    const agoMs = this.#nowMs() - (this.#movedMs.get(agent) ?? Number.NEGATIVE_INFINITY);
    if (agoMs >= sloppiness * this.#coolDownMs) return;
    const text = `entry ${index} moves ${agent} for the sake of balance ${Math.round(agoMs)} ms after its last move`;
    throw new Violation(this.name, `${text}, and it is to stay for ${this.#coolDownMs} ms`);
  }
}
