import type { Event } from '../../node/kernel/interface/event.ts';
import type { Instant, Node, NodeInit } from '../../node/node.ts';
import { drawConsensusPlan } from '../consensus/plan.ts';
import { ConsensusSimulation } from '../consensus/simulation.ts';
import { Timeline } from '../engine/timeline.ts';
import { faults } from '../faults/catalog.ts';
import type { Plan } from '../faults/plan.ts';
import { drawPlan, runPlan, runSeed, Simulation } from '../workloads/all.ts';
import type { TallySettings } from '../workloads/branches/tallies.ts';
import type { SimNode } from '../world/host.ts';
import type { Verdict } from '../world/verdict.ts';

/** Everything that one process of a node was given. */
interface Life {
  init: NodeInit;
  create(init: NodeInit): Node;
  draws: number[];
  turns: { events: readonly Event[]; at: Instant }[];
}

/**
 * The inputs of the nodes in a run. Their replay does the work of the production code without network, disks, clients
 * and checkers, so no simulator can run that seed faster. New keys and the tasks of stolen nodes are not recorded, so a
 * replay may differ a little.
 */
export class NodeInputs {
  /** Number of effects that the nodes returned in the run. */
  effects = 0;
  readonly #lives: Life[] = [];

  /** The simulation must not have begun. */
  constructor(simulation: Simulation) {
    simulation.aroundNode = (init, create) => this.#record({ init, create, draws: [], turns: [] });
  }

  #record(life: Life): SimNode {
    const { init, create, draws, turns } = life;
    const random = (): number => {
      const draw = init.random();
      draws.push(draw);
      return draw;
    };
    const node = create({ ...init, random });
    this.#lives.push(life);
    const handleAll = (events: readonly Event[], at: Instant) => {
      turns.push({ events, at });
      const effects = node.handleAll(events, at);
      this.effects += effects.length;
      return effects;
    };
    return {
      handleAll,
      handle: (event, at) => handleAll([event], at),
      lastMessages: node.lastMessages.bind(node),
      leader: node.leader.bind(node),
    };
  }

  /** Gives the same inputs to new nodes, one process after the other. Returns the number of their effects. */
  replay(): number {
    let effects = 0;
    for (const { init, create, draws, turns } of this.#lives) {
      let drawn = 0;
      const node = create({ ...init, random: () => draws[drawn++] ?? 0 });
      for (const { events, at } of turns) effects += node.handleAll(events, at).length;
    }
    return effects;
  }
}

/** Time and work of one measured simulation. */
export interface Speed {
  virtualMs: number;
  realMs: number;
  steps: number;
  /** Number of acknowledged tasks or commands. */
  acknowledged: number;
}

/**
 * One in this many of the planned faults is kept. All kinds occur at their highest rate in this plan, and the
 * cluster needs time between them to do work.
 */
const strikesKept = 12;

/** Measures consensus alone: five nodes under load, without faults. */
export function consensusSpeed(seed: string): Speed {
  const workload = { clients: 4, thinkMsMin: 100, thinkMsMax: 700 };
  const { pressure: _none, ...plan } = drawConsensusPlan(seed, { nodes: 5, minutes: 5, faults: [], workload });
  return timed(() => ran(new ConsensusSimulation(plan).verdict()));
}

/**
 * Measures the whole system: five nodes, twenty agents with a task every other second each, every kind of fault, all
 * checkers.
 */
export function clusterSpeed(seed: string): Speed {
  const workload = { agents: 20, clients: 20, thinkMsMin: 1_200, thinkMsMax: 2_800, holders: 3, ttlMs: 3_000 };
  const drawn = drawPlan(seed, { nodes: 5, minutes: 2, everything: true, workload });
  // The plan has the default settings and no flood, since the size of the log and a flood would change the result.
  const { flood: _none, ...tallies } = drawn.tallies as TallySettings;
  const plan: Plan = {
    ...drawn,
    tallies,
    settings: {},
    mixedSettings: {},
    agentsMax: 100,
    strikes: drawn.strikes.filter(({ kind }) => faults[kind].group !== 'aimed').filter((_, i) => i % strikesKept === 0),
  };
  return timed(() => ran(runPlan(plan)));
}

