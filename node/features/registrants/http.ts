import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { orNull } from '../../http/json/fields.ts';
import type { JsonOf } from '../../http/json/route-types.ts';
import { type Caller, checkRole } from '../../http/routes/access.ts';
import { defineRoute } from '../../http/routes/operation-routes.ts';
import { base, perform, type Route, read } from '../../http/routes/route.ts';
import { errors } from '../../kernel/model/errors.ts';
import { hasRole, nameOfOwner, ownerOf } from '../../kernel/model/requester.ts';
import { list, mapOf, number, optional, text } from '../../kernel/schema.ts';
import type { DiscoverySource } from './discovery.ts';
import { registrants } from './module.ts';
import { loadFields, Name, Named, registrationFields } from './operations.ts';
import { registrantLimits as most, type Ownership, type RegistrantView } from './registrant.ts';

const Shown = Type.Object({
  id: text(),
  name: text(),
  url: text(),
  protocol: text('`conclave`, or `earlier` for an agent container of the earlier system'),
  source: text('`registered` by itself, `discovered` through a container engine, or `scanned`'),
  state: text('`registering`: no node reaches it; `active`; `inactive`: its lease has expired'),
  reason: optional(text('why it is not active')),
  capabilities: list(text()),
  resources: mapOf(number(), 'as registered; no heartbeat changes them'),
  metadata: mapOf(Type.Unknown()),
  owner: text('name of the token with which it registered'),
  via: list(text(), `names of up to ${most.viaMax} nodes that reach it`),
  agents: list(text()),
  leaseMs: number('it becomes inactive after this time without a heartbeat'),
  score: optional(number('health, 0 to 100; null until the present leader has had a heartbeat')),
  load: optional(mapOf(number(), 'from the last heartbeat')),
  heartbeatAgeMs: optional(number()),
  registeredMs: number(),
  sinceMs: number('when it got its present state'),
});
export type RegistrantAnswer = JsonOf<typeof Shown>;

const shown = (view: RegistrantView): Static<typeof Shown> => ({
  ...view,
  reason: view.reason || undefined,
  owner: nameOfOwner(view.owner),
  via: view.viaNames,
});

const ownershipOf = ({ caller }: FastifyRequest): Ownership => ({
  owner: ownerOf(caller as Caller),
  asAdmin: caller?.role === 'admin',
});

const registrant = Name;
const consistency = Type.Enum(['leader', 'stale'], {
  description: '`stale`: from the node that is asked, without scores and loads',
});
const reading = { method: 'GET', query: ['consistency'], defaults: { consistency: 'leader' } } as const;

const leaseRoutes: readonly Route[] = [
  defineRoute(
    registrants,
    { consistency },
    {
      ...reading,
      url: `${base}/registrants`,
      summary: 'Lists the containers that registered or were found',
      answer: list(Shown),
      listedAs: 'registrants',
      handle: async (input, api, _request, reply) =>
        (await read(api, { type: 'registrants', ...input }, reply)).map(shown),
    },
  ),
  defineRoute(
    registrants,
    { registrant, consistency },
    {
      ...reading,
      url: `${base}/registrants/:registrant`,
      summary: 'Returns the container with an id or a name',
      answer: Shown,
      errors: ['registrantUnknown', 'registrantAmbiguous'],
      handle: async (input, api, _request, reply) =>
        (await read(api, { type: 'registrants', ...input }, reply)).map(shown)[0],
    },
  ),
  defineRoute(registrants, registrationFields, {
    method: 'POST',
    url: `${base}/registrants`,
    rights: ['register'],
    summary: 'Registers a container, and grants it a lease',
    description:
      'The container is `registering` until a node gets status 200 from `GET {url}/health`, with a JSON object whose ' +
      '`id` is that of this answer. The same name and address as before mean the same container, so the request may be repeated.',
    body: ['name', 'url', 'protocol', 'capabilities', 'resources', 'metadata', 'secret', 'leaseMs'],
    defaults: { protocol: 'conclave', capabilities: [], resources: {}, metadata: {}, leaseMs: most.leaseMsDefault },
    answer: Shown,
    errors: ['addressRefused', 'addressTaken', 'registrantsTooMany'],
    async handle(input, api, request) {
      const caller = request.caller as Caller;
      if (!hasRole(caller, 'operate') && input.name !== caller.container)
        throw errors.scopeForbids({ name: caller.name, scope: `the container "${caller.container}"` });
      // An agent container of the earlier system cannot confirm who registered it, so anybody could claim a neighbour.
      if (input.protocol === 'earlier') checkRole(caller, { method: 'POST', role: 'operate' });
      const registration = { ...input, url: input.url.replace(/\/$/, ''), source: 'registered' as const };
      return shown(await perform(api, { type: 'register', registration, ...ownershipOf(request) }));
    },
  }),
  defineRoute(
    registrants,
    { registrant, ...loadFields },
    {
      method: 'POST',
      url: `${base}/registrants/:registrant/heartbeat`,
      role: 'task',
      rights: ['register'],
      summary: "Renews a container's lease, and reports its load",
      description:
        'The path has the id. An inactive container is `registering` again. After `registrantUnknown` the container has to register anew.',
      body: ['score', 'load'],
      defaults: { score: 100, load: {} },
      answer: Shown,
      errors: ['registrantUnknown', 'ownerForbids'],
      handle: async (input, api, request) =>
        shown(await perform(api, { type: 'heartbeat', ...input, ...ownershipOf(request) })),
    },
  ),
  defineRoute(
    registrants,
    { registrant },
    {
      method: 'DELETE',
      url: `${base}/registrants/:registrant`,
      role: 'task',
      rights: ['register'],
      summary: 'Deregisters the container with an id; its agents are recovered elsewhere',
      description: 'Only the token that registered it, or one with the role `admin`, may do that.',
      answer: Named,
      errors: ['registrantUnknown', 'ownerForbids'],
      handle: (input, api, request) => perform(api, { type: 'deregister', ...input, ...ownershipOf(request) }),
    },
  ),
];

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
const discoveryRoutes: readonly Route[] = [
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

export const registrantRoutes: readonly Route[] = [
  ...leaseRoutes,
  ...discoveryRoutes.map((route) => ({ ...route, tag: registrants.title })),
];
