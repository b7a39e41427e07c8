import type { CodeSpec } from '../../../node/agents/model/agent-spec.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { strategyOf } from '../../../strategies/own-strategy.ts';
import { withStrategies } from '../../../strategies/registry.ts';
import type { Random } from '../../engine/random.ts';
import { addressIndexOf } from '../../engine/reach.ts';
import type { SimNode } from '../../world/host.ts';
import type { Declared } from '../../world/needs.ts';
import type { World } from '../../world/world.ts';

/** What the operator of a node has installed. */
export interface Installed {
  /** Whether `CONCLAVE_STRATEGIES` has the strategies of `customScores`. */
  hasStrategies: boolean;
  /** The code of the type `stock` in `CONCLAVE_TYPES`; none when omitted. */
  builtin?: string;
  /** The capabilities of its interpreters and images. */
  capabilities: string[];
}

/** The code that an operator sends for each type, and the capabilities that it needs. `stock` is built in. */
export const extensionTypes = {
  scored: { code: { source: 'scored' }, needs: [] },
  stock: { code: { source: 'uploaded' }, needs: [] },
  scripted: { code: { source: 'scripted', interpreter: 'python3' }, needs: ['interpreter:python3'] },
  boxed: { code: { container: { image: 'box:1', memoryMb: 64, cpus: 1, pids: 16 } }, needs: ['container:box:1'] },
} satisfies Record<string, { code: CodeSpec; needs: string[] }>;

const laterImage = 'box:2';

/** The later version of a type that needs a runtime, if the operator rolls one out. */
export function laterCode({ upgrades, changesImage }: ExtensionSettings, type: string): CodeSpec | undefined {
  if (!upgrades) return undefined;
  if (type === 'scripted') return { ...extensionTypes.scripted.code, source: 'scripted anew' };
  const change = changesImage ? { image: laterImage } : { memoryMb: 128 };
  return type === 'boxed' ? { container: { ...extensionTypes.boxed.code.container, ...change } } : undefined;
}

/** The capabilities that an agent always needs, and those that depend on the version which it runs. */
export function capabilitiesOf(
  { changesImage }: ExtensionSettings,
  type: Deployment['type'],
): Pick<Declared, 'capabilities' | 'byVersion'> {
  const { needs } = extensionTypes[type];
  if (type !== 'boxed' || !changesImage) return { capabilities: needs };
  return { capabilities: [], byVersion: [...needs, `container:${laterImage}`] };
}

export interface Deployment {
  /** Name of the agent or the group. No name is the beginning of another one. */
  name: string;
  type: keyof typeof extensionTypes;
  strategy: string;
  holders: number;
  /** Size of the group; a single agent when omitted. */
  replicas?: number;
  /** The request has no code, and the entry node adds its built-in one. */
  isBuiltin?: boolean;
  isAutonomous?: boolean;
  /** The default priority when omitted. */
  priority?: number;
  preempts?: boolean;
}

export interface ExtensionSettings {
  /** By the index of a node's address; further nodes begin the list again. */
  nodes: Installed[];
  deployments: Deployment[];
  /** Mean time between two actions of the operator, ms. */
  everyMs: number;
  /** Time after which a node reports that its container engine is down, ms. */
  engineDownAfterMs: number;
  /** Chance that an outage hits the container engines of all machines; 0 when omitted. */
  allEnginesChance?: number;
  /** Whether the operator rolls out `laterCode`, and the first code again. */
  upgrades?: boolean;
  /** Whether the later container has another image, which other nodes allow. Otherwise it has other limits. */
  changesImage?: boolean;
}

/** Draws the extensions of a run: one kind, and each other one in a quarter of the runs. */
export function drawExtensions(random: Random, nodes: number): ExtensionSettings {
  const kinds = [drawScored, drawStock, drawRuntimes];
  const sure = random.pick(kinds);
  const deployments = kinds.flatMap((kind) => (kind === sure || random.chance(0.25) ? kind(random) : []));
  const [strategiesChance, builtins] = [random.pick([1, 0.6, 0.6]), random.pick([['a'], ['a', 'b'], ['a', 'b', '']])];
  const upgrades = random.fork('upgrades').chance(0.5);
  const changesImage = upgrades && random.fork('image').chance(0.5);
  const installed = Array.from({ length: nodes }, (_, index): Installed => {
    // The first node has every runtime and the built-in type, so that a deployment can be carried out.
    const builtin = index === 0 ? 'a' : random.pick(builtins);
    const runtimes = [...extensionTypes.scripted.needs, ...extensionTypes.boxed.needs];
    if (changesImage) runtimes.push(`container:${laterImage}`);
    return {
      hasStrategies: random.chance(strategiesChance),
      ...(builtin !== '' && { builtin: `built-in ${builtin}` }),
      capabilities: runtimes.filter(() => index === 0 || random.chance(0.6)),
    };
  });
  // Production waits for 10 s, which few outages of a short run would outlast.
  return {
    nodes: installed,
    deployments: deployments.map((each) => ({ ...each, ...drawPriority(random.fork(`priority of ${each.name}`)) })),
    everyMs: random.pick([400, 1_500]),
    engineDownAfterMs: random.pick([500, 10_000]),
    allEnginesChance: random.fork('all engines').pick([0, 0.5, 1]),
    upgrades,
    changesImage,
  };
}

