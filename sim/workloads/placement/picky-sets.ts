import type { Affinity } from '../../../strategies/need.ts';
import type { Random } from '../../engine/random.ts';
import { varyingType } from '../../faults/operators.ts';
import type { Declared, Needs, Traits } from '../../world/needs.ts';
import { deployStrategies } from '../../world/operators.ts';

/** Agents with one declaration. They are named after their type: `picky-a-1`, `picky-a-2`, … */
export interface PickySet {
  type: string;
  count: number;
  strategy: string;
  holders: number;
  needs: Needs;
  priority: number;
  preempts?: boolean;
  together?: boolean;
  isAutonomous?: boolean;
  isGroup?: boolean;
  /** A required affinity that the operator adds to the group. */
  later?: Affinity;
}

/** Two gangs that differ only in their priority. They need the node of the `gate`, which has capacity for one of them. */
export interface Rivals {
  /** In the order of their declaration. */
  gangs: PickySet[];
  gate: PickySet;
}

export interface PickySettings {
  /** The traits of the nodes by the index of their address; further nodes have none. */
  nodes: Traits[];
  sets: PickySet[];
  /** Sets with a spread or a preference, which only a healthy cluster is bound to meet. */
  probes: PickySet[];
  /** A group whose declaration keeps changing, whatever its needs and priority are here; none when omitted. */
  varying?: PickySet;
  /** Whether that group runs without requirements, and then gets some that no node meets. */
  endsUnmet?: true;
  /** Gangs that compete for capacity in the end; none when omitted. */
  rivals?: Rivals;
  /** Mean time between two commands, ms. */
  everyMs: number;
  /** Time for which a replica of autonomous agents is cut off after the faults, ms; none when omitted. */
  cutOffMs?: number;
}

const setTypes = ['picky-a', 'picky-b', 'picky-c'];
const probeTypes = { near: 'picky-near', spread: 'picky-spread' };
const rivalTypes = { low: 'picky-low', high: 'picky-high', gate: 'picky-gate' };
export const pickyTypes = [...setTypes, ...Object.values(probeTypes), ...Object.values(rivalTypes), varyingType];

/** Long enough for a node to give up on the majority and to start its branches, ms. */
const cutOffMs = 4_500;

/** The last two tolerate no taint: another value, and a part of the key. */
const tolerations = ['repair', 'repair', 'repair=soon', 'repair=late', 'rep'];

/** Draws the traits of the nodes and the sets. `sites`: the number of sites that the nodes are on. */
export function drawPicky(random: Random, nodes: number, sites: number): PickySettings {
  const places = placesOf(nodes, sites);
  const types = setTypes.slice(0, random.pick([2, 3]));
  const sets = types.map((type, at) => drawSet(random.fork(type), type, places, types.slice(0, at)));
  const probes = drawProbes(random.fork('probes'), places);
  const traits = drawTraits(random.fork('nodes'), nodes, types);
  const everyMs = random.pick([500, 2_000]);
  const picky = { nodes: traits, sets, probes, everyMs, ...(random.chance(0.6) && { cutOffMs }) };
  return withVarying(random.fork('varying group'), { ...picky, ...drawRivals(random.fork('rivals')) });
}

/** Adds the varying group to half of the runs, and to some nodes plenty of a resource that only this group uses. */
function withVarying(random: Random, picky: PickySettings): PickySettings {
  if (!random.chance(0.5)) return picky;
  const nodes = picky.nodes.map((node) =>
    random.chance(0.5) ? { ...node, capacity: { ...node.capacity, shelf: 100 } } : node,
  );
  const drawn = { count: random.pick([3, 5]), strategy: random.pick(deployStrategies), holders: random.pick([1, 3]) };
  const varying = { type: varyingType, ...drawn, needs: { capabilities: [] }, priority: 5 };
  return { ...picky, nodes, varying, ...(random.chance(0.3) && { endsUnmet: true }) };
}

/** Draws the next needs of the varying group. Whether a node meets them does not depend on the agents there. */
export function drawVaryingNeeds(random: Random): Needs {
  return random.pick<Needs>([
    { capabilities: [] },
    { capabilities: ['gpu>=2'] },
    { capabilities: ['npu'] },
    { capabilities: [], resources: { shelf: random.pick([1, 2]) } },
    { capabilities: [], affinities: [required({ kind: 'label', to: 'disk=ssd', sign: random.pick([1, -1]) })] },
  ]);
}

/** Fewer than half of the nodes are tainted or dedicated, so that every majority has a node for the other workloads. */
function drawTraits(random: Random, nodes: number, types: readonly string[]): Traits[] {
  const indexes = Array.from({ length: nodes }, (_, index) => index);
  const restricted = random.shuffle(indexes).slice(0, Math.min(2, Math.floor((nodes - 1) / 2)));
  return indexes.map((index) => {
    const kind = restricted.includes(index) ? random.pick(['tainted', 'tainted', 'dedicated', 'both']) : 'open';
    return {
      labels: random.pick([[], ['disk=ssd'], ['disk=ssd'], ['disk=hdd']]),
      taints: kind === 'tainted' || kind === 'both' ? [random.pick(['repair', 'repair=soon'])] : [],
      dedicated: kind === 'dedicated' || kind === 'both' ? [random.pick(types)] : [],
      capacity: { cpu: random.pick([1_000, 2_000]), ...(random.chance(0.75) && { licence: random.pick([1, 2]) }) },
    };
  });
}

type Target = Pick<Affinity, 'kind' | 'to'> & { sign: 1 | -1 };

