import type { FoundProgram } from '../../core/interface/discovery.ts';
import { type Api, base } from '../routes/route.ts';
import { type Call, type EarlierRoute, timeText } from './earlier-route.ts';
import { flag, optional, readFields, text, withDefault } from './fields.ts';

export function discoveryJson(api: Api) {
  const { running, last_scan_ms: lastScanMs, found } = api.discovery.view();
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
function found({ api, query }: Call) {
  const { capability, container_type: type, healthy_only: isHealthyOnly } = readFields(query, filters, 'query');
  const matches = (program: FoundProgram): boolean => {
    if (capability) return program.capabilities.includes(capability);
    if (type) return program.labels['autogen.agent.type'] === type;
    return !isHealthyOnly || isHealthy(program);
  };
  return api.discovery.view().found.filter(matches).map(foundJson);
}

/** The routes about what this node has discovered. */
export const discoveryRoutes: readonly EarlierRoute[] = [
  { method: 'GET', url: `${base}/discovery/status`, handle: ({ api }) => discoveryJson(api) },
  { method: 'GET', url: `${base}/discovery/containers`, handle: found },
  {
    method: 'POST',
    url: `${base}/discovery/scan`,
    async handle({ api }) {
      await api.discovery.scan();
      return { status: 'scan_initiated' };
    },
  },
];
