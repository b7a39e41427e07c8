import { Type } from 'typebox';
import { list, mapOf, number, orNull, text } from '../../../http/json/fields.ts';
import { base, type Route } from '../../../http/routes/route.ts';
import type { DiscoverySource } from '../discovery.ts';

const DiscoveryAnswer = Type.Object({
  running: Type.Boolean({ description: 'whether this node has settings for discovery' }),
  places: list(
    Type.Object({
      name: text('a Docker network or a subnet'),
      problem: orNull(text(), 'why the node cannot look there now'),
    }),
  ),
  last_scan_ms: orNull(number()),
  found: list(
    Type.Object({
      id: text("the first 12 digits of the container's id; for a scan, the address and port"),
      name: text(),
      image: orNull(text()),
      url: orNull(text()),
      usable: Type.Boolean(),
      reason: orNull(text(), 'why agents cannot run there'),
      registrant: orNull(text(), 'its id under `registrants`'),
      capabilities: list(text()),
      resources: mapOf(number(), 'what it has and uses'),
      labels: mapOf(text(), 'empty unless it has asked to be used'),
      networks: mapOf(Type.Object({ ip_address: text(), gateway: text(), mac_address: text() })),
      score: number('health, 0 to 100'),
      found_ms: number(),
      checked_ms: orNull(number()),
    }),
  ),
});

/** The source of a node without settings for discovery. */
export const noDiscovery: DiscoverySource = {
  view: () => ({ running: false, places: [], last_scan_ms: null, found: [] }),
  scan: () => Promise.resolve(),
};

const description =
  'The answer is that of the node that is asked. Nodes that look have the capability `discovery:<place>`.';

/** The routes about what this node finds on Docker networks and in subnets. */
export const discoveryRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/discovery`,
    summary: 'Lists the containers that this node has found, and why some cannot run agents',
    description,
    answer: DiscoveryAnswer,
    handle: (api) => api.discovery.view(),
  },
  {
    method: 'POST',
    url: `${base}/discovery/scan`,
    summary: 'Looks for containers now, and answers when all are checked',
    description,
    answer: DiscoveryAnswer,
    async handle(api) {
      await api.discovery.scan();
      return api.discovery.view();
    },
  },
];
