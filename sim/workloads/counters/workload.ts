import type { Random } from '../../engine/random.ts';
import type { FaultKind } from '../../faults/catalog.ts';
import type { Plan } from '../../faults/plan.ts';
import type { Actor } from '../../harness/actor.ts';
import { settleWithinMs } from '../../harness/run.ts';
import { areScalars, type Workload } from '../../harness/workload.ts';
import { OwnProgress } from '../../invariants/tasks.ts';
import { counterUntil } from '../../world/counter.ts';
import { type CounterSettings, Counters } from './counters.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** The counter agents and their clients, which every run has. */
    workload: Partial<CounterSettings>;
  }
  interface Wishes {
    workload?: Partial<CounterSettings>;
  }
}

/** Counter agents, whose answers are checked against a model. Faults and most other workloads act on these agents. */
export const countersWorkload: Workload<Actor & { load: Counters }> = {
  draw({ random, wishes, plot, isOn }) {
    // After an accepted loss the checkers identify tasks by their ids.
    const needsUniqueIds = isOn('holdersLost');
    return { workload: { ...drawCounters(random, plot, needsUniqueIds), ...wishes.workload } };
  },
  agentCount: ({ workload }) => workload.agents ?? 1,
  validate: ({ workload }) => ({ workload: areScalars(workload, ['remoteSpec']) }),
  simplifications: [
    (plan) => fewer(plan, 'agents', 1),
    (plan) => fewer(plan, 'agents', Math.floor((plan.workload.agents ?? 1) / 2)),
    (plan) => fewer(plan, 'clients', 1),
    (plan) => fewer(plan, 'clients', Math.floor((plan.workload.clients ?? 1) / 2)),
  ],
  programs: (cluster) => ({ counter: counterUntil(() => cluster.areFaultsOver) }),
  start({ world, plan, oracle, linearizable }) {
    const load = new Counters(world, oracle, plan.workload, linearizable.clients);
    return {
      load,
      checkers: plan.workload.progressChance ? [new OwnProgress()] : [],
      poke: (agent, entryNode) => load.poke([agent], entryNode),
      windDown() {
        for (const [i, agent] of load.agents.entries()) load.poke([agent], world.nodes[i % world.nodes.length]);
      },
      judge: () => load.judge(settleWithinMs),
    };
  },
};

function drawCounters(random: Random, plot: FaultKind | undefined, needsUniqueIds: boolean): Partial<CounterSettings> {
  // With two replicas an agent waits for an operator only when its host is missing as well.
  const fewest = plot === 'holdersLost' || plot === 'outrun' ? [3] : [2, 3];
  return {
    ...drawLoad(random.fork('workload')),
    sharedIdChance: needsUniqueIds ? 0 : random.fork('shared ids').pick([0, 0, 0.1]),
    ...(plot !== undefined && { holders: random.fork('few').pick(fewest) }),
  };
}

function drawLoad(random: Random): Partial<CounterSettings> {
  return {
    agents: random.pick([1, 2, 4, 8]),
    clients: random.pick([2, 4, 8]),
    holders: random.pick([1, 2, 2, 3, 3, 4, 5]),
    isolation: random.fork('isolation').pick(['agent', 'type']),
    strategy: random.pick(['round_robin', 'least_loaded']),
    ttlMs: random.pick([500, 3_000, 10_000]),
    thinkMsMin: 50,
    thinkMsMax: random.pick([200, 600]),
    burstChance: random.pick([0, 0.1, 0.3]),
    poisonChance: random.pick([0, 0, 0.01, 0.05]),
    cancelChance: random.pick([0, 0.05, 0.2]),
    sendChance: random.pick([0, 0.1, 0.3]),
    progressChance: random.fork('progress').pick([0, 0, 0, 0.5]),
  };
}

function fewer(plan: Plan, what: 'agents' | 'clients', count: number): Plan | undefined {
  const present = plan.workload[what] ?? 1;
  return count >= 1 && count < present ? { ...plan, workload: { ...plan.workload, [what]: count } } : undefined;
}
