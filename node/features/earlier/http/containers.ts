import { isIPv6 } from 'node:net';
import { type Api, base, perform } from '../../../http/routes/route.ts';
import { ownerOf } from '../../../kernel/model/requester.ts';
import { type Fields, isObject } from '../../../lib/json.ts';
import type { FoundProgram } from '../../registrants/discovery.ts';
import { type RegistrantView, type Registration, registrantLimits } from '../../registrants/registrant.ts';
import {
  type Call,
  type EarlierRoute,
  flag,
  hasCode,
  object,
  optional,
  Refusal,
  readBody,
  readFields,
  text,
  texts,
  timeDigits,
  timeText,
  whole,
  withDefault,
} from './request.ts';

/** The key of the metadata that keeps the resources that are no amounts, such as `gpu_available`. */
const otherResourcesKey = 'earlier_resources';

export const containersOf = (api: Api): Promise<RegistrantView[]> =>
  perform(api, { type: 'registrants', consistency: 'leader' });

/** Returns the container with this id. Throws a `Refusal` with status 404. */
async function containerOf(api: Api, id: string): Promise<RegistrantView> {
  const found = (await containersOf(api)).find((container) => container.id === id);
  if (found !== undefined) return found;
  throw new Refusal(404, `Container ${id} not found. Nothing was changed. GET /containers lists the containers.`);
}

export const isActive = ({ state }: RegistrantView): boolean => state === 'active';
/** A container begins to listen only after it has registered, and no node has found it out of reach yet. */
export const isStarting = ({ state, reason }: RegistrantView): boolean => state === 'registering' && reason === '';

export const scoreOf = ({ state, score = 100 }: RegistrantView): number => (state === 'inactive' ? 0 : score);
export const hostOf = ({ url }: RegistrantView): string => new URL(url).hostname.replace(/^\[(.*)\]$/, '$1');

/** What a container has registered, and beside it what its last heartbeat said. */
export function resourcesOf({ metadata, resources, load }: RegistrantView): Fields {
  const others = metadata[otherResourcesKey];
  return { ...(isObject(others) && others), ...load, ...resources };
}

function statusOf(container: RegistrantView): string {
  const { state, heartbeatAgeMs, registeredMs, leaseMs } = container;
  if (state === 'inactive') return 'terminated';
  if (!isActive(container) && !isStarting(container)) return 'unhealthy';
  // Clients compare with this text, which the earlier system showed until the first heartbeat.
  return heartbeatAgeMs === undefined && Date.now() < registeredMs + leaseMs ? 'ContainerStatus.ACTIVE' : 'active';
}

/** The earlier system's container record. */
function containerJson(container: RegistrantView) {
  const { id, name, url, source, capabilities, registeredMs, sinceMs, heartbeatAgeMs } = container;
  const { [otherResourcesKey]: _, ...metadata } = container.metadata;
  const heard = timeText(heartbeatAgeMs === undefined ? sinceMs : Date.now() - heartbeatAgeMs);
  return {
    container_id: id,
    container_name: name,
    host_address: hostOf(container),
    api_endpoint: url,
    capabilities,
    resources: resourcesOf(container),
    metadata,
    registered_at: timeText(registeredMs),
    last_heartbeat: heard,
    status: statusOf(container),
    health_score: scoreOf(container),
    id,
    name,
    image: metadata['image'] ?? 'unknown',
    discovered_at: timeText(registeredMs),
    last_health_check: heard,
    agent_type: metadata['agent_type'] ?? 'unknown',
    agent_port: new URL(url).port || (url.startsWith('https') ? '443' : '80'),
    registration_method: source,
    network_info: JSON.stringify({ host_address: hostOf(container) }),
    labels: JSON.stringify(metadata['labels'] ?? {}),
  };
}

/** Two of the agent container's heartbeats may be missing, which come every 30 s. */
const leaseMs = 65_000;
const portDefault = 8_001;

const hostAddress = {
  ...text,
  msg: 'Input should be a host name or an IP address',
  read: (value: unknown) =>
    typeof value === 'string' && (isIPv6(value) || /^[\w.-]+$/.test(value)) ? value : undefined,
};

const registerBody = {
  container_name: text,
  host_address: hostAddress,
  api_port: optional(whole(1, 65_535)),
  capabilities: withDefault(texts, []),
  resources: withDefault(object, {}),
  metadata: withDefault(object, {}),
  api_endpoint: withDefault({ ...text, read: (value) => text.read(value) ?? '' }, ''),
};

const heartbeatBody = {
  container_id: text,
  health_score: whole(0, 100),
  resources: withDefault(object, {}),
  active_agents: optional(whole(0, Number.MAX_SAFE_INTEGER)),
};

/** Divides resources into the amounts that the registry takes, and the rest. */
function divided(resources: Fields): { amounts: Record<string, number>; others: Fields } {
  const entries = Object.entries(resources);
  const amounts = entries
    .filter((entry): entry is [string, number] => Number.isFinite(entry[1]) && Number(entry[1]) >= 0)
    .slice(0, registrantLimits.amountsMax);
  const others = entries.filter(([name]) => !amounts.some(([taken]) => taken === name));
  return { amounts: Object.fromEntries(amounts), others: Object.fromEntries(others) };
}

