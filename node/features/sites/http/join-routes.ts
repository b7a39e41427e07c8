import { createHash, createHmac, generateKeyPairSync, randomBytes } from 'node:crypto';
import { type Static, Type } from 'typebox';
import { invitationLimits } from '../../../features/access/invitations.ts';
import { list, number, text } from '../../../http/json/fields.ts';
import { type Api, base, nameOfCaller, perform, type Route } from '../../../http/routes/route.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { InvitationUnreadable } from '../../../lib/invitation-text.ts';
import {
  formatSiteInvitation,
  parseSiteInvitation,
  readRelay,
  type SiteInvitation,
  siteAddressesMax,
  toSiteAddress,
} from '../../../lib/site-invitation-text.ts';
import { sitesErrors } from '../codes.ts';
import type { Allowance } from '../model/allowance.ts';
import type { JoinFailure } from '../site-transport.ts';
import { AllowBody, allowanceOf, HomeAnswer, homeJson } from './site-json.ts';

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
  const wrong = api.operations.validate({ type: 'homeAllow', allow });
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
export const siteJoinRoutes: readonly Route[] = [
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
