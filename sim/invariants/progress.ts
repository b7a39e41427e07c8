import type { Effect, Report } from '../../node/kernel/interface/effect.ts';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { noBytes } from '../../node/lib/text.ts';
import { type Observer, Violation } from '../engine/checker.ts';
import {
  type Demand,
  type Demanding,
  demandOf,
  type Finishing,
  livingOutside,
  type Majority,
  type MajorityWithStates,
  noneWaits,
} from '../world/demand.ts';
import type { Eligibility } from '../world/oracle/eligibility.ts';
import type { Ledger } from '../world/oracle/ledger.ts';
import { termOf } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';
import type { OneLeaderPerTerm } from './raft.ts';
import { partlyReached } from './settled.ts';

/** The highest term on the disks of these nodes. */
export function highestTerm(world: World, nodes: readonly NodeId[]): number {
  const termOn = (node: NodeId): number => {
    const value = world.host(node).disk.read(keys.hardState);
    return value === undefined ? 0 : termOf(value);
  };
  return Math.max(...nodes.map(termOn));
}

export interface Leniency {
  /** Whether there is a reason for another leader, such as a drain. */
  isExcused?(): boolean;
  /** Nodes that are shut out: their terms may not cost the leader an election. */
  removed?: ReadonlySet<NodeId> | undefined;
}

/**
 * Lets time pass, in which the leader must stay and no term may begin on the disks of these nodes, whatever the other
 * nodes do.
 */
export function expectSteady(
  world: World,
  leaders: Pick<OneLeaderPerTerm, 'leader'>,
  nodes: readonly NodeId[],
  forMs: number,
  { isExcused, removed }: Leniency = {},
): void {
  // The highest term counts: a node that was unreachable may learn of the current one only now.
  const seen = (): string => {
    const { node, term } = leaders.leader ?? {};
    return `${node} leads term ${term}, and the highest term is ${highestTerm(world, nodes)}`;
  };
  const known = highestTerm(
    world,
    world.nodes.filter((node) => !removed?.has(node)),
  );
  let [term, before, untilMs] = [highestTerm(world, nodes), seen(), world.nowMs + forMs];
  while (world.nowMs < untilMs) {
    world.run(Math.min(untilMs, world.nowMs + steadyLookEveryMs));
    const now = seen();
    if (now === before) continue;
    // The reason for a transfer is known only when the next leader has committed an entry.
    const sinceMs = world.nowMs;
    world.runFor(electionMs);
    if (isExcused?.()) return;
    if (known <= term) {
      const what = `all was well, and then the leader or a term changed, by ${Math.round(sinceMs)} ms`;
      const text = `${what}. Before: ${before}. Then: ${now}`;
      throw world.failure(text, new Violation('eventually-steady', text));
    }
    // Another node came back with a higher term, which costs the leader one election.
    [term, before, untilMs] = [Math.max(known, highestTerm(world, nodes)), seen(), world.nowMs + forMs];
  }
}

const electionMs = 3_000;
const steadyLookEveryMs = 500;

/**
 * Watches a bare majority for the reasons that allow it another leader. A leader's own reason for a transfer counts only
 * if the world confirms it, except for an operator's request, which may have waited at a node since the faults.
 */
export class LeaderChangeReasons implements Observer {
  /** Whether there was such a reason since the watch began. */
  isGiven = false;
  readonly #ledger: Pick<Ledger, 'members' | 'leader' | 'term'>;
  readonly #majority: readonly NodeId[];
  readonly #hasUnheardMembers: boolean;
  #leader: NodeId | undefined;
  #term: number;

  /** `hasUnheardMembers`: whether other members reach a part of the majority only, so that a leader may reach too few. */
  constructor(
    ledger: Pick<Ledger, 'members' | 'leader' | 'term'>,
    majority: readonly NodeId[],
    hasUnheardMembers: boolean,
  ) {
    this.#ledger = ledger;
    this.#majority = majority;
    this.#hasUnheardMembers = hasUnheardMembers;
    this.#leader = ledger.leader;
    this.#term = ledger.term;
  }