function registrationIn(body: string): Registration {
  const given = readBody(body, registerBody);
  const { host_address: host, capabilities } = given;
  // The agent container omits `api_port`, and has its port only in `api_endpoint`.
  const port = given.api_port ?? (URL.parse(given.api_endpoint)?.port || portDefault);
  const { amounts, others } = divided(given.resources);
  return {
    name: given.container_name,
    url: `http://${isIPv6(host) ? `[${host}]` : host.toLowerCase()}:${port}`,
    protocol: 'earlier',
    source: 'registered',
    capabilities,
    resources: amounts,
    metadata: { ...given.metadata, ...(Object.keys(others).length > 0 && { [otherResourcesKey]: others }) },
    leaseMs,
  };
}

async function register({ api, caller, body }: Call) {
  const registration = registrationIn(body);
  // A container that registers again may have restarted. Under a new id it gets its agents again, or others do.
  const idNumber = Number(timeDigits());
  const { id } = await perform(api, { type: 'register', registration, owner: ownerOf(caller), idNumber });
  return { success: true, container_id: id, message: `Container ${registration.name} registered` };
}

async function heartbeat({ api, caller, id, body }: Call) {
  const { health_score: score, resources } = readBody(body, heartbeatBody);
  const { amounts: load } = divided(resources);
  // Not even an admin speaks for another account's container.
  await perform(api, { type: 'heartbeat', registrant: id, score, load, owner: ownerOf(caller) }).catch(
    (error: Error) => {
      if (!hasCode(error, 'registrantUnknown')) throw error;
      throw new Refusal(403, `Container ${id} not found. Nothing was changed. Log in and register again.`);
    },
  );
  return { status: 'acknowledged' };
}

/** The routes for containers. An agent container registers again after status 403, and after no other. */
export const containerRoutes: readonly EarlierRoute[] = [
  {
    method: 'GET',
    url: `${base}/containers`,
    async handle({ api, query }) {
      const { include_inactive: all } = readFields(query, { include_inactive: withDefault(flag, false) }, 'query');
      return (await containersOf(api)).filter(({ state }) => all || state !== 'inactive').map(containerJson);
    },
  },
  {
    method: 'GET',
    url: `${base}/containers/:id`,
    async handle({ api, id }) {
      const container = await containerOf(api, id);
      return { ...containerJson(container), deployed_agents: container.agents };
    },
  },
  { method: 'POST', url: `${base}/containers/register`, role: 'task', isUnlimited: true, handle: register },
  {
    method: 'POST',
    url: `${base}/containers/:id/heartbeat`,
    role: 'task',
    isUnlimited: true,
    invalidTokenStatus: 403,
    handle: heartbeat,
  },
  {
    method: 'DELETE',
    url: `${base}/containers/:id`,
    role: 'task',
    async handle({ api, caller, id }) {
      await perform(api, {
        type: 'deregister',
        registrant: id,
        owner: ownerOf(caller),
        asAdmin: caller.role === 'admin',
      });
      return { success: true, message: `Container ${id} deregistered` };
    },
  },
];

export function discoveryJson(api: Api) {
  const { running, last_scan_ms: lastScanMs, found } = api.host.discovery.view();
  return {
    known_containers: found.length,
    // The earlier system's constants. Conclave looks at a Docker network at least as often.
    discovery_interval: 30,
    health_check_interval: 15,
    discovery_running: running,
    is_running: running,
    health_monitoring_running: true,
    last_scan_time: lastScanMs === null ? 'Never' : timeText(lastScanMs),
  };
}

const isHealthy = ({ usable, score }: FoundProgram): boolean => usable && score > 50;

function foundJson(program: FoundProgram) {
  const { id, name, image, found_ms: foundMs, checked_ms: checkedMs, capabilities, resources, labels } = program;
  return {
    id,
    name,
    image: image ?? 'unknown',
    status: checkedMs === null ? 'discovered' : isHealthy(program) ? 'active' : 'unhealthy',
    discovered_at: timeText(foundMs),
    last_health_check: timeText(checkedMs ?? foundMs),
    capabilities,
    resources,
    labels,
    health_score: program.score,
    network_info: program.networks,
  };
}

const filters = { capability: optional(text), container_type: optional(text), healthy_only: withDefault(flag, true) };

/** Only the first filter that is given counts. */
function listFound({ api, query }: Call) {
  const { capability, container_type: type, healthy_only: isHealthyOnly } = readFields(query, filters, 'query');
  const matches = (program: FoundProgram): boolean => {
    if (capability) return program.capabilities.includes(capability);
    if (type) return program.labels['autogen.agent.type'] === type;
    return !isHealthyOnly || isHealthy(program);
  };
  return api.host.discovery.view().found.filter(matches).map(foundJson);
}

/** The routes about what this node has discovered. */
export const discoveryRoutes: readonly EarlierRoute[] = [
  { method: 'GET', url: `${base}/discovery/status`, handle: ({ api }) => discoveryJson(api) },
  { method: 'GET', url: `${base}/discovery/containers`, handle: listFound },
  {
    method: 'POST',
    url: `${base}/discovery/scan`,
    async handle({ api }) {
      await api.host.discovery.scan();
      return { status: 'scan_initiated' };
    },
  },
];
