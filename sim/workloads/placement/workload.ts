import type { Random } from '../../engine/random.ts';
import { faults, type Strike } from '../../faults/catalog.ts';
import { varyingType } from '../../faults/operators.ts';
import { type Plan, smallMax } from '../../faults/plan.ts';
import { foundingMs } from '../../faults/strikes.ts';
import { dropping, droppingFrom, isCount, type Simplification, type Workload } from '../../harness/workload.ts';
import { admissionsWorkload } from '../access/workload.ts';
import { plainTally, tally } from '../branches/tally.ts';
import { AllOrNone, AsDeclared, JustPreemption } from './checkers.ts';
import { PickyOperator } from './picky-operator.ts';
import { declaredBy, drawPicky, type PickySet, type PickySettings, pickyTypes, setOf } from './picky-sets.ts';
import { deploySpreadAgents, Spread, spreadType } from './spread.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Nodes with labels, taints and counted resources, and agents with constraints; none when omitted. */
    picky?: PickySettings;
    /** Number of agents of a new type that are deployed at the end, to see where they are placed; none when omitted. */
    spreadAgents?: number;
  }
}

/** Nodes with labels, taints and counted resources, and an operator whose agents have constraints. */
export const placementWorkload: Workload = {
  // Taints would leave too little capacity where nodes are nearly full or agents depend on registrants, and an
  // invitation replaces the site and the labels of a node.
  adapt(draw, plan) {
    const random = draw.random.fork('picky');
    const { nodes, sites = 1, agentsMax, admissions, registrants } = plan;
    if (!draw.isOrdinary || agentsMax < 100 || admissions || registrants?.remoteAgents || !random.chance(0.5))
      return plan;
    const picky = drawPicky(random, nodes, sites);
    const strikes = picky.varying ? withDrains(random.fork('drains'), plan) : plan.strikes;
    // The probes take the place of the agents that are spread at the end, whose checker knows no taints.
    return { ...plan, spreadAgents: 0, picky, strikes };
  },
  validate: ({ picky }) => ({ picky: picky === undefined || isPicky(picky) }),
  simplifications: [
    ...dropping('picky'),
    ...droppingFrom('picky', 'varying', 'endsUnmet', 'rivals'),
    (plan) => (plan.picky?.probes.length ? { ...plan, picky: { ...plan.picky, probes: [] } } : undefined),
    ...[2, 1, 0].map(
      (at): Simplification =>
        ({ picky, ...plan }) =>
          picky && picky.sets.length > Math.max(1, at)
            ? { ...plan, picky: { ...picky, sets: picky.sets.toSpliced(at, 1) } }
            : undefined,
    ),
  ],
  offers: ({ picky }, index) => ({ traits: picky?.nodes[index] }),
  programs: () => Object.fromEntries(pickyTypes.map((type) => [type, tally])),
  start({ world, plan: { picky }, ledger, eligibility }) {
    if (picky === undefined) return undefined;
    const asDeclared =
      picky.varying &&
      new AsDeclared({
        group: picky.varying.type,
        nowMs: () => world.nowMs,
        offered: (node) => eligibility.offered(node),
        raftIndexOf: (index) => ledger.raftIndexOf(index),
      });
    return {
      participants: [new PickyOperator(world, ledger, eligibility, picky)],
      checkers: [new AllOrNone(ledger, eligibility), new JustPreemption(ledger, eligibility), asDeclared],
      needsOf(agent) {
        const set = setOf(picky, agent);
        return set?.type === varyingType ? { capabilities: [], varies: true } : set && declaredBy(set);
      },
    };
  },
};

/** Agents that are deployed into the healthy cluster: more than one for each node, so that a node is chosen again. */
export const spreadWorkload: Workload = {
  draw: ({ random, wishes }, { nodes }) =>
    !wishes.guests && random.fork('spread agents').chance(0.4) && { spreadAgents: Math.min(nodes + 2, smallMax) },
  programs: () => ({ [spreadType]: plainTally }),
  start(cluster) {
    const {
      world,
      plan: { spreadAgents: count },
      ledger,
    } = cluster;
    if (!count) return undefined;
    const { asInvited } = cluster.of(admissionsWorkload);
    const spread = new Spread(ledger, (node) => {
      const { profile } = world.host(node);
      return { ...profile, site: asInvited.siteOf(node) ?? profile.site };
    });
    return {
      participants: [{ judge: (withinMs) => deploySpreadAgents(world, ledger, count, withinMs) }],
      checkers: [spread],
      lateAgents: () => [...ledger.agents].flatMap(([agent, { type }]) => (type === spreadType ? [agent] : [])),
    };
  },
};

/** The plan's strikes and three drains of hosts of the varying group, which other drains seldom meet. */
function withDrains(random: Random, { strikes, faultsMs, faultsFromStart }: Plan): Strike[] {
  const fromMs = faultsFromStart ? foundingMs : 0;
  const drains = Array.from({ length: faultsMs > fromMs ? 3 : 0 }, (): Strike => {
    const atMs = Math.floor(random.between(fromMs, faultsMs));
    const lastsMs = faults.evacuate.lastsMsMin;
    return { atMs, kind: 'evacuate', lastsMs, draw: random.below(2 ** 31), variant: 'varyingHost' };
  });
  return [...strikes, ...drains].sort((a, b) => a.atMs - b.atMs || a.draw - b.draw);
}

function isPicky(picky: PickySettings | null): boolean {
  if (!Array.isArray(picky?.nodes) || !Array.isArray(picky.sets) || !Array.isArray(picky.probes)) return false;
  const { nodes, sets, probes, varying, rivals, endsUnmet = true, everyMs, cutOffMs = 0 } = picky;
  if (!isCount(cutOffMs, 1e9) || endsUnmet !== true) return false;
  const isSet = (set: PickySet): boolean =>
    pickyTypes.includes(set?.type) && isCount(set.count, 100) && Array.isArray(set.needs?.capabilities);
  if (varying !== undefined && !isSet(varying)) return false;
  if (rivals !== undefined && !(Array.isArray(rivals?.gangs) && [...rivals.gangs, rivals.gate].every(isSet)))
    return false;
  const areNodes = nodes.every((node) => [node?.labels, node?.taints, node?.dedicated].every(Array.isArray));
  return areNodes && sets.length > 0 && [...sets, ...probes].every(isSet) && isCount(everyMs, 1e9) && everyMs > 0;
}
