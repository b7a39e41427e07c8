import { createHash, createHmac, generateKeyPairSync, randomBytes } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { list, number, text } from '../../http/json/fields.ts';
import { ForceQuery, GroupBody, GroupWriteQuery, ReadQuery, UpgradeBody } from '../../http/json/schemas.ts';
import { codeIn, conditionIn, declarationIn } from '../../http/routes/deployment.ts';
import {
  type Api,
  base,
  consentIn,
  consistencyIn,
  namedBy,
  nameOfCaller,
  perform,
  type Route,
  read,
} from '../../http/routes/route.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import { Id } from '../../kernel/schema.ts';
import { InvitationUnreadable } from '../../lib/invitation-text.ts';
import {
  formatSiteInvitation,
  parseSiteInvitation,
  readRelay,
  type SiteInvitation,
  siteAddressesMax,
  toSiteAddress,
} from '../../lib/site-invitation-text.ts';
import { modules } from '../../modules.ts';
import { invitationLimits } from '../access/invitations.ts';
import { sitesErrors } from './codes.ts';
import {
  AllowBody,
  allowanceOf,
  DirectiveAnswer,
  directiveJson,
  HomeAnswer,
  homeJson,
  PartedAnswer,
  SiteAnswer,
  siteJson,
} from './http/site-json.ts';
import type { Allowance, JoinFailure, Order } from './model.ts';
import { sites } from './module.ts';

const SiteParams = Type.Object({ site: Id });
/** Not `:type` or `:agent`: a token for one type or agent of home has no say at a site. */
const NamedParams = Type.Object({ site: Id, name: Id });

const paramsOf = (request: FastifyRequest) => request.params as Static<typeof NamedParams>;

async function submit(api: Api, request: FastifyRequest, reply: FastifyReply, order: Order) {
  const { intent } = await perform(api, {
    type: 'siteOrder',
    site: paramsOf(request).site,
    order,
    ...namedBy(request),
  });
  reply.code(202);
  return directiveJson(intent);
}

function groupOrder(request: FastifyRequest): Order {
  const body = request.body as GroupBody;
  const order = { group: paramsOf(request).name, replicas: body.replicas, ...conditionIn(request) };
  const declaration = declarationIn(body);
  return declaration === undefined ? { kind: 'scale', ...order } : { kind: 'deploy', ...order, ...declaration };
}

function upgradeOrder(request: FastifyRequest): Order {
  const body = request.body as UpgradeBody;
  if (body.previous) throw errors.bodyMalformed({ reason: 'a site takes no "previous": send the earlier code' });
  const { max_failures: maxFailures, settle_ms: settleMs } = body;
  return { kind: 'upgrade', agentType: paramsOf(request).name, ...codeIn(body), maxFailures, settleMs };
}

const intent = {
  description:
    'Answers once this cluster has the intent in its log, also while the line is cut. The site applies its intents once ' +
    'and in order; `GET /sites/{site}` shows the outcomes.',
  takesKey: true,
  status: 202,
  answer: DirectiveAnswer,
  params: NamedParams,
  errors: ['remoteSiteUnknown', 'commandInvalid'],
} as const;