/** Measures the whole system without faults: 100 nodes and 1,000 active agents with tasks. */
export function cluster100Speed(seed: string): Speed {
  const workload = { agents: 1_000, clients: 50, thinkMsMin: 600, thinkMsMax: 1_400, holders: 3 };
  const drawn = drawPlan(seed, { nodes: 100, minutes: 1, faults: [], workload });
  const simulation = new Simulation({ ...drawn, agentsMax: 100, startSpreadMs: 1_000, faultsFromStart: false });
  simulation.begin();
  const { world, oracle } = simulation;
  const before = { steps: world.trace.count, acknowledged: oracle.acknowledgedCount() };
  return timed(() => {
    world.runFor(calmMs);
    return {
      virtualMs: calmMs,
      steps: world.trace.count - before.steps,
      acknowledged: oracle.acknowledgedCount() - before.acknowledged,
    };
  });
}

const calmMs = 10_000;

/** Time and work of several seeds of a swarm together. */
export interface SeedsSpeed {
  seeds: number;
  virtualMs: number;
  realMs: number;
  steps: number;
}

/** Measures the seeds of a swarm, one after the other, for `forMs`. */
export const seedsSpeed = (first: number, forMs: number): SeedsSpeed =>
  sumOfSeeds(first, forMs, (seed) => timed(() => ran(runSeed(seed))));

/** A replay with more effects than this multiple of its run's has diverged, and is no lower bound. */
const replayExcessMax = 1.05;

/** Measures the lower bound of `seedsSpeed`: the time that the nodes alone need for the inputs of such seeds. */
export const nodesAloneSpeed = (first: number, forMs: number): SeedsSpeed =>
  sumOfSeeds(first, forMs, (seed) => {
    const simulation = new Simulation(drawPlan(seed));
    const inputs = new NodeInputs(simulation);
    const work = ran(simulation.verdict());
    return timed(() => {
      const effects = inputs.replay();
      if (effects > inputs.effects * replayExcessMax)
        throw new Error(`the replay of seed ${seed} had ${effects} effects, and its run ${inputs.effects}`);
      return work;
    });
  });

function sumOfSeeds(first: number, forMs: number, measure: (seed: string) => Speed): SeedsSpeed {
  const untilMs = performance.now() + forMs;
  const sum = { seeds: 0, virtualMs: 0, realMs: 0, steps: 0 };
  for (; performance.now() < untilMs; sum.seeds++) {
    const { virtualMs, realMs, steps } = measure(String(first + sum.seeds));
    sum.virtualMs += virtualMs;
    sum.realMs += realMs;
    sum.steps += steps;
  }
  return sum;
}

/**
 * Measures the lower bound: the same number of events without any work, scheduled and taken one by one as in a
 * world.
 */
export function emptySpeed(steps: number): Speed {
  return timed(() => {
    const timeline = new Timeline();
    const plannedMax = 200;
    let left = steps;
    const again = (): void => {
      if (left-- > 0) timeline.after(1, again);
    };
    for (let i = 0; i < plannedMax; i++) again();
    while (timeline.step()) continue;
    return { virtualMs: 0, steps, acknowledged: 0 };
  });
}

function ran({ seed, ok, virtualMs, steps, counts, violation }: Verdict): Omit<Speed, 'realMs'> {
  if (!ok) throw new Error(`seed ${seed} broke a promise: ${violation?.checker}: ${violation?.what}`);
  return { virtualMs, steps, acknowledged: counts['acknowledged'] ?? 0 };
}

function timed(run: () => Omit<Speed, 'realMs'>): Speed {
  const startMs = performance.now();
  return { ...run(), realMs: performance.now() - startMs };
}