/** The affinities to places that leave some nodes, in most runs. */
function placesOf(nodes: number, sites: number): Target[] {
  const places: Target[] = [
    { kind: 'label', to: 'disk=ssd', sign: 1 },
    { kind: 'label', to: 'disk', sign: 1 },
    { kind: 'label', to: 'disk=hdd', sign: -1 },
    { kind: 'site', to: 'site-1', sign: 1 },
    { kind: 'node', to: 'n1', sign: -1 },
    { kind: 'node', to: `n${nodes}`, sign: 1 },
  ];
  return sites > 1 ? [...places, { kind: 'site', to: 'site-2', sign: -1 }] : places;
}

const companyOf = (type: string): Target[] =>
  ([1, -1] as const).flatMap((sign) => [
    { kind: 'type', to: type, sign },
    { kind: 'agent', to: `${type}-1`, sign },
  ]);

const preferred = ({ kind, to, sign }: Target): Affinity => ({ kind, to, weight: 100 * sign });
const required = (target: Target): Affinity => ({ ...preferred(target), required: true });

/** Each constraint is in few sets: with all of them at once an agent would fit nowhere. */
function drawNeeds(random: Random, places: readonly Target[], company: readonly Target[]): Needs {
  const affinities = [
    ...(random.chance(0.3) ? [required(random.pick(places))] : []),
    ...(random.chance(0.35) ? [required(random.pick(company))] : []),
    ...(random.chance(0.3) ? [preferred(random.pick([...places, ...company]))] : []),
  ];
  return {
    capabilities: random.chance(0.15) ? ['gpu>=2'] : [],
    ...(random.chance(0.5) && { resources: random.pick([{ licence: 1 }, { cpu: 700 }, { cpu: 400, licence: 1 }]) }),
    ...(random.chance(0.35) && { ports: [9_000] }),
    ...(random.chance(0.5) && { tolerations: [random.pick(tolerations)] }),
    ...(affinities.length > 0 && { affinities }),
    ...(random.chance(0.2) && { spread: { skewMax: 1 } }),
    ...(random.chance(0.3) && { perNodeMax: random.pick([1, 1, 2]) }),
  };
}

function drawSet(random: Random, type: string, places: readonly Target[], earlier: readonly string[]): PickySet {
  const company: Target[] = [{ kind: 'type', to: type, sign: -1 }, ...earlier.flatMap(companyOf)];
  const isGroup = random.chance(0.5);
  const together = random.chance(0.3);
  return {
    type,
    count: random.pick([2, 2, 3]),
    strategy: random.pick(deployStrategies),
    holders: random.pick([1, 2, 3, 3]),
    needs: drawNeeds(random, places, company),
    priority: random.pick([0, 5, 9]),
    // A gang cannot preempt.
    ...(together ? { together } : random.chance(0.6) && { preempts: true }),
    ...(random.chance(0.5) && { isAutonomous: true }),
    ...(isGroup && { isGroup }),
    ...(isGroup && random.chance(0.5) && { later: required(random.pick(places)) }),
  };
}

function drawProbes(random: Random, places: readonly Target[]): PickySet[] {
  const common = { holders: 1, priority: 5 };
  const needs = { capabilities: [], tolerations: [random.pick(tolerations)] };
  const affinities = [preferred(random.pick([...places, ...companyOf('picky-a')]))];
  const spread = { skewMax: random.pick([1, 1, 2]) };
  // This strategy fills one node after the other, so only the constraint spreads the agents.
  const packing = 'resource_optimal';
  return [
    { ...common, type: probeTypes.near, count: 1, strategy: 'affinity_based', needs: { ...needs, affinities } },
    { ...common, type: probeTypes.spread, count: 4, strategy: packing, needs: { ...needs, spread } },
  ];
}

function drawRivals(random: Random): { rivals: Rivals } | undefined {
  if (!random.chance(0.4)) return undefined;
  const common = { strategy: random.pick(deployStrategies), holders: 1 };
  const affinities = [required({ kind: 'type', to: rivalTypes.gate, sign: 1 })];
  const needs = { capabilities: [], resources: { memory: 400 }, affinities };
  const gang = { ...common, count: 2, needs, together: true, isGroup: true };
  const gangs = random.shuffle([
    { ...gang, type: rivalTypes.low, priority: 0 },
    { ...gang, type: rivalTypes.high, priority: 9 },
  ]);
  const gate = { ...common, type: rivalTypes.gate, count: 1, needs: { capabilities: [] }, priority: 5 };
  return { rivals: { gangs, gate } };
}

/** The same settings for a cluster whose node ids have another prefix. */
export function withIdPrefix(picky: PickySettings, prefix: string): PickySettings {
  const renamed = (one: Affinity): Affinity => (one.kind === 'node' ? { ...one, to: prefix + one.to.slice(1) } : one);
  const inSet = ({ needs, later, ...set }: PickySet): PickySet => ({
    ...set,
    needs: { ...needs, ...(needs.affinities && { affinities: needs.affinities.map(renamed) }) },
    ...(later && { later: renamed(later) }),
  });
  return { ...picky, sets: picky.sets.map(inSet), probes: picky.probes.map(inSet) };
}

/** The set of an agent; undefined for the agents of other clients. */
export const setOf = ({ sets, probes, varying, rivals }: PickySettings, agent: string): PickySet | undefined =>
  [...sets, ...probes, varying, ...(rivals?.gangs ?? []), rivals?.gate].find(
    (set) => set && agent.startsWith(set.type),
  );

/** A group that grows creates a smaller gang, so only a deployment has one of a known size. */
export const declaredBy = ({ needs, priority, preempts, together, isGroup, count, later }: PickySet): Declared => ({
  ...needs,
  priority,
  preempts,
  gang: together && !isGroup ? count : undefined,
  later,
});
