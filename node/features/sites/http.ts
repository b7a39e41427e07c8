import { createHash, createHmac, generateKeyPairSync, randomBytes } from 'node:crypto';
import type { FastifyRequest } from 'fastify';
import { type Static, type TObject, Type } from 'typebox';
import { agents } from '../../agents/module.ts';
import type { JsonOf } from '../../http/json/route-types.ts';
import { GroupBody, UpgradeBody } from '../../http/json/schemas.ts';
import { codeIn, consentIn, declarationIn } from '../../http/routes/deployment.ts';
import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { type Api, base, namedBy, perform, type Route, read } from '../../http/routes/route.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import { between, Id, list, number, optional, text } from '../../kernel/schema.ts';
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
import { Parted, ShownDirective, ShownHome, ShownSite } from './answers.ts';
import { sitesErrors } from './codes.ts';
import { AllowanceBody, allowanceIn, showHome, showSite } from './http/site-json.ts';
import type { Allowance, JoinFailure, Order, SiteTransport } from './model.ts';
import { sites } from './module.ts';

declare module '../../http/routes/route.ts' {
  interface HostServices {
    siteTransport: SiteTransport;
  }
}

/** Not `:type` or `:agent`: a token for one type or agent of home has no say at a site. */
const named = { site: Id, name: Id };
const { force, ifReplicas } = agents.operations.setGroup.fields;
const groupFields = { ...named, force, ifReplicas, body: GroupBody };

const submit = async (api: Api, request: FastifyRequest, site: string, order: Order) =>
  (await perform(api, { type: 'siteOrder', site, order, ...namedBy(request) })).intent;

function groupOrder({ name, body, ifReplicas, force }: Static<TObject<typeof groupFields>>): Order {
  const order = {
    group: name,
    replicas: body.replicas,
    ...(ifReplicas !== undefined && { ifReplicas }),
    ...consentIn(force),
  };
  const declaration = declarationIn(body);
  return declaration === undefined ? { kind: 'scale', ...order } : { kind: 'deploy', ...order, ...declaration };
}

function upgradeOrder(agentType: string, body: UpgradeBody): Order {
  if (body.previous) throw errors.bodyMalformed({ reason: 'a site takes no "previous": send the earlier code' });
  const { max_failures: maxFailures, settle_ms: settleMs } = body;
  return { kind: 'upgrade', agentType, ...codeIn(body), maxFailures, settleMs };
}

const intent = {
  description:
    'Answers once this cluster has the intent in its log, also while the line is cut. The site applies its intents once ' +
    'and in order; `GET /sites/{site}` shows the outcomes.',
  takesKey: true,
  status: 202,
  answer: ShownDirective,
  errors: ['remoteSiteUnknown', 'commandInvalid'],
} as const;

/** The routes by which a home sees its remote sites, and tells them what it wants there. */
const siteRoutes: readonly Route[] = [
  routeOf(sites, 'sites', (views) => views.map(showSite)),
  defineRoute(
    sites,
    { ...sites.operations.site.fields, site: Id },
    {
      method: 'GET',
      url: `${base}/sites/:site`,
      summary: 'Returns one remote site with its latest intents',
      query: ['consistency'],
      answer: ShownSite,
      errors: ['remoteSiteUnknown'],
      passesOn: { site: [] },
      handle: async (input, api, _request, reply) => showSite(await read(api, { type: 'site', ...input }, reply)),
    },
  ),
  defineRoute(
    sites,
    { site: Id },
    {
      method: 'DELETE',
      url: `${base}/sites/:site`,
      role: 'admin',
      summary: 'Removes a remote site, or withdraws its invitation',
      description: "This cluster's agents go on at the site, as its owner's. Intents that wait are dropped.",
      answer: Parted,
      errors: ['remoteSiteUnknown'],
      async handle({ site }, api) {
        const { status } = await perform(api, { type: 'site', site, consistency: 'linearizable' });
        const { agents } = await perform(api, { type: 'siteRemove', site });
        // A command that was repeated after a lost answer finds no site any more, and so no agents.
        return { site, agents: agents.length > 0 ? agents : (status?.agents.map(({ id }) => id) ?? []) };
      },
    },
  ),
  defineRoute(sites, groupFields, {
    ...intent,
    method: 'PUT',
    url: `${base}/sites/:site/groups/:name`,
    summary: 'Asks a site to create, change or scale a group',
    query: ['force', 'ifReplicas'],
    wholeBody: 'body',
    handle: (input, api, request) => submit(api, request, input.site, groupOrder(input)),
  }),
  defineRoute(
    sites,
    { ...named, force },
    {
      ...intent,
      method: 'DELETE',
      url: `${base}/sites/:site/groups/:name`,
      summary: 'Asks a site to delete a group with its agents, or a single agent',
      errors: [...intent.errors, 'agentSealed'],
      query: ['force'],
      handle: ({ site, name, force }, api, request) =>
        submit(api, request, site, { kind: 'delete', name, ...consentIn(force) }),
    },
  ),
  defineRoute(
    sites,
    { ...named, body: UpgradeBody },
    {
      ...intent,
      method: 'POST',
      url: `${base}/sites/:site/types/:name/upgrade`,
      summary: "Asks a site to roll out new code of a type; without code, this cluster's",
      wholeBody: 'body',
      handle: ({ site, name, body }, api, request) => submit(api, request, site, upgradeOrder(name, body)),
    },
  ),
];

const validMsDefault = 3_600_000;

const inviteFields = {
  site: text('name of the site here, such as eu-1'),
  expiresInMs: optional(between(1, invitationLimits.validMsMax, 'default: an hour')),
  addresses: optional(
    Type.Array(text(), {
      minItems: 1,
      maxItems: siteAddressesMax / 2,
      description: '`host:port` or `wss://host` at which the site finds this cluster; default: those of the nodes',
    }),
  ),
  relay: optional(text('`<secret>@<address>` of a relay, at which this cluster then waits for the site')),
  invitedBy: text(),
};

