import type { Constraints } from '../../../../strategies/need.ts';
import type { AgentSpec, CodeSpec } from '../../../agents/model/agent-spec.ts';
import { isSameCode, runtimeOf, type TypeRuntime } from '../../../agents/model/agent-type.ts';
import { nodeCodeOf } from '../../../agents/model/node-code.ts';
import { agentPriorityDefault } from '../../../kernel/model/settings.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Home } from '../model.ts';
import { type Allowance, runtimeKind } from '../model.ts';
import { homeOf } from '../state.ts';

/** Agents that home asks for. With `group`, they replace those of that group; with `runtime`, the type changes. */
type Wanted = Pick<AgentSpec, 'agentType' | 'constraints' | 'topics' | 'priority' | 'preempts'> & {
  group?: string | undefined;
  runtime?: TypeRuntime | undefined;
};

interface Demand {
  agentType: string;
  constraints?: Constraints | undefined;
  count: number;
}

/** A refusal that the owner can lift, with the option of `conclave site allow` that does so. */
export const notAllowed = (what: string, option: string): string =>
  `the site's owner does not allow ${what} ("conclave site allow ${option}" there)`;

/** Why home may not have `count` such agents at this site; undefined when it may. */
export function whyNotAllowed(state: ClusterState, { allow }: Home, wanted: Wanted, count: number): string | undefined {
  const runtimeOfType = (type: string): TypeRuntime =>
    (type === wanted.agentType ? wanted.runtime : undefined) ?? state.types.get(type) ?? {};
  const runtime = runtimeKind(runtimeOfType(wanted.agentType));
  if (!allow.runtimes.includes(runtime)) return notAllowed(`the runtime ${runtime}`, '--runtimes');
  const intrusion = intrusionOf(wanted);
  if (intrusion !== undefined) return `agents of home cannot have ${intrusion} at a site`;
  const demands = [...demandsOfHome(state, wanted.group), { ...wanted, count }];
  const agents = demands.reduce((sum, demand) => sum + demand.count, 0);
  if (agents > allow.agentsMax) return notAllowed(`${agents} agents, only ${allow.agentsMax}`, '--agents');
  return whyOverLimit(allow, demands, runtimeOfType);
}

/** What would let an agent displace the owner's agents, read their topics, or use nodes and ports that are kept for them. */
function intrusionOf({ constraints, topics = [], priority = agentPriorityDefault, preempts }: Wanted) {
  if (preempts === true || priority > agentPriorityDefault) return 'preemption or a raised priority';
  if (topics.length > 0) return 'topics';
  if ((constraints?.tolerations?.length ?? 0) > 0) return 'tolerations';
  return (constraints?.ports?.length ?? 0) > 0 ? 'ports' : undefined;
}

/** A group counts with the agents that it should have, whether they exist yet or not. */
function demandsOfHome(state: ClusterState, except: string | undefined): Demand[] {
  const { groups, agents } = state;
  const home = homeOf(state);
  const ofGroups = [...home.groups].flatMap((name) => (name === except ? [] : (groups.get(name) ?? [])));
  const single = [...home.agents].flatMap((id) => agents.get(id) ?? []).filter(({ group }) => group === undefined);
  return [
    ...ofGroups.map(({ agentType, constraints, replicas }) => ({ agentType, constraints, count: replicas })),
    ...single.map(({ type, constraints }) => ({ agentType: type, constraints, count: 1 })),
  ];
}

function whyOverLimit({ resources }: Allowance, demands: Demand[], runtimeOfType: (type: string) => TypeRuntime) {
  const totals = new Map<string, number>();
  for (const { agentType, constraints, count } of demands) {
    const amounts = new Map(Object.entries(constraints?.resources ?? {}));
    // A container may use its limits, whatever it has reserved.
    const { container } = runtimeOfType(agentType);
    const used = container ? { cpu: Math.ceil(container.cpus * 1_000), memory: container.memoryMb } : {};
    for (const [name, amount] of Object.entries(used)) amounts.set(name, Math.max(amounts.get(name) ?? 0, amount));
    for (const [name, amount] of amounts) totals.set(name, (totals.get(name) ?? 0) + count * amount);
  }
  for (const [name, total] of totals) {
    const max = Object.hasOwn(resources, name) ? (resources[name] ?? 0) : 0;
    if (total > max) return notAllowed(`${total} of ${name}, only ${max}`, '--resources');
  }
  return undefined;
}

/** Why home may not run a type with the code that the site has of it; undefined when it may. */
export function whyNotType(state: ClusterState, { allow }: Home, type: string): string | undefined {
  if (!homeOf(state).types.has(type))
    return allow.types.includes(type) ? undefined : notAllowed(`the type ${type}`, '--types');
  return allow.code ? undefined : notAllowed('code from home', '--code');
}

/** Why home may not run a type with code of its own; undefined when it may. */
export function whyNotCode(state: ClusterState, { allow }: Home, type: string, code: CodeSpec): string | undefined {
  if (!allow.code) return notAllowed('code from home', '--code');
  if (nodeCodeOf(code.source ?? '') !== undefined) return 'a site takes no flows from home; its owner can deploy them';
  const known = state.types.get(type);
  if (known === undefined || isSameCode(known, { source: code.source ?? '', ...runtimeOf(code) })) return undefined;
  return isOnlyOfHome(state, type) ? undefined : typeOfOwner(type);
}

export const typeOfOwner = (type: string): string => `the type ${type} is the site owner's; use another name for it`;

/** Whether the code of a type is from home, and a change of it would reach no agent of the owner. */
export function isOnlyOfHome(state: ClusterState, type: string): boolean {
  const home = homeOf(state);
  return (
    home.types.has(type) &&
    state.agents.ofType(type).every(({ id }) => home.agents.has(id)) &&
    state.groups.values().every(({ group, agentType }) => agentType !== type || home.groups.has(group))
  );
}