/** The routes by which a home sees its remote sites, and tells them what it wants there. */
const siteRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/sites`,
    summary: 'Lists the remote sites, and the invitations for them',
    answer: Type.Object({ sites: list(SiteAnswer) }),
    querystring: ReadQuery,
    handle: async (api, request, reply) => ({
      sites: (await read(api, { type: 'sites', ...consistencyIn(request) }, reply)).map(siteJson),
    }),
  },
  {
    method: 'GET',
    url: `${base}/sites/:site`,
    summary: 'Returns one remote site with its latest intents',
    answer: SiteAnswer,
    errors: ['remoteSiteUnknown'],
    params: SiteParams,
    querystring: ReadQuery,
    handle: async (api, request, reply) =>
      siteJson(await read(api, { type: 'site', site: paramsOf(request).site, ...consistencyIn(request) }, reply)),
  },
  {
    method: 'DELETE',
    url: `${base}/sites/:site`,
    role: 'admin',
    summary: 'Removes a remote site, or withdraws its invitation',
    description: "This cluster's agents go on at the site, as its owner's. Intents that wait are dropped.",
    answer: PartedAnswer,
    errors: ['remoteSiteUnknown'],
    params: SiteParams,
    async handle(api, request) {
      const { site } = paramsOf(request);
      const { status } = await perform(api, { type: 'site', site, consistency: 'linearizable' });
      const { agents } = await perform(api, { type: 'siteRemove', site });
      // A command that was repeated after a lost answer finds no site any more, and so no agents.
      return { site, agents: agents.length > 0 ? agents : (status?.agents.map(({ id }) => id) ?? []) };
    },
  },
  {
    ...intent,
    method: 'PUT',
    url: `${base}/sites/:site/groups/:name`,
    summary: 'Asks a site to create, change or scale a group',
    querystring: GroupWriteQuery,
    body: GroupBody,
    handle: (api, request, reply) => submit(api, request, reply, groupOrder(request)),
  },
  {
    ...intent,
    method: 'DELETE',
    url: `${base}/sites/:site/groups/:name`,
    summary: 'Asks a site to delete a group with its agents, or a single agent',
    errors: [...intent.errors, 'agentSealed'],
    querystring: ForceQuery,
    handle: (api, request, reply) =>
      submit(api, request, reply, { kind: 'delete', name: paramsOf(request).name, ...consentIn(request) }),
  },
  {
    ...intent,
    method: 'POST',
    url: `${base}/sites/:site/types/:name/upgrade`,
    summary: "Asks a site to roll out new code of a type; without code, this cluster's",
    body: UpgradeBody,
    handle: (api, request, reply) => submit(api, request, reply, upgradeOrder(request)),
  },
];

const validMsDefault = 3_600_000;

const SiteInviteBody = Type.Object(
  {
    site: text('name of the site here, such as eu-1'),
    expires_in_ms: Type.Optional(
      Type.Integer({ minimum: 1, maximum: invitationLimits.validMsMax, description: 'default: an hour' }),
    ),
    addresses: Type.Optional(
      Type.Array(text(), {
        minItems: 1,
        maxItems: siteAddressesMax / 2,
        description: '`host:port` or `wss://host` at which the site finds this cluster; default: those of the nodes',
      }),
    ),
    relay: Type.Optional(text('`<secret>@<address>` of a relay, at which this cluster then waits for the site')),
  },
  { additionalProperties: false },
);

const SiteInviteAnswer = Type.Object({
  site: text(),
  id: text(),
  expires_in_ms: number(),
  addresses: list(text(), 'where the site will call'),
  text: text('`conclave-site-…`: all that the site needs. It has the secret'),
});
export type SiteInviteAnswer = Static<typeof SiteInviteAnswer>;

const JoinBody = Type.Object(
  { invitation: text('`conclave-site-…`'), allow: Type.Optional(AllowBody) },
  { additionalProperties: false },
);

/** Returns the addresses for an invitation. Throws if they are malformed, or if this node cannot use the relay. */
async function whereToCall(api: Api, cluster: string, { addresses, relay }: Static<typeof SiteInviteBody>) {
  const given = addresses?.map(toSiteAddress);
  if (given?.includes(undefined))
    throw errors.bodyMalformed({ reason: '"addresses" needs host:port, or a wss URL without a path' });
  const atRelay = relay === undefined ? undefined : readRelay(relay);
  if (relay !== undefined) {
    if (atRelay === undefined)
      throw errors.bodyMalformed({ reason: '"relay" needs <secret>@<host:port>, as "conclave site relay" prints it' });
    const reason = await api.siteTransport.tryRelay(relay, cluster);
    if (reason !== undefined) throw errors.relayUnreachable({ reason });
  }
  const all = given === undefined ? api.siteTransport.addresses(relay) : [...given, atRelay?.address];
  const usable = all.filter((address) => address !== undefined);
  if (usable.length > 0) return usable;
  throw errors.bodyMalformed({ reason: '"addresses" is needed, as no node has an address for sites' });
}