const Invited = Type.Object({
  site: text(),
  id: text(),
  expiresInMs: number(),
  addresses: list(text(), 'where the site will call'),
  text: text('`conclave-site-…`: all that the site needs. It has the secret'),
});
export type SiteInviteAnswer = JsonOf<typeof Invited>;

function addressIn(given: string): string {
  const address = toSiteAddress(given);
  if (address !== undefined) return address;
  throw errors.bodyMalformed({ reason: '"addresses" needs host:port, or a wss URL without a path' });
}

/** Returns the addresses for an invitation. Throws if they are malformed, or if this node cannot use the relay. */
async function whereToCall(api: Api, cluster: string, addresses: string[] | undefined, relay: string | undefined) {
  const given = addresses?.map(addressIn);
  const atRelay = relay === undefined ? undefined : readRelay(relay);
  if (relay !== undefined) {
    if (atRelay === undefined)
      throw errors.bodyMalformed({ reason: '"relay" needs <secret>@<host:port>, as "conclave site relay" prints it' });
    const reason = await api.host.siteTransport.tryRelay(relay, cluster);
    if (reason !== undefined) throw errors.relayUnreachable({ reason });
  }
  const all = given === undefined ? api.host.siteTransport.addresses(relay) : [...given, atRelay?.address];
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
  defineRoute(sites, inviteFields, {
    method: 'POST',
    url: `${base}/sites/invitations`,
    role: 'admin',
    summary: 'Makes an invitation, with which another cluster can become a site of this one',
    description: 'Only this answer has the secret. The invitation replaces an unused one for the same name.',
    body: ['site', 'expiresInMs', 'addresses', 'relay'],
    caller: 'invitedBy',
    answer: Invited,
    errors: ['relayUnreachable'],
    async handle({ site, relay, expiresInMs: validMs = validMsDefault, addresses: given, invitedBy }, api) {
      const { cluster } = await perform(api, { type: 'counts' });
      const addresses = await whereToCall(api, cluster, given, relay);
      const [id, secret] = [randomBytes(8).toString('hex'), randomBytes(16).toString('base64url')];
      const { d: seed = '', x: homeKey = '' } = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' });
      const secretHash = createHash('sha256').update(secret).digest('hex');
      const invitation = { id, site, secretHash, homeKey: seed, relay, invitedBy };
      await perform(api, { type: 'siteInvite', invitation, validMs });
      const line = formatSiteInvitation({ cluster, id, site, homeKey, secret, addresses });
      return { site, id, expiresInMs: validMs, addresses, text: line };
    },
  }),
  defineRoute(
    sites,
    { invitation: text('`conclave-site-…`'), allow: optional(AllowanceBody) },
    {
      method: 'POST',
      url: `${base}/home`,
      role: 'admin',
      summary: 'Makes this cluster a site of the home that has invited it',
      description: 'The node calls home and redeems the invitation. The same invitation may be sent again.',
      body: ['invitation', 'allow'],
      answer: ShownHome,
      errors: ['homeExists', 'homeIsSelf', 'homeRefuses', 'homeForeign', 'homeUnreachable', 'tunnelRefused'],
      async handle(body, api) {
        const invitation = readInvitation(body.invitation);
        const { cluster, site, id: siteId } = invitation;
        const allow = allowanceIn(body.allow ?? {});
        await checkMayJoin(api, invitation, allow);
        const redeemed = await api.host.siteTransport.redeem(invitation, siteKeyFor(api, invitation));
        if ('kind' in redeemed) throw errorOf(redeemed, invitation);
        const home = { cluster, site, siteId, ...redeemed };
        return showHome(await perform(api, { type: 'homeJoin', home, allow }));
      },
    },
  ),
];

const Addresses = Type.Array(text(), {
  minItems: 1,
  maxItems: siteAddressesMax,
  description: '`host:port` or `wss://host`',
});
const homeChange = { method: 'PUT', role: 'admin', answer: ShownHome, errors: ['homeUnknown'] } as const;

/** The routes for the owner of a site. */
const homeRoutes: readonly Route[] = [
  routeOf(sites, 'home', showHome),
  defineRoute(sites, AllowanceBody.properties, {
    ...homeChange,
    url: `${base}/home/allowance`,
    summary: 'Changes what home may do at this site',
    description: 'Omitted fields keep their values. The change applies to later requests of home, and stops no agent.',
    body: Object.keys(AllowanceBody.properties) as (keyof Allowance)[],
    handle: async (given, api) => showHome(await perform(api, { type: 'homeAllow', allow: allowanceIn(given) })),
  }),
  defineRoute(
    sites,
    { addresses: Addresses },
    {
      ...homeChange,
      url: `${base}/home/addresses`,
      summary: 'Replaces the addresses at which this site dials its home',
      description: 'For a home that was restored elsewhere. It has to prove the same key as before.',
      body: ['addresses'],
      handle: async ({ addresses }, api) =>
        showHome(await perform(api, { type: 'homeAddresses', addresses: addresses.map(addressIn) })),
    },
  ),
  routeOf(sites, 'homeLeave', undefined, async (input, api, next) => {
    const { site, agents } = await perform(api, { type: 'home', consistency: 'linearizable' });
    const left = await next(input);
    // A command that was repeated after a lost answer finds no home any more.
    return left.site === '' ? { site, agents } : left;
  }),
];

export const sitesRoutes: readonly Route[] = [...siteRoutes, ...siteJoinRoutes, ...homeRoutes];
