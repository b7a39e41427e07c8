import type { RegistrantView } from '../../core/model/registrants/registrant.ts';
import { type Fields, isObject } from '../../core/primitives/plain-json.ts';
import { type Api, perform } from '../routes/route.ts';
import { Refusal, timeText } from './earlier-route.ts';

/** The key of the metadata that keeps the resources that are no amounts, such as `gpu_available`. */
export const otherResourcesKey = 'earlier_resources';

export const containersOf = (api: Api): Promise<RegistrantView[]> =>
  perform(api, { type: 'registrants', consistency: 'leader' });

/** Returns the container with this id. Throws a `Refusal` with status 404. */
export async function containerOf(api: Api, id: string): Promise<RegistrantView> {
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
export function containerJson(container: RegistrantView) {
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
