import { Type } from 'typebox';
import { ownerLengthMax } from '../../kernel/model/requester.ts';
import { clusterUrl, defineOperation } from '../../kernel/operation.ts';
import {
  checkedBy,
  checkOf,
  flag,
  list,
  mapOf,
  number,
  optional,
  text,
  textUpTo,
  typed,
  where,
} from '../../kernel/schema.ts';
import { isObject } from '../../lib/json.ts';
import {
  registrantLimits as most,
  type RegistrantView,
  type Registration,
  registrantProtocols,
  registrantSources,
} from './registrant.ts';

/** Names reach terminals and logs, so they have no control characters. */
const isName = (name: string): boolean => name.length <= most.nameLengthMax && /^\P{C}+$/u.test(name);
/** A host, perhaps a port and a path; no user, query or fragment. */
const urlPattern = /^https?:\/\/(?:[\w.-]+|\[[\da-f:.]+\])(?::\d{1,5})?(?:\/[\w.~-]+)*$/i;

export const Name = where(
  Type.String({ minLength: 1, maxLength: most.nameLengthMax }),
  isName,
  `1 to ${most.nameLengthMax} printable characters`,
);

const amounts = (description: string) =>
  where(
    Type.Unsafe<Record<string, number>>({
      type: 'object',
      additionalProperties: { type: 'number', minimum: 0 },
      maxProperties: most.amountsMax,
      description,
    }),
    (all) => Object.keys(all).every(isName),
    `at most ${most.amountsMax} numbers, none below 0`,
  );

/** The fields of a `Registration` that a program sets itself. */
export const registrationFields = {
  name: Name,
  url: where(
    Type.String({ maxLength: most.urlLengthMax, description: 'its own server, such as `http://10.0.0.7:8001`' }),
    (url) => urlPattern.test(url),
    'an address such as http://10.0.0.7:8001, without a user or a query',
  ),
  protocol: Type.Enum([...registrantProtocols], { description: '`earlier` needs the role `operate`' }),
  capabilities: where(
    Type.Array(Name, { maxItems: most.capabilitiesMax }),
    (names) => names.every(isName),
    `at most ${most.capabilitiesMax} names`,
  ),
  resources: amounts(
    'what it has: `cpu_count`, `memory_limit` in bytes, the most `agents` that it takes, and counted resources by name',
  ),
  metadata: mapOf(
    Type.Unknown(),
    'its texts are labels for placement, and `site` is its site; every token may read it',
  ),
  secret: optional(
    where(
      Type.String({
        minLength: most.secretLengthMin,
        maxLength: most.secretLengthMax,
        description: 'key with which the nodes sign their calls to its agents; no answer has it',
      }),
      ({ length }) => length <= most.secretLengthMax,
      `${most.secretLengthMin} to ${most.secretLengthMax} characters`,
    ),
  ),
  leaseMs: Type.Integer({
    minimum: most.leaseMsMin,
    maximum: most.leaseMsMax,
    description: `${most.leaseMsDefault} when omitted`,
  }),
};

const checkFields = checkOf({ ...registrationFields, source: Type.Enum([...registrantSources]) });

/** Returns what is wrong with a registration, or undefined. */
export function checkRegistration(registration: unknown): string | undefined {
  if (!isObject(registration)) return 'registration';
  const fits = JSON.stringify(registration).length <= most.registrationLengthMax;
  // The text follows "has a wrong", which needs a singular.
  const field = checkFields(registration)?.replace(/^(?:capabilities|resources):/, 'list of $&');
  return field ?? (fits ? undefined : `size: at most ${most.registrationLengthMax} characters of JSON`);
}

const loadFields = {
  score: Type.Integer({ minimum: 0, maximum: 100, description: 'its health; 100 when omitted' }),
  load: amounts('what it uses, such as `cpu_usage_percent` and `memory_percent`'),
};

const ownership = { owner: textUpTo(ownerLengthMax), asAdmin: optional(flag()) };
const Named = Type.Object({ registrant: text() });

/** A `RegistrantView` as the routes show it. */
export const Shown = Type.Object({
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

const ownerRoute = { role: 'task', rights: ['register'], errors: ['registrantUnknown', 'ownerForbids'] } as const;

/** `registrant` is an id; only the query also takes a name. `http.ts` adds the ownership from the caller's token. */
export const operations = {
  /**
   * The same name and address as before mean the same registrant. With `idNumber`, a new one takes its place, whose id
   * ends with that number in place of the log index.
   */
  register: defineOperation({
    kind: 'command',
    input: {
      registration: checkedBy<Registration>(checkRegistration),
      idNumber: optional(Type.Integer({ minimum: 1e13, maximum: 1e14 })),
      ...ownership,
    },
    output: typed<RegistrantView>(),
  }),
  heartbeat: defineOperation({
    kind: 'call',
    isUrgent: true,
    input: { registrant: Name, ...loadFields, ...ownership },
    output: typed<RegistrantView>(),
    route: {
      ...ownerRoute,
      method: 'POST',
      url: `${clusterUrl}/registrants/:registrant/heartbeat`,
      summary: "Renews a container's lease, and reports its load",
      description:
        'The path has the id. An inactive container is `registering` again. After `registrantUnknown` the container has to register anew.',
      body: ['score', 'load'],
      defaults: { score: 100, load: {} },
      answer: Shown,
    },
  }),
  deregister: defineOperation({
    kind: 'command',
    input: { registrant: Name, ...ownership },
    output: Named,
    route: {
      ...ownerRoute,
      method: 'DELETE',
      url: `${clusterUrl}/registrants/:registrant`,
      summary: 'Deregisters the container with an id; its agents are recovered elsewhere',
      description: 'Only the token that registered it, or one with the role `admin`, may do that.',
    },
  }),
  /** With `registrant`, exactly one. Only the leader knows scores and loads. */
  registrants: defineOperation({
    kind: 'query',
    input: { registrant: optional(Name) },
    output: typed<RegistrantView[]>(),
  }),
  /** The networks in which any node may call registrants. */
  registrantNetworks: defineOperation({ kind: 'query', input: {}, output: typed<string[]>() }),
  /** From a node to the leader: the networks in which it may call registrants. */
  announceNetworks: defineOperation({
    kind: 'command',
    input: {
      node: Name,
      boot: Type.Integer(),
      networks: where(list(Name), ({ length }) => length <= most.networksMax),
    },
    output: Type.Object({ node: text() }),
  }),
  /** From a node to the leader: it has reached a registrant, or has failed to. */
  reportReach: defineOperation({
    kind: 'command',
    input: {
      registrant: Name,
      node: Name,
      failure: optional(Type.Object({ reason: textUpTo(most.reasonLengthMax), isOutside: optional(flag()) })),
    },
    output: Named,
  }),
};
