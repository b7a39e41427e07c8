import { majorityOf } from '../../../consensus/quorum.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { Affinity } from '../../../strategies/need.ts';
import type { Random } from '../../engine/random.ts';
import type { Plan } from '../../faults/plan.ts';
import type { Needs } from '../../world/needs.ts';
import { filler } from './checkers/sites-checker.ts';
import type { RemoteSites } from './settings.ts';

/** Probability that one cluster has little capacity, and also that the roamers have constraints. */
const scarceChance = 0.12;
/** Capacity on a bare majority of a tight site: for the owner's agent, the envoy and both roamers. */
const majorityAgents = 4;

const required = (kind: Affinity['kind'], to: string, weight: number): Needs => ({
  capabilities: [],
  affinities: [{ kind, to, weight, required: true }],
});

/** Both roamers fit at a home of three nodes. Tolerations and ports are missing, since no site accepts them. */
const needs: readonly Needs[] = [
  // One node of each cluster has it.
  { capabilities: ['npu'] },
  // A site of one node never has a place for these two.
  required('label', 'disk=ssd', 100),
  required('type', 'envoy', -100),
  // Home's orders take the places away, and give them back.
  required('type', 'crew', -100),
  // The roamers compete for a site of one node.
  { capabilities: [], perNodeMax: 1, spread: { skewMax: 1 } },
  { capabilities: ['gpu>=2'], resources: { memory: 600 } },
];

/** Draws a tight cluster or constraints for the roamers, but not both: a roamer might then wait for ever, by design. */
export function drawScarcity(
  random: Random,
  plan: Partial<Plan> & Pick<Plan, 'nodes'>,
  sites: RemoteSites,
): Pick<RemoteSites, 'tight' | 'roamerNeeds'> {
  const draw = random.next();
  // A take-over demands capacity for all that it orders and moves.
  if (draw >= 2 * scarceChance || sites.takeOver) return {};
  if (draw < scarceChance) {
    // These agents of home count on capacity.
    const isHomeBusy = plan.picky ?? plan.extensions ?? plan.tallies ?? plan.backups;
    const cluster = random.pick(isHomeBusy ? [1, 2] : [0, 0, 0, 0, 1, 2]);
    const nodes = [plan.nodes, ...sites.nodes][cluster] as number;
    return { tight: { cluster, agentsMax: Math.max(2, Math.ceil(majorityAgents / majorityOf(nodes))) } };
  }
  if (plan.picky || plan.nodes < 3) return {};
  // The oracle does not know what the crews reserve. Ordered agents of the built-in type have no limit for each node, so
  // they may be placed beside a roamer.
  const isJudged = ({ resources, perNodeMax }: Needs): boolean =>
    !(resources && sites.variesRuntimes) && !(perNodeMax && sites.movesBuiltinType);
  return { roamerNeeds: random.pick(needs.filter(isJudged)) };
}

/**
 * The request that fills a cluster with capacity for `replicas` agents. The fillers that wait take any capacity that
 * gets free.
 */
export const filling = (replicas: number): Operation => ({
  type: 'setGroup',
  group: filler,
  agentType: filler,
  source: 'simulated',
  replicas,
  strategy: 'least_loaded',
  capabilities: [],
  holders: 1,
});

export const emptying: Operation = { type: 'deleteGroup', group: filler };
