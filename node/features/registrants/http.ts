import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { list, mapOf, number, orNull, text } from '../../http/json/fields.ts';
import { type Caller, checkRole } from '../../http/routes/access.ts';
import { base, perform, type Route, read } from '../../http/routes/route.ts';
import { errors } from '../../kernel/model/errors.ts';
import { hasRole, nameOfOwner, ownerOf } from '../../kernel/model/requester.ts';
import { registrantLimits as most, type Ownership, type RegistrantView, registrantProtocols } from './registrant.ts';

const RegistrantAnswer = Type.Object({
  id: text(),
  name: text(),
  url: text(),
  protocol: text('`conclave`, or `earlier` for an agent container of the earlier system'),
  source: text('`registered` by itself, `discovered` through a container engine, or `scanned`'),
  state: text('`registering`: no node reaches it; `active`; `inactive`: its lease has expired'),
  reason: orNull(text(), 'why it is not active'),
  capabilities: list(text()),
  resources: mapOf(number(), 'as registered; no heartbeat changes them'),
  metadata: mapOf(Type.Unknown()),
  owner: text('name of the token with which it registered'),
  via: list(text(), `names of up to ${most.viaMax} nodes that reach it`),
  agents: list(text()),
  lease_ms: number('it becomes inactive after this time without a heartbeat'),
  score: orNull(number(), 'health, 0 to 100; null until the present leader has had a heartbeat'),
  load: orNull(mapOf(number()), 'from the last heartbeat'),
  heartbeat_age_ms: orNull(number()),
  registered_ms: number(),
  since_ms: number('when it got its present state'),
});
export type RegistrantAnswer = Static<typeof RegistrantAnswer>;

const Name = Type.String({ minLength: 1, maxLength: most.nameLengthMax });
const Amounts = (description: string) =>
  Type.Unsafe<Record<string, number>>({
    type: 'object',
    additionalProperties: { type: 'number', minimum: 0 },
    maxProperties: most.amountsMax,
    description,
  });

const RegisterBody = Type.Object(
  {
    name: Name,
    url: Type.String({ maxLength: most.urlLengthMax, description: 'its own server, such as `http://10.0.0.7:8001`' }),
    protocol: Type.Optional(Type.Enum([...registrantProtocols], { description: '`earlier` needs the role `operate`' })),
    capabilities: Type.Optional(Type.Array(Name, { maxItems: most.capabilitiesMax })),
    resources: Type.Optional(Amounts('what it has, such as `cpu_count` and `memory_limit` in bytes')),
    metadata: Type.Optional(mapOf(Type.Unknown(), 'every token may read it')),
    secret: Type.Optional(
      Type.String({
        minLength: most.secretLengthMin,
        maxLength: most.secretLengthMax,
        description: 'key with which the nodes sign their calls to its agents; no answer has it',
      }),
    ),
    lease_ms: Type.Optional(
      Type.Integer({
        minimum: most.leaseMsMin,
        maximum: most.leaseMsMax,
        description: `${most.leaseMsDefault} when omitted`,
      }),
    ),
  },
  { additionalProperties: false },
);

const HeartbeatBody = Type.Object(
  {
    score: Type.Optional(Type.Integer({ minimum: 0, maximum: 100, description: 'its health; 100 when omitted' })),
    load: Type.Optional(Amounts('what it uses, such as `cpu_usage_percent` and `memory_percent`')),
  },
  { additionalProperties: false },
);

const params = Type.Object({ registrant: Name });
const registrantOf = (request: FastifyRequest): string => (request.params as Static<typeof params>).registrant;

const ownershipOf = ({ caller }: FastifyRequest): Ownership => ({
  owner: ownerOf(caller as Caller),
  asAdmin: caller?.role === 'admin',
});

const registrantJson = (view: RegistrantView): RegistrantAnswer => ({
  id: view.id,
  name: view.name,
  url: view.url,
  protocol: view.protocol,
  source: view.source,
  state: view.state,
  reason: view.reason || null,
  capabilities: view.capabilities,
  resources: view.resources,
  metadata: view.metadata,
  owner: nameOfOwner(view.owner),
  via: view.viaNames,
  agents: view.agents,
  lease_ms: view.leaseMs,
  score: view.score ?? null,
  load: view.load ?? null,
  heartbeat_age_ms: view.heartbeatAgeMs ?? null,
  registered_ms: view.registeredMs,
  since_ms: view.sinceMs,
});

