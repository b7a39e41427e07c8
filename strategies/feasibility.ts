import { isFixed, isMet } from './affinity.ts';
import { amountOf, type Candidate } from './candidate.ts';
import { needsEngine, offers } from './capability.ts';
import type { Need } from './need.ts';
import type { Reason, ReasonCode } from './reason.ts';

/** A condition that can exclude nodes from a placement. */
export interface Filter {
  readonly code: ReasonCode;
  /** Whether the result depends on the node only, not on the agents placed there. */
  readonly fixed: boolean;
  /** Whether the filter can reject any node for this need. */
  concerns(need: Need): boolean;
  rejects(candidate: Candidate, need: Need): boolean;
  /** The reason for a node that the filter rejects. */
  reason(candidate: Candidate, need: Need): Reason;
}

const missingOf = ({ capabilities }: Candidate, need: Need): string[] =>
  need.capabilities.filter((capability) => !offers(capabilities, capability));

const isTolerated = (taint: string, tolerations: readonly string[] = []): boolean =>
  tolerations.some((each) => each === taint || taint.startsWith(`${each}=`));

const intolerable = ({ taints = [] }: Candidate, { tolerations, toleratesAll }: Need): string[] =>
  toleratesAll ? [] : taints.filter((taint) => !isTolerated(taint, tolerations));

/** The first resource of which the node has too little; undefined when it has enough of all. */
function scarce({ capacity, used }: Candidate, { resources }: Need): string | undefined {
  for (const resource in resources) {
    const free = amountOf(capacity, resource) - amountOf(used, resource);
    if (amountOf(resources, resource) > free) return resource;
  }
  return undefined;
}

const taken = ({ portsUsed }: Candidate, { ports = [] }: Need): number[] =>
  ports.filter((port) => portsUsed?.has(port) === true);

function affinityFilter(code: 'place' | 'company', fixed: boolean): Filter {
  const unmet = (candidate: Candidate, { affinities = [] }: Need) =>
    affinities.find((each) => each.required === true && isFixed(each) === fixed && !isMet(candidate, each));
  return {
    code,
    fixed,
    concerns: ({ affinities = [] }) => affinities.some((each) => each.required === true && isFixed(each) === fixed),
    rejects: (candidate, need) => unmet(candidate, need) !== undefined,
    reason: (candidate, need) => {
      const affinity = unmet(candidate, need);
      if (affinity === undefined) throw new Error('an affinity that is met rejects nothing');
      return { code, affinity };
    },
  };
}

const always = (): boolean => true;

/** All filters: the first one that rejects a node gives the reason. The fixed ones come first. */
export const filters: readonly Filter[] = [
  {
    code: 'draining',
    fixed: true,
    concerns: always,
    rejects: ({ draining }) => draining,
    reason: () => ({ code: 'draining' }),
  },
  {
    code: 'silent',
    fixed: true,
    concerns: always,
    rejects: ({ silent }) => silent === true,
    reason: () => ({ code: 'silent' }),
  },
  {
    code: 'degraded',
    fixed: true,
    concerns: always,
    rejects: ({ degraded }) => degraded === true,
    reason: () => ({ code: 'degraded' }),
  },
  {
    code: 'dedicated',
    fixed: true,
    concerns: always,
    rejects: ({ dedicated = [] }, { agentType, toleratesAll }) =>
      !toleratesAll && dedicated.length > 0 && !dedicated.includes(agentType),
    reason: ({ dedicated = [] }) => ({ code: 'dedicated', types: dedicated }),
  },
  {
    code: 'tainted',
    fixed: true,
    concerns: always,
    rejects: (candidate, need) => intolerable(candidate, need).length > 0,
    reason: (candidate, need) => ({ code: 'tainted', taints: intolerable(candidate, need) }),
  },
  {
    code: 'capability',
    fixed: true,
    concerns: ({ capabilities }) => capabilities.length > 0,
    rejects: (candidate, need) => missingOf(candidate, need).length > 0,
    reason: (candidate, need) => ({ code: 'capability', missing: missingOf(candidate, need) }),
  },
  {
    code: 'engine',
    fixed: true,
    concerns: ({ capabilities }) => needsEngine(capabilities),
    rejects: ({ engineDown }, { capabilities }) => engineDown === true && needsEngine(capabilities),
    reason: () => ({ code: 'engine' }),
  },
  affinityFilter('place', true),
  {
    code: 'agents',
    fixed: false,
    concerns: always,
    rejects: (candidate) => candidate.agents >= candidate.agentsMax,
    reason: ({ agentsMax }) => ({ code: 'agents', agentsMax }),
  },
  {
    code: 'resource',
    fixed: false,
    concerns: ({ resources = {} }) => Object.keys(resources).length > 0,
    rejects: (candidate, need) => scarce(candidate, need) !== undefined,
    reason: (candidate, need) => {
      const resource = scarce(candidate, need) ?? '';
      const free = amountOf(candidate.capacity, resource) - amountOf(candidate.used, resource);
      return { code: 'resource', resource, wanted: amountOf(need.resources, resource), free };
    },
  },
  {
    code: 'port',
    fixed: false,
    concerns: ({ ports = [] }) => ports.length > 0,
    rejects: (candidate, need) => taken(candidate, need).length > 0,
    reason: (candidate, need) => ({ code: 'port', ports: taken(candidate, need) }),
  },
  {
    code: 'per_node',
    fixed: false,
    concerns: ({ perNodeMax }) => perNodeMax !== undefined,
    rejects: ({ byType }, { agentType, perNodeMax = Number.POSITIVE_INFINITY }) =>
      (byType?.get(agentType) ?? 0) >= perNodeMax,
    reason: ({ byType }, { agentType, perNodeMax = 0 }) => ({
      code: 'per_node',
      agentType,
      count: byType?.get(agentType) ?? 0,
      most: perNodeMax,
    }),
  },
  affinityFilter('company', false),
];

/** The filters that can reject a node for a need. */
export const filtersFor = (need: Need): Filter[] => filters.filter((filter) => filter.concerns(need));

/** Why a node cannot take the agent; undefined when it can. Limits per site are not checked here. */
export function whyInfeasible(
  candidate: Candidate,
  need: Need,
  among: readonly Filter[] = filters,
): Reason | undefined {
  return among.find((filter) => filter.rejects(candidate, need))?.reason(candidate, need);
}

/** All reasons why a node cannot take the agent, not only the first one. */
export const allObstacles = (candidate: Candidate, need: Need): Reason[] =>
  filters.filter((filter) => filter.rejects(candidate, need)).map((filter) => filter.reason(candidate, need));
