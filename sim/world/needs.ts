import type { NodeId, Profile } from '../../node/kernel/wire/message.ts';
import type { Affinity, Constraints } from '../../strategies/need.ts';

/** Requirements of an agent on its node. They are checked here independently of the production code. */
export interface Needs extends Constraints {
  capabilities: readonly string[];
}

/** What the owner of an agent has declared about its placement. */
export interface Declared extends Needs {
  /** Undefined where the simulator does not know it. */
  priority?: number | undefined;
  preempts?: boolean | undefined;
  /** Number of agents that have to be placed together, this one included. */
  gang?: number | undefined;
  /** A required affinity that the agent's group gets at some time during the run. */
  later?: Affinity | undefined;
  /** Further capabilities, of which the agent needs those of the version that it runs or gets. */
  byVersion?: readonly string[];
  /** The agent's group may get any further requirements at any time, so no node is certain to take the agent. */
  varies?: true;
}

/** An agent that has capacity on a node, or asks for it. */
export interface Tenant extends Declared {
  name: string;
  type: string;
}

/** What a node offers to agents. */
export interface Offered extends Pick<Profile, 'site' | 'capabilities' | 'agentsMax'> {
  node: NodeId;
  labels: readonly string[];
  taints: readonly string[];
  dedicated: readonly string[];
  capacity: Readonly<Record<string, number>>;
}

/** The settings of a node that only some runs draw. */
export type Traits = Pick<Offered, 'labels' | 'taints' | 'dedicated' | 'capacity'>;

const nothing: Needs = { capabilities: [] };
const plain: Traits = { labels: [], taints: [], dedicated: [], capacity: {} };

/** The traits of a node that also has the label which some agents ask for. */
export const labelled = (traits = plain): Traits => ({ ...traits, labels: ['disk=ssd'] });

/**
 * Requirements of the agents that operators deploy, by their number. With `isTight` the first two agents do not fit on
 * one node, nor do the last two, which need one node in five: mostly only one of the two can be placed, and it may be
 * preempted.
 */
export function needsOf(number: number, isTight: boolean): Needs {
  if (!isTight) return number === 4 ? { capabilities: ['gpu>=2'] } : nothing;
  return number > 2 ? { capabilities: ['npu'], ports: [8_080] } : { ...nothing, resources: { memory: 600 } };
}

/** Converts requirements to the constraints of a deployment. */
export function constraintsOf(needs: Needs): Constraints {
  const { capabilities: _, ...constraints } = needs;
  return constraints;
}

/**
 * Every other machine has a GPU that is new enough, every fifth one an NPU, and each has memory for one agent that
 * requires memory. `installed`: the capabilities of its interpreters and images.
 */
export const offersOf = (
  index: number,
  traits = plain,
  installed: readonly string[] = [],
): Pick<Profile, 'capabilities' | 'offer'> => ({
  capabilities: [index % 2 === 0 ? 'gpu=2.1' : 'gpu=1.9', ...(index % 5 === 0 ? ['npu'] : []), ...installed],
  offer: {
    labels: [...traits.labels],
    taints: [...traits.taints],
    dedicated: [...traits.dedicated],
    capacity: Object.entries({ memory: 1_000, ...traits.capacity }).map(([name, amount]) => ({ name, amount })),
  },
});

export function offeredBy(node: NodeId, { site, capabilities, agentsMax, offer }: Profile): Offered {
  const capacity = Object.fromEntries(offer?.capacity.map(({ name, amount }) => [name, amount]) ?? []);
  return { ...plain, ...offer, node, site, capabilities, agentsMax, capacity };
}

/**
 * Returns why a node with the agents `others` cannot host one more, as the end of a sentence; undefined when the node
 * can. Affinities to other agents are left to `whyWrongCompany`: they hold only at the moment of a placement.
 */
export function whatIsMissing(agent: Tenant, offered: Offered, others: readonly Tenant[]): string | undefined {
  const wrong = whyUnsuitable(agent, offered) ?? whyNoCapacity(agent, offered, others);
  const agents = others.length + 1;
  if (wrong !== undefined || agents <= offered.agentsMax) return wrong;
  return `has ${agents} agents, at most ${offered.agentsMax} are allowed`;
}

/** Why a node cannot host the agent, whatever else runs there. */
export function whyUnsuitable(agent: Tenant, offered: Offered): string | undefined {
  const missing = agent.capabilities.filter((need) => !isMet(need, offered.capabilities));
  if (missing.length > 0) return `lacks ${missing.join(', ')}`;
  const taint = offered.taints.find((each) => !agent.tolerations?.some((toleration) => selects(toleration, each)));
  if (taint !== undefined) return `has the taint ${taint}`;
  const { dedicated } = offered;
  if (dedicated.length > 0 && !dedicated.includes(agent.type)) return `is dedicated to ${dedicated.join(', ')}`;
  return whyUnmet(agent.affinities?.filter((each) => !isToAgents(each)) ?? [], offered, []);
}

/** Why the ports, the resources or the limit per node leave no capacity for the agent beside the others. */
export function whyNoCapacity(agent: Tenant, { capacity }: Offered, others: readonly Tenant[]): string | undefined {
  const taken = agent.ports?.find((port) => others.some(({ ports }) => ports?.includes(port)));
  if (taken !== undefined) return `has given port ${taken} to another one`;
  for (const resource of Object.keys(agent.resources ?? {})) {
    const sum = [agent, ...others].reduce((all, each) => all + (each.resources?.[resource] ?? 0), 0);
    if (sum > (capacity[resource] ?? 0)) return `has ${capacity[resource] ?? 0} of ${resource}, and ${sum} are taken`;
  }
  const alike = others.filter(({ type }) => type === agent.type).length + 1;
  if (alike <= (agent.perNodeMax ?? alike)) return undefined;
  return `has ${alike} agents of type ${agent.type}, at most ${agent.perNodeMax} are allowed`;
}

export const isToAgents = ({ kind }: Affinity): boolean => kind === 'type' || kind === 'agent';

/** Why the other agents of a node do not meet the required ones of these affinities. */
export const whyWrongCompany = (affinities: readonly Affinity[], offered: Offered, others: readonly Tenant[]) =>
  whyUnmet(affinities.filter(isToAgents), offered, others);

function whyUnmet(affinities: readonly Affinity[], offered: Offered, others: readonly Tenant[]): string | undefined {
  const unmet = affinities.find((each) => each.required === true && !meets(each, offered, others));
  return unmet && `breaks the ${unmet.weight > 0 ? 'affinity' : 'anti-affinity'} to ${unmet.kind} ${unmet.to}`;
}

/** Whether a node with these agents meets an affinity or an anti-affinity. */
export function meets({ kind, to, weight }: Affinity, offered: Offered, others: readonly Tenant[]): boolean {
  const isThere = {
    label: () => offered.labels.some((label) => selects(to, label)),
    site: () => offered.site === to,
    node: () => offered.node === to,
    type: () => others.some(({ type }) => type === to),
    agent: () => others.some(({ name }) => name === to),
  }[kind]();
  return weight > 0 ? isThere : !isThere;
}

/** A selector names a label or a taint in full, or by its key. */
const selects = (selector: string, text: string): boolean => [text, text.split('=')[0]].includes(selector);

/** Returns whether a node with these capabilities meets a requirement. Versions are decimal numbers here. */
function isMet(need: string, offered: readonly string[]): boolean {
  const [name, least] = need.split('>=');
  return offered.some((each) => {
    const [offer, version] = each.split('=');
    return offer === name && (least === undefined || Number(version) >= Number(least));
  });
}