/** Most agents of other clients have the default priority, so agents with priority 9 could preempt them. */
const drawPriority = (random: Random): Partial<Deployment> =>
  random.pick([{}, { priority: 0 }, { priority: 9, preempts: true }, { priority: 9, preempts: true }]);

/** The same extensions without priorities and preemption. */
export const withoutPriorities = (settings: ExtensionSettings): ExtensionSettings => ({
  ...settings,
  deployments: settings.deployments.map(({ priority: _priority, preempts: _preempts, ...deployment }) => deployment),
});

const drawDeployment = (
  random: Random,
  type: Deployment['type'],
  suffix: string,
  more: Partial<Deployment> = {},
): Deployment => ({
  name: `${type}-${suffix}`,
  type,
  strategy: 'least_loaded',
  holders: random.pick([1, 3, 3]),
  ...(random.chance(0.3) && { isAutonomous: true }),
  ...more,
});

const drawGroup = (random: Random): Partial<Deployment> =>
  random.chance(0.5) ? { replicas: random.pick([1, 2]) } : {};

function drawScored(random: Random): Deployment[] {
  const strategy = (): string => random.pick(['newest', 'faulty', 'faulty', 'faulty=1,least_loaded=2']);
  return [
    drawDeployment(random, 'scored', 'a', { strategy: strategy() }),
    drawDeployment(random, 'scored', 'b', { strategy: strategy(), ...drawGroup(random) }),
  ];
}

/** Only the last deployment may be a group, whose agents get the code that the type has when they are created. */
const drawStock = (random: Random): Deployment[] => [
  drawDeployment(random, 'stock', 'a', { isBuiltin: true }),
  drawDeployment(random, 'stock', 'b', { isBuiltin: random.chance(0.5) }),
  drawDeployment(random, 'stock', 'c', { isBuiltin: true, ...drawGroup(random) }),
];

const drawRuntimes = (random: Random): Deployment[] => [
  drawDeployment(random, 'scripted', 'a', drawGroup(random)),
  drawDeployment(random, 'boxed', 'a', drawGroup(random)),
];

/** What is installed at an address. */
export const installedAt = ({ nodes }: ExtensionSettings, index: number): Installed =>
  nodes[index % nodes.length] as Installed;

export const installedOn = (settings: ExtensionSettings, world: World, node: string): Installed =>
  installedAt(settings, addressIndexOf(world.host(node).profile));

/** The deployment of an agent, or of its branch; undefined for the agents of other clients. */
export const deploymentFor = ({ deployments }: ExtensionSettings, agent: string): Deployment | undefined =>
  deployments.find(({ name }) => agent.startsWith(name));

/** Checks the extensions in a replay file. */
export function areExtensions(settings: ExtensionSettings | null): boolean {
  if (!Array.isArray(settings?.nodes) || !Array.isArray(settings.deployments)) return false;
  const { nodes, deployments, everyMs, engineDownAfterMs, allEnginesChance = 0, upgrades, changesImage } = settings;
  if (![upgrades, changesImage].every((flag) => typeof (flag ?? false) === 'boolean')) return false;
  const areNodes = nodes.length > 0 && nodes.every((node) => Array.isArray(node?.capabilities));
  const isDeployment = (deployment: Deployment): boolean =>
    typeof deployment?.name === 'string' &&
    Object.hasOwn(extensionTypes, deployment.type) &&
    Number.isInteger(deployment.priority ?? 0);
  return areNodes && deployments.every(isDeployment) && everyMs > 0 && engineDownAfterMs >= 0 && allEnginesChance >= 0;
}

const numberOf = (node: NodeId): number => Number(node.slice(1));

function fail(): never {
  throw new Error('a mistake in the strategy');
}

/** What the faulty strategy does for a node, by the node's number, and the score that this counts as. */
const mistakes: readonly [() => unknown, number][] = [
  [() => -3, 0],
  [fail, 0],
  [() => Number.NaN, 0],
  [() => 0.5, 0.5],
  [() => Number.POSITIVE_INFINITY, 1],
  [() => 'high', 0],
  [() => undefined, 0],
];
const mistakeAt = (node: NodeId) => mistakes[numberOf(node) % mistakes.length] ?? fail();
const newest = (node: NodeId): number => 1 - 1 / numberOf(node);

/** The score, 0 to 1, that each custom strategy must give a node. */
export const customScores: Readonly<Record<string, (node: NodeId) => number>> = {
  newest,
  faulty: (node) => mistakeAt(node)[1],
};

const strategies = [
  strategyOf({ name: 'newest', score: ({ node }) => newest(node) }),
  strategyOf({ name: 'faulty', score: ({ node }) => mistakeAt(node)[0]() as number, why: fail }),
];

/** Gives a node the custom strategies. Production keeps them for each process, and the simulated nodes share one. */
export const withCustomStrategies = (node: SimNode): SimNode => ({
  handle: (event, at) => withStrategies(strategies, () => node.handle(event, at)),
  ...(node.handleAll && {
    handleAll: (events, at) => withStrategies(strategies, () => node.handleAll?.(events, at) ?? []),
  }),
  lastMessages: (code, reason, at) => node.lastMessages?.(code, reason, at) ?? [],
  leader: () => node.leader?.(),
});