function readInvitation(pasted: string): SiteInvitation {
  try {
    return parseSiteInvitation(pasted);
  } catch (error) {
    if (!(error instanceof InvitationUnreadable)) throw error;
    throw errors.bodyMalformed({ reason: `the invitation ${error.message}` });
  }
}

/** Throws what this cluster's own log would refuse later, when the invitation is spent already. */
async function checkMayJoin(api: Api, { cluster, site, id }: SiteInvitation, allow: Partial<Allowance>): Promise<void> {
  const wrong = modules.validate({ type: 'homeAllow', allow });
  if (wrong !== undefined) throw errors.bodyMalformed({ reason: wrong });
  if (cluster === (await perform(api, { type: 'counts' })).cluster) throw sitesErrors.homeIsSelf({ site });
  const home = await perform(api, { type: 'home', consistency: 'leader' }).catch((error: ConclaveError) => {
    if (error.code !== 'homeUnknown') throw error;
  });
  if (home !== undefined && home.siteId !== id) throw sitesErrors.homeExists({ site: home.site });
}

/** The words are the site's own: only the code of an error comes from home. */
const refusalTexts: Record<string, string> = {
  invitationUnknown: 'it was withdrawn or replaced, or it ended long ago',
  invitationExpired: "it has expired, by the clock of home's leader",
  invitationUsedUp: 'another cluster has used it',
  invitationWithdrawn: 'it was withdrawn, or its site has left or was removed',
};

function errorOf({ kind, reason }: JoinFailure, { site }: SiteInvitation): ConclaveError {
  if (kind === 'foreign') return sitesErrors.homeForeign({ reason });
  if (kind === 'proxy') return errors.tunnelRefused({ reason });
  if (kind === 'unreachable') return sitesErrors.homeUnreachable({ reason });
  if (!Object.hasOwn(refusalTexts, reason))
    return sitesErrors.homeUnreachable({ reason: `it cannot decide now (${reason})` });
  return sitesErrors.homeRefuses({ site, cause: reason, reason: refusalTexts[reason] ?? '' });
}

/**
 * Returns the seed of the site's key. Each node derives the same one, so that a join which broke off after home had
 * accepted the key can be repeated with the same invitation.
 */
const siteKeyFor = ({ keys }: Api, { id }: SiteInvitation): string =>
  createHmac('sha256', keys.ticketKeys()[0] ?? randomBytes(32))
    .update(`conclave site key ${id}`)
    .digest('base64url');

