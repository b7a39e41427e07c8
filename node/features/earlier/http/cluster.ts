import { type Api, base, perform } from '../../../http/routes/route.ts';
import { parseExactly } from '../../../lib/json.ts';
import { addressOf, sendMessage } from '../../hub/http/messages.ts';
import { messageStatistics } from '../../hub/http/statistics.ts';
import type { RegistrantView } from '../../registrants/registrant.ts';
import { move } from './agents.ts';
import { containersOf, discoveryJson, isActive, resourcesOf, scoreOf } from './containers.ts';
import {
  type Call,
  type EarlierRoute,
  flag,
  object,
  objectIn,
  optional,
  Refusal,
  readBody,
  readFields,
  text,
  timeText,
  withDefault,
} from './request.ts';

/** With `validates`, only the subscriptions of active containers are listed. */
async function communicationJson(api: Api, containers: readonly RegistrantView[], validates: boolean) {
  const { sent, received, routed, failed, subscriptions } = await messageStatistics(api);
  const active = new Set(containers.filter(isActive).map(({ id }) => id));
  const listed = Object.entries(subscriptions).filter(([container]) => !validates || active.has(container));
  return {
    active_containers: active.size,
    message_stats: { sent, received, routed, failed },
    subscriptions: Object.fromEntries(listed),
    // These routes have no way to ask for encryption.
    encryption_enabled: false,
    timestamp: timeText(),
    ...(validates && { validated_clusters: listed.length, validation_timestamp: timeText() }),
  };
}

const messageQuery = { source_container: text, target_container: text, message_type: text };

async function send({ api, caller, query, body }: Call) {
  const {
    source_container: from,
    target_container: target,
    message_type: type,
  } = readFields(query, messageQuery, 'query');
  const payload = objectIn(body, parseExactly);
  const to = target === '' ? { broadcast: true as const } : await addressOf(api, target);
  const uuid = crypto.randomUUID();
  await sendMessage(api, caller, { id: `${Date.now()}-${uuid}`, from, to, type, payload });
  return { message_id: type === 'event' ? 'event_broadcast' : uuid };
}

/** The routes of the hub. */
export const communicationRoutes: readonly EarlierRoute[] = [
  {
    method: 'GET',
    url: `${base}/communication/stats`,
    handle: async ({ api }) => communicationJson(api, await containersOf(api), false),
  },
  { method: 'POST', url: `${base}/communication/message`, role: 'task', handle: send },
];

const sum = (amounts: readonly number[]): number => amounts.reduce((all, one) => all + one, 0);
const agentCount = (containers: readonly RegistrantView[]): number =>
  sum(containers.map(({ agents }) => agents.length));
const isHealthy = (container: RegistrantView): boolean => isActive(container) && scoreOf(container) > 50;
const leased = (containers: readonly RegistrantView[]) => containers.filter(({ state }) => state !== 'inactive');

function clusterJson(containers: readonly RegistrantView[]) {
  const active = containers.filter(isActive);
  const capabilities = Map.groupBy(
    active.flatMap((container) => container.capabilities),
    (name) => name,
  );
  return {
    total_containers: containers.length,
    registered_containers: leased(containers).length,
    active_containers: active.length,
    inactive_containers: containers.length - active.length,
    total_cpu_cores: sum(active.map(({ resources }) => resources['cpu_count'] ?? 0)),
    total_memory_bytes: sum(active.map(({ resources }) => resources['memory_limit'] ?? 0)),
    capability_distribution: Object.fromEntries([...capabilities].map(([name, { length }]) => [name, length])),
    cluster_health: active.length > 0 && leased(containers).every(isHealthy) ? 'healthy' : 'degraded',
    timestamp: timeText(),
  };
}

async function status({ api, query }: Call) {
  const { validate_health: validates } = readFields(query, { validate_health: withDefault(flag, true) }, 'query');
  const containers = await containersOf(api);
  return {
    status: 'operational',
    timestamp: timeText(),
    cluster: clusterJson(containers),
    discovery: discoveryJson(api),
    communication: await communicationJson(api, containers, validates),
    deployments: { total_agents: agentCount(containers), agent_distribution: countsOf(containers) },
  };
}

const countsOf = (containers: readonly RegistrantView[]): Record<string, number> =>
  Object.fromEntries(containers.filter(isActive).map(({ id, agents }) => [id, agents.length]));

async function rebalance(api: Api) {
  const { containers: plan } = await perform(api, { type: 'rebalance', consistency: 'leader' });
  const moves = plan?.moves ?? [];
  let migrations = 0;
  for (const { agent, to } of moves) {
    const wish = { agent, container: to, reason: 'rebalancing', preservesState: true };
    migrations += await move(api, wish).then(
      () => 1,
      () => 0,
    );
  }
  return {
    rebalanced: migrations > 0,
    migrations,
    migrations_performed: migrations,
    final_distribution: countsOf(await containersOf(api)),
    message: moves.length === 0 ? 'No move is needed' : `${migrations} of ${moves.length} planned moves were made`,
  };
}

async function act({ api, body }: Call) {
  const { action } = readBody(body, { action: text, params: optional(object) });
  if (action === 'rebalance') return rebalance(api);
  if (action === 'optimize') return { action, status: 'not_implemented', message: 'Use the action "rebalance".' };
  if (action !== 'health_check')
    throw new Refusal(400, 'Unknown action. Nothing was changed. Use rebalance, health_check or optimize.');
  const containers = leased(await containersOf(api));
  const [healthy, total] = [containers.filter(isHealthy).length, containers.length];
  return { action, status: { healthy, unhealthy: total - healthy, total }, timestamp: timeText() };
}

async function distribution({ api }: Call) {
  const containers = leased(await containersOf(api));
  const entryOf = (container: RegistrantView) => ({
    container_name: container.name,
    agent_count: container.agents.length,
    agents: container.agents,
    health_score: scoreOf(container),
    resources: resourcesOf(container),
  });
  return {
    total_containers: containers.length,
    total_agents: agentCount(containers),
    timestamp: timeText(),
    distribution: Object.fromEntries(containers.map((container) => [container.id, entryOf(container)])),
  };
}

/** The routes about the cluster as a whole. */
export const statusRoutes: readonly EarlierRoute[] = [
  { method: 'GET', url: `${base}/status`, handle: status },
  { method: 'GET', url: `${base}/metrics/distribution`, handle: distribution },
  { method: 'POST', url: `${base}/actions`, handle: act },
  {
    method: 'GET',
    url: `${base}/events/stream`,
    handle: () => ({
      message: 'The endpoint sends server-sent events, and needs a token from "conclave token".',
      websocket_endpoint: `${base}/events`,
    }),
  },
];
