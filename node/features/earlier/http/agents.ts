import { randomInt } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { offers } from '../../../../strategies/capability.ts';
import { type Api, base, perform, performNew } from '../../../http/routes/route.ts';
import type { OperationOf } from '../../../kernel/interface/operation.ts';
import type { AgentView } from '../../../kernel/interface/views.ts';
import { parseExactly } from '../../../lib/json.ts';
import { fromBytes, toBytes } from '../../../lib/text.ts';
import { type RegistrantView, sizeCapabilities } from '../../registrants/registrant.ts';
import { checkpointTasks, type EarlierConfig, type EarlierState, earlierTypePrefix } from '../agent.ts';
import { containersOf, hostOf, isActive, isStarting, resourcesOf } from './containers.ts';
import {
  amount,
  type Call,
  type EarlierRoute,
  flag,
  hasCode,
  idPart,
  object,
  objectIn,
  optional,
  Refusal,
  readBody,
  readFields,
  text,
  texts,
  timeDigits,
  withDefault,
} from './request.ts';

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
function readDeployment(body: string) {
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
function toDeploy(deployment: Deployment, containers: readonly RegistrantView[]): OperationOf<'deploy'> {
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

const pollMs = 50;
const probedWithinMs = 2_000;
const startedWithinMs = 10_000;
const checkpointTtlMs = 3_000;
const reasonLengthMax = 200;

/** Reads until the value is settled or the time is over, and returns the last value. */
async function settled<T>(read: () => Promise<T>, isSettled: (value: T) => boolean, withinMs: number): Promise<T> {
  const endMs = performance.now() + withinMs;
  for (;;) {
    const value = await read();
    if (isSettled(value) || performance.now() > endMs) return value;
    await delay(pollMs);
  }
}

const agentOf = (api: Api, agent: string): Promise<AgentView> =>
  perform(api, { type: 'agent', agent, consistency: 'leader' });

/** Clients deploy right after they have registered a container, which gets agents once a node has reached it. */
const probedContainers = (api: Api): Promise<RegistrantView[]> =>
  settled(
    () => containersOf(api),
    (containers) => !containers.some(isStarting),
    probedWithinMs,
  );

const mayRun = (agent: string, why: string): Refusal =>
  new Refusal(504, `Agent ${agent} ${why}. It may run. Use "conclave delete ${agent}" before you deploy again.`);

/** Deletes the agent of a deployment that fails. The client learns no id, so nobody else would. */
async function discard(api: Api, agent: string): Promise<void> {
  // The agent's host may be the reason for the failure, so the deletion does not wait for its report.
  await perform(api, { type: 'delete', agent, force: true }).catch((error: Error) => {
    if (hasCode(error, 'agentUnknown')) return;
    throw mayRun(agent, 'was deployed, but neither its start nor its deletion is confirmed');
  });
}

/** The container's answer to the deployment of an active agent, which had `success` if nothing else can be read. */
const deploymentDetailsOf = (api: Api, agent: string): Promise<object> =>
  perform(api, { type: 'state', agent, ttlMs: startedWithinMs }).then(
    ({ state }) => (parseExactly(fromBytes(state)) as EarlierState).deployment_details,
    () => ({ success: true }),
  );

async function deploy({ api, body }: Call) {
  const deployment = readDeployment(body);
  const operation = toDeploy(deployment, await probedContainers(api));
  const id = operation.name as string;
  await perform(api, operation).catch((error: Error) => {
    // A deletion would not help, as the deployment may be committed after it.
    if (hasCode(error, 'outcomeUnknown') || hasCode(error, 'deadlineExceeded'))
      throw mayRun(id, 'was ordered, but its deployment is not confirmed');
    throw hasCode(error, 'strategyUnknown') ? new Refusal(500, error.message) : error;
  });
  const hasEnded = ({ status }: AgentView): boolean => status === 'active' || status === 'crash_looping';
  const started = settled(() => agentOf(api, id), hasEnded, startedWithinMs);
  const { status, remote, crashLoop, reason } = await started.catch(async (error: Error) => {
    await discard(api, id);
    throw error;
  });
  if (status !== 'active') {
    await discard(api, id);
    const advice = 'No agent was left. The log of the container may say more.';
    throw new Refusal(400, `The agent did not start: ${crashLoop?.reason ?? reason}. ${advice}`);
  }
  return {
    success: true,
    agent_id: id,
    container_id: remote?.container,
    container_name: remote?.containerName,
    deployment_details: await deploymentDetailsOf(api, id),
  };
}

interface Move {
  agent: string;
  /** Any other container when omitted. */
  container?: string | undefined;
  reason: string;
  preservesState: boolean;
}

async function changeCheckpoint(api: Api, agent: string, how: keyof typeof checkpointTasks): Promise<void> {
  const payload = toBytes(JSON.stringify(checkpointTasks[how]));
  await performNew(api, { type: 'task', agent, payload, ttlMs: checkpointTtlMs });
}

/** A container that does not answer is a reason to move, and the state after the last task is replicated. */
const fetchState = (api: Api, agent: string): Promise<void> => changeCheckpoint(api, agent, 'fetch').catch(() => {});

/** Whether the leader would now let the agent leave its present container for the wanted one. */
async function canLeave(api: Api, { agent, container }: Move, present: string | undefined): Promise<boolean> {
  const { containers } = (await perform(api, { type: 'explain', agent, consistency: 'leader' })).now;
  if (containers === undefined || containers.omitted?.ranked) return true;
  return containers.ranked.some(
    ({ node, name }) => node !== present && (!container || [node, name].includes(container)),
  );
}

/** Moves an agent to another container, and returns both ids. Throws unless the agent answers there. */
export async function move(api: Api, wish: Move) {
  const { agent, container, reason, preservesState } = wish;
  const { remote } = await agentOf(api, agent);
  const isEarlier = remote?.protocol === 'earlier';
  if (isEarlier && preservesState) await fetchState(api, agent);
  // An agent that stays needs its replicated state when its container dies.
  const dropsState = isEarlier && !preservesState && (await canLeave(api, wish, remote.container));
  const moved = await (dropsState ? changeCheckpoint(api, agent, 'drop') : Promise.resolve())
    .then(() => perform(api, { type: 'migrate', agent, reason, ...(container && { container }) }))
    .catch(async (error: Error) => {
      if (dropsState) await fetchState(api, agent);
      throw error;
    });
  const { status, migration, remote: now } = moved.agent;
  if (status === 'active' && migration === undefined) return { from: remote?.container, to: now?.container };
  throw new Refusal(
    400,
    `Agent ${agent} does not answer in its new container yet. "conclave agent ${agent}" shows it.`,
  );
}

const migrateBody = {
  agent_id: text,
  target_container_id: optional(text),
  reason: withDefault(text, 'manual'),
  preserve_state: withDefault(flag, true),
};

async function migrate({ api, id: agent, body }: Call) {
  const given = readBody(body, migrateBody);
  if (given.agent_id !== agent) throw new Refusal(400, '"agent_id" is not the id in the path. Nothing was changed.');
  await probedContainers(api);
  const reason = given.reason.slice(0, reasonLengthMax) || 'manual';
  const wish = { agent, container: given.target_container_id, reason, preservesState: given.preserve_state };
  const { from, to } = await move(api, wish).catch((error: Error) => {
    throw hasCode(error, 'agentUnknown', 'registrantUnknown') ? new Refusal(400, error.message) : error;
  });
  return { success: true, from_container: from ?? null, to_container: to };
}

/** The routes for agents. They show only the agents in containers. */
export const agentRoutes: readonly EarlierRoute[] = [
  { method: 'POST', url: `${base}/agents/deploy`, handle: deploy },
  { method: 'POST', url: `${base}/agents/:id/migrate`, handle: migrate },
  {
    method: 'GET',
    url: `${base}/agents/deployments`,
    handle: async ({ api }) =>
      Object.fromEntries((await containersOf(api)).flatMap(({ id, agents }) => agents.map((agent) => [agent, id]))),
  },
  {
    method: 'GET',
    url: `${base}/agents/:id/deployment`,
    async handle({ api, id }) {
      const container = (await containersOf(api)).find(({ agents }) => agents.includes(id));
      if (container === undefined)
        throw new Refusal(404, `Agent ${id} is in no container. GET /agents/deployments lists those that are.`);
      const place = { container_id: container.id, container_name: container.name, host_address: hostOf(container) };
      return { agent_id: id, ...place, deployment_time: 'N/A' };
    },
  },
];