  /** A node that was asked to stop during the faults leaves only now, and a bare majority cannot do without it. */
  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'exit' && effect.code === 0 && this.#majority.includes(node)) this.isGiven = true;
  }

  reported(_node: NodeId, { kind, details }: Report): void {
    // A removal may have waited for a majority.
    if (kind === 'memberRemoved' && this.#majority.includes(String(details.node))) this.isGiven = true;
    if (kind !== 'leaderElected') return;
    const { leader, term, reason = '' } = details as { leader: NodeId; term: number; reason?: string };
    if (term <= this.#term) return;
    if (this.#isTrue(reason)) this.isGiven = true;
    this.#leader = leader;
    this.#term = term;
  }

  #isTrue(reason: string): boolean {
    if (reason.endsWith('of the other nodes')) return this.#hasUnheardMembers;
    if (reason.endsWith('is being drained')) return this.#ledger.members.get(this.#leader ?? '')?.draining === true;
    return reason === 'chosen by an operator';
  }
}

/** Time for which the leader must stay, ms. */
const steadyMs = 4_000;
/** Time beyond that in which the demands of its second half must be met, under the same leader, ms. */
const steadyGraceMs = 10_000;
const askAgainMs = 3_000;
const lookEveryMs = 100;

export interface MajorityProgressInit {
  world: World;
  ledger: Pick<Ledger, 'members' | 'leader' | 'term'>;
  leaders: OneLeaderPerTerm;
  majority: Majority;
  clients: readonly Demanding[];
  /** Nodes that an operator has removed. */
  removed: ReadonlySet<NodeId> | undefined;
  /** Time in which the first demands must be met, ms. */
  withinMs: number;
  /** Factors by which the plan lengthens election timeouts, and the steps of agents. */
  electionFactor: number;
  slowness: number;
}

/**
 * Every client must make progress in a majority that has settled. Then the leader must stay, and the clients must make progress once
 * more, with work that begins halfway through that time.
 */
export function expectMajorityProgress(init: MajorityProgressInit): void {
  const { world, ledger, leaders, majority, removed } = init;
  // A removed node is no member, so it excuses nothing, however long it tries to rejoin.
  const hasUnheardMembers = partlyReached(world, majority.nodes).some((node) => !removed?.has(node));
  const reasons = new LeaderChangeReasons(ledger, majority.nodes, hasUnheardMembers);
  world.watch(reasons);
  const stay = (forMs: number): void =>
    expectSteady(world, leaders, majority.nodes, forMs, { isExcused: () => reasons.isGiven, removed });

  // Slow steps delay the queues that the faults have left, but not the recovery before them.
  const first = new Round(init, init.withinMs * Math.min(init.slowness, 2), 'first');
  while (first.isOpen('a majority is healed')) world.runFor(lookEveryMs);

  // The time has to span several election timeouts under every profile.
  const halfMs = (steadyMs / 2) * init.electionFactor;
  stay(halfMs);
  if (reasons.isGiven) return;
  const second = new Round(init, steadyGraceMs * init.slowness, 'second');
  stay(halfMs);
  second.restartClock();
  while (!reasons.isGiven && second.isOpen('the leader stayed')) stay(steadyMs / 8);
  second.end();
}

/** The demands of all clients at one time. They are looked at regularly until all are met. */
class Round {
  readonly #world: World;
  readonly #withinMs: number;
  readonly #demands: readonly Demand[];
  #unmet: readonly Demand[] = [];
  #sinceMs: number;

  constructor({ world, majority, clients }: MajorityProgressInit, withinMs: number, which: 'first' | 'second') {
    this.#world = world;
    this.#withinMs = withinMs;
    this.#sinceMs = world.nowMs;
    this.#demands = [
      ...clients.flatMap((client) => client.demands?.(majority) ?? []),
      ...majority.nodes.map((node) => commandThrough(world, node)),
    ].filter(({ isOnce }) => which === 'first' || !isOnce);
    this.#unmet = this.#demands;
    this.#look();
  }

  restartClock(): void {
    this.#sinceMs = this.#world.nowMs;
  }

  /** Whether a demand is not met yet. Throws when the time is over. */
  isOpen(situation: string): boolean {
    if (this.#unmet.length === 0) return false;
    if (this.#world.nowMs - this.#sinceMs < this.#withinMs) return true;
    const unmet = this.#unmet.map(({ what }) => what).join('; ');
    const text = `${situation}, but this did not hold within ${this.#withinMs} ms: ${unmet}`;
    throw this.#world.failure(text, new Violation('eventually-progress', text));
  }

  end(): void {
    this.#unmet = [];
  }

  #look(): void {
    if (this.#unmet.length === 0) return;
    this.#unmet = this.#demands.filter((demand) => !demand.isMet());
    this.#world.timeline.after(lookEveryMs, () => this.#look());
  }
}

/** Agents answer tasks without the Raft log, so only a write shows that the log still commits. */
function commandThrough(world: World, node: NodeId): Demand {
  const put: Operation = { type: 'kvPut', key: `from-${node}`, value: noBytes };
  return demandOf(`a command gets through ${node}`, (done) =>
    world.request(node, put, ({ outcome }) => {
      if (outcome?.ok === true) done(true);
      else world.timeline.after(askAgainMs, () => done(false));
    }),
  );
}

/**
 * Factor on the time to settle. A rollout may wait 30 s for an absent agent on its way forward and twice more on its way
 * back, and a move that lost its target during the faults may take 60 s to time out.
 */
const timeoutScaleFactor = 4;

export interface FinishedInit {
  world: World;
  ledger: Ledger;
  eligibility: Eligibility;
  majority: MajorityWithStates;
  clients: readonly Finishing[];
  /** Whether the nodes still are a majority: a removal that was requested during the faults may take one of them. */
  isQuorum(): boolean;
  /** Whether one of the nodes meets an agent's requirements and has capacity for it. */
  canTake(agent: string, nodes: ReadonlySet<NodeId>): boolean;
  /** Time in which the cluster has to settle, ms. */
  settleTimeoutMs: number;
}

/** A bare majority must finish the long operations: those that its clients wait for, and all rollouts and drains. */
export function expectFinished(init: FinishedInit): void {
  const { world, ledger, majority, clients } = init;
  const withinMs = init.settleTimeoutMs * timeoutScaleFactor;
  const isWhole = (): boolean =>
    init.isQuorum() && majority.nodes.every((node) => ledger.members.get(node)?.membership === 'alive');
  const demands: Demand[] = [
    ...clients.flatMap((client) => client.lastDemands?.(majority) ?? []),
    noneWaits(() => openRollout(ledger, majority)),
    noneWaits(() => undrainedAgent(init)),
  ];
  for (const demand of demands) {
    const untilMs = world.nowMs + withinMs;
    while (isWhole() && !demand.isMet()) {
      if (world.nowMs >= untilMs) {
        const text = `a majority is healed, but this did not hold within ${withinMs} ms: ${demand.what}`;
        throw world.failure(text, new Violation('eventually-finished', text));
      }
      world.runFor(lookEveryMs);
    }
  }
}

/**
 * A rollout goes on without the agents that do not answer. It may wait for an agent that still answers on a living member
 * which the leader does not hear.
 */
export function openRollout(ledger: Ledger, { nodes }: Majority): string | undefined {
  const unheard = livingOutside(ledger, nodes);
  const mayWait = (type: string): boolean =>
    unheard.length > 0 &&
    [...ledger.agents.values()].some((agent) => agent.type === type && unheard.includes(agent.placement?.host ?? ''));
  const type = [...ledger.rollouts].find((one) => !mayWait(one));
  return type && `the rollout of ${type} ends`;
}

/**
 * A drained node gives away each agent that can run on another node of the majority. The drain itself need not end, as it
 * waits for a majority without the node. An unheard member excuses a move, since it may be the only one to take a replica.
 */
export function undrainedAgent({
  ledger,
  eligibility,
  majority,
  canTake,
}: Pick<FinishedInit, 'ledger' | 'eligibility' | 'majority' | 'canTake'>): string | undefined {
  const { nodes, canRun } = majority;
  if (livingOutside(ledger, nodes).length > 0) return undefined;
  const drained = nodes.filter((node) => ledger.members.get(node)?.draining === true);
  const open = new Set(nodes.filter((node) => !drained.includes(node)));
  for (const [agent, { placement }] of ledger.agents) {
    if (placement === undefined || ledger.waits(agent) || !drained.includes(placement.host)) continue;
    if (canRun(agent) && canTake(agent, open) && !eligibility.isInDoubt(agent))
      return `${agent} leaves the drained ${placement.host}`;
  }
  return undefined;
}