/** The routes by which a cluster becomes a site of another. */
const siteJoinRoutes: readonly Route[] = [
  {
    method: 'POST',
    url: `${base}/sites/invitations`,
    role: 'admin',
    summary: 'Makes an invitation, with which another cluster can become a site of this one',
    description: 'Only this answer has the secret. The invitation replaces an unused one for the same name.',
    body: SiteInviteBody,
    answer: SiteInviteAnswer,
    errors: ['relayUnreachable'],
    async handle(api, request): Promise<SiteInviteAnswer> {
      const body = request.body as Static<typeof SiteInviteBody>;
      const { site, relay, expires_in_ms: validMs = validMsDefault } = body;
      const { cluster } = await perform(api, { type: 'counts' });
      const addresses = await whereToCall(api, cluster, body);
      const [id, secret] = [randomBytes(8).toString('hex'), randomBytes(16).toString('base64url')];
      const { d: seed = '', x: homeKey = '' } = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' });
      const secretHash = createHash('sha256').update(secret).digest('hex');
      const invitation = { id, site, secretHash, homeKey: seed, relay, invitedBy: nameOfCaller(request) };
      await perform(api, { type: 'siteInvite', invitation, validMs });
      const line = formatSiteInvitation({ cluster, id, site, homeKey, secret, addresses });
      return { site, id, expires_in_ms: validMs, addresses, text: line };
    },
  },
  {
    method: 'POST',
    url: `${base}/home`,
    role: 'admin',
    summary: 'Makes this cluster a site of the home that has invited it',
    description: 'The node calls home and redeems the invitation. The same invitation may be sent again.',
    body: JoinBody,
    answer: HomeAnswer,
    errors: ['homeExists', 'homeIsSelf', 'homeRefuses', 'homeForeign', 'homeUnreachable', 'tunnelRefused'],
    async handle(api, request) {
      const body = request.body as Static<typeof JoinBody>;
      const invitation = readInvitation(body.invitation);
      const { cluster, site, id: siteId } = invitation;
      const allow = allowanceOf(body.allow ?? {});
      await checkMayJoin(api, invitation, allow);
      const redeemed = await api.siteTransport.redeem(invitation, siteKeyFor(api, invitation));
      if ('kind' in redeemed) throw errorOf(redeemed, invitation);
      const home = { cluster, site, siteId, ...redeemed };
      return homeJson(await perform(api, { type: 'homeJoin', home, allow }));
    },
  },
];

const AddressesBody = Type.Object(
  {
    addresses: Type.Array(Type.String(), {
      minItems: 1,
      maxItems: siteAddressesMax,
      description: '`host:port` or `wss://host`',
    }),
  },
  { additionalProperties: false },
);

function addressesIn(request: FastifyRequest): string[] {
  return (request.body as Static<typeof AddressesBody>).addresses.map((text) => {
    const address = toSiteAddress(text);
    if (address !== undefined) return address;
    throw errors.bodyMalformed({ reason: '"addresses" needs host:port, or a wss URL without a path' });
  });
}

/** The routes for the owner of a site. */
const homeRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/home`,
    summary: 'Returns the home of this site, and what it may do here',
    answer: HomeAnswer,
    errors: ['homeUnknown'],
    querystring: ReadQuery,
    handle: async (api, request, reply) =>
      homeJson(await read(api, { type: 'home', ...consistencyIn(request) }, reply)),
  },
  {
    method: 'PUT',
    url: `${base}/home/allowance`,
    role: 'admin',
    summary: 'Changes what home may do at this site',
    description: 'Omitted fields keep their values. The change applies to later requests of home, and stops no agent.',
    answer: HomeAnswer,
    errors: ['homeUnknown'],
    body: AllowBody,
    handle: async (api, request) =>
      homeJson(await perform(api, { type: 'homeAllow', allow: allowanceOf(request.body as AllowBody) })),
  },
  {
    method: 'PUT',
    url: `${base}/home/addresses`,
    role: 'admin',
    summary: 'Replaces the addresses at which this site dials its home',
    description: 'For a home that was restored elsewhere. It has to prove the same key as before.',
    answer: HomeAnswer,
    errors: ['homeUnknown'],
    body: AddressesBody,
    handle: async (api, request) =>
      homeJson(await perform(api, { type: 'homeAddresses', addresses: addressesIn(request) })),
  },
  {
    method: 'DELETE',
    url: `${base}/home`,
    role: 'admin',
    summary: 'Ends the connection of this site to its home',
    description: "Home's agents go on, as the owner's. Home learns of it if the site is connected.",
    answer: PartedAnswer,
    errors: ['homeUnknown'],
    async handle(api) {
      const { site, agents } = await perform(api, { type: 'home', consistency: 'linearizable' });
      const left = await perform(api, { type: 'homeLeave' });
      // A command that was repeated after a lost answer finds no home any more.
      return left.site === '' ? { site, agents } : left;
    },
  },
];

export const sitesRoutes: readonly Route[] = [...siteRoutes, ...siteJoinRoutes, ...homeRoutes].map((route) => ({
  ...route,
  tag: sites.title,
}));