const querystring = Type.Object({
  consistency: Type.Optional(
    Type.Enum(['leader', 'stale'], { description: '`stale`: from the node that is asked, without scores and loads' }),
  ),
});
const consistencyOf = (request: FastifyRequest) =>
  (request.query as Static<typeof querystring>).consistency ?? 'leader';

/** The routes about containers and other programs that are no node. */
export const registrantRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/registrants`,
    summary: 'Lists the containers that registered or were found',
    querystring,
    answer: Type.Object({ registrants: list(RegistrantAnswer) }),
    async handle(api, request, reply) {
      const views = await read(api, { type: 'registrants', consistency: consistencyOf(request) }, reply);
      return { registrants: views.map(registrantJson) };
    },
  },
  {
    method: 'GET',
    url: `${base}/registrants/:registrant`,
    summary: 'Returns the container with an id or a name',
    params,
    querystring,
    answer: RegistrantAnswer,
    errors: ['registrantUnknown', 'registrantAmbiguous'],
    async handle(api, request, reply) {
      const asked = { registrant: registrantOf(request), consistency: consistencyOf(request) };
      return (await read(api, { type: 'registrants', ...asked }, reply)).map(registrantJson)[0];
    },
  },
  {
    method: 'POST',
    url: `${base}/registrants`,
    rights: ['register'],
    summary: 'Registers a container, and grants it a lease',
    description:
      'The container is `registering` until a node gets status 200 from `GET {url}/health`, with a JSON object whose ' +
      '`id` is that of this answer. The same name and address as before mean the same container, so the request may be repeated.',
    body: RegisterBody,
    answer: RegistrantAnswer,
    errors: ['addressRefused', 'addressTaken', 'registrantsTooMany'],
    async handle(api, request) {
      const { lease_ms: leaseMs = most.leaseMsDefault, url, ...said } = request.body as Static<typeof RegisterBody>;
      const caller = request.caller as Caller;
      if (!hasRole(caller, 'operate') && said.name !== caller.container)
        throw errors.scopeForbids({ name: caller.name, scope: `the container "${caller.container}"` });
      // An agent container of the earlier system cannot confirm who registered it, so anybody could claim a neighbour.
      if (said.protocol === 'earlier') checkRole(caller, { method: 'POST', role: 'operate' });
      const defaults = { protocol: 'conclave', capabilities: [], resources: {}, metadata: {} } as const;
      const registration = {
        ...defaults,
        ...said,
        url: url.replace(/\/$/, ''),
        source: 'registered' as const,
        leaseMs,
      };
      return registrantJson(await perform(api, { type: 'register', registration, ...ownershipOf(request) }));
    },
  },
  {
    method: 'POST',
    url: `${base}/registrants/:registrant/heartbeat`,
    role: 'task',
    rights: ['register'],
    summary: "Renews a container's lease, and reports its load",
    description:
      'The path has the id. An inactive container is `registering` again. After `registrantUnknown` the container has to register anew.',
    params,
    body: HeartbeatBody,
    answer: RegistrantAnswer,
    errors: ['registrantUnknown', 'ownerForbids'],
    async handle(api, request) {
      const { score = 100, load = {} } = request.body as Static<typeof HeartbeatBody>;
      const heartbeat = { registrant: registrantOf(request), score, load, ...ownershipOf(request) };
      return registrantJson(await perform(api, { type: 'heartbeat', ...heartbeat }));
    },
  },
  {
    method: 'DELETE',
    url: `${base}/registrants/:registrant`,
    role: 'task',
    rights: ['register'],
    summary: 'Deregisters the container with an id; its agents are recovered elsewhere',
    description: 'Only the token that registered it, or one with the role `admin`, may do that.',
    params,
    answer: Type.Object({ registrant: text() }),
    errors: ['registrantUnknown', 'ownerForbids'],
    handle: (api, request) =>
      perform(api, { type: 'deregister', registrant: registrantOf(request), ...ownershipOf(request) }),
  },
];
