import type { Operation } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { noBytes } from '../../node/lib/bytes.ts';
import { type Demand, type Demanding, demandOf, type Majority } from '../clients/demand.ts';
import { Violation } from '../engine/checker.ts';
import type { Ledger } from '../oracle/ledger.ts';
import type { World } from '../world/world.ts';
import type { OneLeaderPerTerm } from './anytime/one-leader-per-term.ts';
import { expectSteady } from './eventually-steady.ts';
import { LeaderChangeReasons } from './leader-change-reasons.ts';
import { partlyReached } from './partly-reached.ts';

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
 * Every client must get on in a majority that has settled. Then the leader must stay, and the clients must get on once
 * more, with work that begins halfway through that time.
 */
export function expectMajorityProgress(init: MajorityProgressInit): void {
  const { world, ledger, leaders, majority, removed } = init;
  // A removed node is no member, so it excuses nothing, however long it knocks.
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
