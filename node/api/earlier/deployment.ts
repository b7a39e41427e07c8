import { randomInt } from 'node:crypto';
import { offers } from '../../../strategies/capability.ts';
import type { OperationOf } from '../../core/interface/operation.ts';
import { type EarlierConfig, earlierTypePrefix, sizeCapabilities } from '../../core/model/registrants/earlier-agent.ts';
import type { RegistrantView } from '../../core/model/registrants/registrant.ts';
import { parseExactly } from '../../core/primitives/exact-json.ts';
import { isActive, resourcesOf } from './containers.ts';
import { idPart, Refusal, timeDigits } from './earlier-route.ts';
import { amount, flag, object, objectIn, optional, readBody, readFields, text, texts, withDefault } from './fields.ts';

/** The objects that the container gets as they are. */
const passedOn = { agent_config: withDefault(object, {}), resource_requirements: withDefault(object, {}) };
const deployBody = {
  agent_type: text,
  ...passedOn,
  preferred_container: optional(text),
  deployment_strategy: withDefault(text, 'least_loaded'),
  constraints: withDefault(object, {}),
};
const minimums = { min_cpu: withDefault(amount, 0), min_memory: withDefault(amount, 0) };
const constraintFields = {
  ...minimums,
  required_capabilities: withDefault(texts, []),
  require_capability: optional(text),
};
const requirementFields = {
  ...minimums,
  memory: withDefault(amount, 0),
  cpu: withDefault(amount, 0),
  preferred_gpu: withDefault(flag, false),
};

/** Reads the body of a deployment. Throws a `Refusal`. */
export function readDeployment(body: string) {
  const given = readBody(body, deployBody);
  const constraints = readFields(given.constraints, constraintFields, 'body', 'constraints');
  const needs = readFields(given.resource_requirements, requirementFields, 'body', 'resource_requirements');
  const { required_capabilities: required, require_capability: one } = constraints;
  const [cores, bytes] = (['min_cpu', 'min_memory'] as const).map((name) => Math.max(constraints[name], needs[name]));
  const capabilities = ['agent_runner', ...required, ...(one ? [one] : []), ...sizeCapabilities('>=', cores, bytes)];
  const exact = readFields(objectIn(body, parseExactly), passedOn, 'body');
  return { ...given, ...exact, needs, capabilities: [...new Set(capabilities)], type: idPart(given.agent_type) };
}

type Deployment = ReturnType<typeof readDeployment>;

const likedCapabilities = new Map([
  ['trading', ['gpu_compute', 'high_memory', 'low_latency']],
  ['analysis', ['high_memory', 'data_processing']],
  ['monitoring', ['network_edge', 'low_latency']],
]);

function freeOf(container: RegistrantView): { memory: number; cpu: number } {
  const resources = resourcesOf(container);
  const figure = (name: string): number => Number(resources[name]) || 0;
  const used = figure('memory_usage') || (figure('memory_limit') * figure('memory_percent')) / 100;
  return { memory: figure('memory_limit') - used, cpu: 100 - figure('cpu_usage_percent') };
}

interface EarlierStrategy {
  /** The strategy of Conclave that places the agent later, and now if no container has a better score. */
  native: string;
  /** What the earlier system preferred; higher is better. Undefined rules the container out. */
  score?(container: RegistrantView, deployment: Deployment): number | undefined;
}

/** The names that mean something else than in Conclave, or nothing. All others are passed on. */
const earlierStrategies = new Map<string, EarlierStrategy>(
  Object.entries({
    resource_based: {
      native: 'least_loaded',
      score(container, { needs }) {
        const { memory, cpu } = freeOf(container);
        return memory >= needs.memory && cpu >= needs.cpu ? memory : undefined;
      },
    },
    capability_based: {
      native: 'least_loaded',
      score: ({ capabilities }, { type }) =>
        (likedCapabilities.get(type) ?? []).filter((liked) => capabilities.includes(liked)).length,
    },
    affinity_based: {
      native: 'affinity_based',
      score: ({ agents }, { type }) => agents.filter((agent) => agent.includes(type)).length,
    },
  } satisfies Record<string, EarlierStrategy>),
);

function fits(container: RegistrantView, { capabilities }: Deployment): boolean {
  const { cpu_count: cores, memory_limit: bytes } = container.resources;
  const offered = [...container.capabilities, ...sizeCapabilities('=', cores, bytes)];
  return isActive(container) && container.protocol === 'earlier' && capabilities.every((one) => offers(offered, one));
}

/** The container that the request prefers; undefined if all that fit are equally good. Throws a `Refusal`. */
function preferenceOf(deployment: Deployment, containers: readonly RegistrantView[]): string | undefined {
  const { preferred_container: wish } = deployment;
  // The earlier system ignored the field, so its clients may send an id that is long gone.
  const preferred =
    containers.find(({ id }) => id === wish) ?? containers.find((one) => isActive(one) && one.name === wish);
  if (preferred !== undefined) return preferred.id;
  const { score = () => 0 } = earlierStrategies.get(deployment.deployment_strategy) ?? {};
  const fitting = containers.filter((container) => fits(container, deployment));
  const scored = fitting.flatMap((container) => {
    const points = score(container, deployment);
    const gpu = Number(deployment.needs.preferred_gpu && container.capabilities.includes('gpu_compute'));
    return points === undefined ? [] : [{ id: container.id, gpu, points, agents: container.agents.length }];
  });
  const [best] = scored.sort((a, b) => b.gpu - a.gpu || b.points - a.points || a.agents - b.agents);
  if (best === undefined && fitting.length > 0) {
    const advice = 'Nothing was changed. Lower "resource_requirements", or add a container.';
    throw new Refusal(400, `No container has that much "memory" and "cpu" free. ${advice}`);
  }
  const equal = scored.filter(({ gpu, points }) => gpu === best?.gpu && points === best.points);
  return equal.length < fitting.length ? best?.id : undefined;
}

/** Converts a deployment of the earlier system to that of one remote agent. Throws a `Refusal`. */
export function toDeploy(deployment: Deployment, containers: readonly RegistrantView[]): OperationOf<'deploy'> {
  const { type, agent_type, agent_config, resource_requirements, deployment_strategy: strategy } = deployment;
  return {
    type: 'deploy',
    agentType: earlierTypePrefix + type,
    name: `${type}-${timeDigits()}-${randomInt(1_000, 10_000)}`,
    count: 1,
    remote: true,
    protocol: 'earlier',
    config: JSON.stringify({ agent_type, agent_config, resource_requirements } satisfies EarlierConfig),
    preferredContainer: preferenceOf(deployment, containers),
    strategy: earlierStrategies.get(strategy)?.native ?? strategy,
    capabilities: deployment.capabilities,
    holders: 3,
  };
}
