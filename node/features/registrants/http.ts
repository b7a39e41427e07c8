import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { orNull } from '../../http/json/fields.ts';
import type { JsonOf } from '../../http/json/route-types.ts';
import { type Caller, checkRole } from '../../http/routes/access.ts';
import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { type Api, base, perform, type Route, read } from '../../http/routes/route.ts';
import { errors } from '../../kernel/model/errors.ts';
import { hasRole, nameOfOwner, ownerOf } from '../../kernel/model/requester.ts';
import { list, mapOf, number, text } from '../../kernel/schema.ts';
import type { DiscoverySource } from './discovery.ts';
import { registrants } from './module.ts';
import { Name, registrationFields, Shown } from './operations.ts';
import { registrantLimits as most, type Ownership, type RegistrantView } from './registrant.ts';

declare module '../../http/routes/route.ts' {
  interface HostServices {
    discovery: DiscoverySource;
  }
}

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

const withOwnership = <Input, Output>(
  input: Input,
  _api: Api,
  next: (input: Input) => Output,
  request: FastifyRequest,
): Output => next({ ...input, ...ownershipOf(request) });

const registrant = Name;
const consistency = Type.Enum(['leader', 'stale'], {
  description: '`stale`: from the node that is asked, without scores and loads',
});
const reading = {
  method: 'GET',
  query: ['consistency'],
  defaults: { consistency: 'leader' },
  passesOn: { registrants: ['consistency'] },
} as const;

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
  routeOf(registrants, 'heartbeat', shown, withOwnership),
  routeOf(registrants, 'deregister', undefined, withOwnership),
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
    handle: (api) => api.host.discovery.view(),
  },
  {
    method: 'POST',
    url: `${base}/discovery/scan`,
    summary: 'Looks for containers now, and answers when all are checked',
    description,
    answer: DiscoveryAnswer,
    async handle(api) {
      await api.host.discovery.scan();
      return api.host.discovery.view();
    },
  },
];

export const registrantRoutes: readonly Route[] = [
  ...leaseRoutes,
  ...discoveryRoutes.map((route) => ({ ...route, tag: registrants.title })),
];
