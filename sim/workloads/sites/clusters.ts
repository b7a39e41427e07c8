import type { Program } from '../../engine/program.ts';
import { Timeline } from '../../engine/timeline.ts';
import { Trace } from '../../engine/trace.ts';
import type { Plan } from '../../faults/plan.ts';
import { type ClusterOptions, type ClusterWorkload, SimCluster } from '../../harness/cluster.ts';
import { counter, counterUntil } from '../../world/counter.ts';
import { newClusterPlan } from '../backup/new-cluster.ts';
import { countersWorkload } from '../counters/workload.ts';
import { withIdPrefix } from '../placement/picky-sets.ts';
import { builtinCodeOf, builtinType, filler, sharedCodeOf } from './checkers/sites-checker.ts';
import { crews } from './operators.ts';
import { SitesWorld } from './sites-world.ts';

/** The names of the clusters, with the prefix of their nodes' ids. */
const idPrefixes = { home: 'h', 'eu-1': 'a', 'us-1': 'b' };

const counters = Object.fromEntries(
  ['envoy', 'roamer', filler, ...Object.keys(crews), builtinType].map((type) => [type, counter]),
);

/**
 * A cluster among others: an ordinary one, with all its checkers.
 *
 * A model of the other side would hide the defects that come from its elections, disks and recoveries.
 */
export class NamedSimulation extends SimCluster {
  readonly name: string;

  constructor(name: string, plan: Plan, workloads: readonly ClusterWorkload[], options: ClusterOptions) {
    super({ ...plan, seed: `${plan.seed}/${name}` }, workloads, options);
    this.name = name;
    const { hasBuiltinType, movesBuiltinType } = plan.remoteSites ?? {};
    const codeOf = movesBuiltinType ? sharedCodeOf : builtinCodeOf;
    if (hasBuiltinType)
      this.aroundNode = (init, create) => create({ ...init, builtinTypes: new Map([[builtinType, codeOf(init.id)]]) });
  }
}

/**
 * A site has its own number of nodes, so it drops home's settings for bootstrapping. Only home deploys agents with
 * extensions or constraints, tallies and restored copies, since the checkers take agents of the same
 * name in two clusters for one agent.
 */
function planOfSite(ofHome: Plan, nodes: number): Plan {
  const { extensions, ...plan } = ofHome;
  for (const part of ['expect', 'growsTo', 'picky', 'tallies', 'backups'] as const) delete plan[part];
  return { ...plan, nodes, ...(extensions && { extensions: { ...extensions, deployments: [] } }) };
}

/**
 * Creates home and one or two sites from one plan. `sizes`: the number of nodes of each, home first. Beside `counter`,
 * which every cluster deploys for itself, they know the same program as the types `envoy`, `roamer`, the crews
 * and the built-in one.
 */
export function createClusters(
  plan: Plan,
  sizes: readonly number[],
  workloads: readonly ClusterWorkload[],
  programs: Readonly<Record<string, Program>> = {},
): SitesWorld<NamedSimulation> {
  const timeline = new Timeline();
  const trace = new Trace();
  const known = { ...counters, ...programs };
  const ofHome = { ...plan, ...(plan.picky && { picky: withIdPrefix(plan.picky, idPrefixes.home) }) };
  const clusters = Object.entries(idPrefixes)
    .slice(0, sizes.length)
    .map(([name, idPrefix], at) => {
      const nodes = sizes[at] as number;
      const { fillers, ...own } = at === 0 ? { ...ofHome, nodes } : planOfSite(plan, nodes);
      const { tight, filled = 0 } = plan.remoteSites ?? {};
      const agentsMax = tight?.cluster === at ? tight.agentsMax : plan.agentsMax;
      return new NamedSimulation(name, { ...own, agentsMax, ...(fillers && filled === at && { fillers }) }, workloads, {
        programs: known,
        shared: { timeline, trace, idPrefix },
      });
    });
  for (const cluster of clusters) {
    const own = new Set(cluster.of(countersWorkload).load.agents);
    cluster.foreignAgents = () => [...cluster.ledger.agents.keys()].filter((agent) => !own.has(agent));
  }
  shareEvidence(clusters);
  const [home, ...sites] = clusters;
  return new SitesWorld(home as NamedSimulation, sites);
}

/** Creates the empty cluster into which the backup of a lost one is restored. Its nodes are r1, r2, … */
export function createReplacement(
  all: SitesWorld<NamedSimulation>,
  lost: NamedSimulation,
  nodes: number,
): NamedSimulation {
  const { timeline, trace } = lost.world;
  // These settings give the nodes the runtimes and the built-in type that the restored agents need.
  const { remoteSites } = lost.plan;
  const plan = { ...newClusterPlan(lost.plan, nodes, lost.world), ...(remoteSites && { remoteSites }) };
  // Faults may have rolled out a counter that fails on purpose. It stopped failing when they ended, and must work here, too.
  const programs = { ...counters, counter: counterUntil(() => true) };
  const replacement = new NamedSimulation(lost.name, plan, lost.workloads, {
    programs,
    shared: { timeline, trace, idPrefix: 'r' },
  });
  shareEvidence([...all.clusters, replacement]);
  return replacement;
}

/** An answer at one cluster may rest on the disks of another. */
function shareEvidence(clusters: readonly NamedSimulation[]): void {
  for (const cluster of clusters) {
    const others = clusters.filter((other) => other !== cluster);
    cluster.acknowledgements.others = others.map(({ acknowledgements }) => acknowledgements);
    cluster.reads.others = others.map(({ reads }) => reads);
  }
}
