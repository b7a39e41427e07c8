import { createHash, generateKeyPairSync, randomBytes } from 'node:crypto';
import { type Static, Type } from 'typebox';
import type { JsonOf } from '../../http/json/route-types.ts';
import { keyIdOf } from '../../http/routes/access.ts';
import { findNode } from '../../http/routes/find-node.ts';
import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { type Api, perform, type Route } from '../../http/routes/route.ts';
import { errors } from '../../kernel/model/errors.ts';
import { between, flag, mapOf, number, optional, text } from '../../kernel/schema.ts';
import { labelOf } from '../../kernel/state/member-table.ts';
import { endpointOf, formatInvitation, invitationAddressesMax } from '../../lib/invitation-text.ts';
import { nameText } from '../../lib/name-text.ts';
import { CallerName, type InvitationView, invitationLimits, invitationsUrl, ShownInvitation } from './invitations.ts';
import { type KeysView, keysUrl, ShownKeys } from './keys.ts';
import { access } from './module.ts';

// ---- invitations ----

const Invited = Type.Object({
  invitation: ShownInvitation,
  secret: text(),
  text: text('`conclave-join-…`: all that a host needs, for `conclave join` or CONCLAVE_INVITATION_FILE'),
});
export type InviteAnswer = JsonOf<typeof Invited>;

const inviteFields = {
  expiresInMs: between(1, invitationLimits.validMsMax),
  uses: optional(between(1, invitationLimits.usesMax, 'default: 1')),
  site: optional(Type.String({ minLength: 1 })),
  labels: optional(mapOf(text(), 'the node has these labels and no others')),
  mayVote: optional(flag('default: true')),
  addresses: optional(
    Type.Array(text(), {
      minItems: 1,
      maxItems: invitationAddressesMax,
      description: 'multiaddrs at which the hosts find the cluster; default: those that members announce',
    }),
  ),
  invitedBy: CallerName,
};

const showInvitation = (view: InvitationView): Static<typeof ShownInvitation> => ({
  ...view,
  status: view.status === 'usedUp' ? 'used_up' : view.status,
  labels: view.labels && Object.fromEntries(view.labels.map(labelOf)),
});

/** Returns the id of the cluster and the addresses for an invitation. Throws `bodyMalformed` if they are of no use. */
async function whereToJoin(api: Api, given: string[] | undefined) {
  const { cluster, nodes } = await perform(api, { type: 'counts' });
  const announced = nodes.flatMap(({ membership, addresses }) => (membership === 'alive' ? addresses : []));
  const addresses = given ?? announced.filter(endpointOf).slice(0, invitationAddressesMax);
  if (addresses.length > 0 && addresses.every(endpointOf)) return { cluster, addresses };
  throw errors.bodyMalformed({
    reason: '"addresses" needs multiaddrs of a host and a TCP port, such as /dns4/host-1/tcp/7000',
  });
}

const inviteRoute = defineRoute(access, inviteFields, {
  method: 'POST',
  url: invitationsUrl,
  role: 'admin',
  summary: 'Makes an invitation, with which hosts can join',
  description: 'Only this answer has the secret; the cluster keeps its hash.',
  body: ['expiresInMs', 'uses', 'site', 'labels', 'mayVote', 'addresses'],
  caller: 'invitedBy',
  answer: Invited,
  async handle({ expiresInMs: validMs, uses = 1, mayVote = true, invitedBy, ...asked }, api) {
    const id = randomBytes(8).toString('hex');
    const secret = randomBytes(16).toString('base64url');
    const where = await whereToJoin(api, asked.addresses);
    const { d: clusterKey = '', x = '' } = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' });
    const invitation = {
      id,
      secretHash: createHash('sha256').update(secret).digest('hex'),
      clusterKey,
      uses,
      site: asked.site && nameText(asked.site),
      labels: asked.labels && Object.entries(asked.labels).map(([key, value]) => `${key}=${value}`),
      mayVote,
      invitedBy,
    };
    const made = await perform(api, { type: 'invite', invitation, validMs });
    const { expiresMs, site = '', labels = [] } = made;
    const fingerprint = Buffer.from(x, 'base64url');
    const content = { ...where, fingerprint, id, secret, expiresMs, site, labels, mayVote };
    return { invitation: showInvitation(made), secret, text: formatInvitation(content) };
  },
});

// ---- removal ----

export type RemovalAnswer = JsonOf<typeof access.operations.removeNode.output>;

/** The peer id of an Ed25519 key. */
const nodeIdPattern = /^12D3KooW[1-9A-HJ-NP-Za-km-z]{44}$/;

/** A whole id needs no member: a node that was forgotten, or has not joined yet, may have the keys as well. */
async function idOf(api: Api, wanted: string): Promise<string> {
  if (nodeIdPattern.test(wanted)) return wanted;
  return findNode(await perform(api, { type: 'nodes', consistency: 'leader' }), wanted).id;
}

/** The routes by which an operator lets nodes in, and shuts them out. */
export const admissionRoutes: readonly Route[] = [
  routeOf(access, 'removeNode', undefined, async (input, api, next) =>
    next({ ...input, node: await idOf(api, input.node) }),
  ),
  inviteRoute,
  routeOf(access, 'invitations', (views) => views.map(showInvitation)),
  routeOf(access, 'withdrawInvitation', showInvitation),
];

// ---- keys ----

const keysSection = { ...access, title: 'Tokens and keys' };

export type KeysAnswer = JsonOf<typeof ShownKeys>;

const KeyFiles = Type.Object({
  origin: text("fingerprint of the cluster's first network key"),
  networkGeneration: number('0 without a network key'),
  networkKey: optional(text('for CONCLAVE_NETWORK_KEY_FILE, in base 64')),
  tokenPublicKeys: text('for CONCLAVE_TOKEN_PUBLIC_KEY_FILE'),
});
export type KeyFilesAnswer = JsonOf<typeof KeyFiles>;

const dated = <Key extends { madeMs: number }>(key: Key) => ({ ...key, madeMs: key.madeMs || undefined });

const showKeys = ({ network, signing, join, due, behind }: KeysView): Static<typeof ShownKeys> => ({
  network: network.map(dated),
  signing: signing.map(dated),
  join: join && { ...dated(join), publicKey: join.key },
  networkKeyDue: due,
  behind: behind.map(({ node, name, isAlive, lacks }) => ({ id: node, name, alive: isAlive, lacks })),
});

/**
 * The caller's signing key, if it came into the nodes' files after a rotation. Such a key counts as the oldest, but it
 * replaces a lost one, and its retirement would leave only the lost key.
 */
async function replacementKeyOf(api: Api, keyId: string | undefined): Promise<string | undefined> {
  const { signing } = await perform(api, { type: 'keys', consistency: 'leader' });
  const own = signing.find(({ publicKey }) => keyIdOf(Buffer.from(publicKey, 'base64')) === keyId);
  return own?.generation === 0 ? own.publicKey : undefined;
}

export const keyRoutes: readonly Route[] = [
  routeOf(keysSection, 'keys', showKeys),
  defineRoute(
    keysSection,
    {},
    {
      method: 'GET',
      url: `${keysUrl}/files`,
      role: 'admin',
      summary: 'Returns the key files for a new node, with the secret network key',
      description: 'The node answers with the keys that it has, also without a leader.',
      answer: KeyFiles,
      handle(_input, { keys }): Static<typeof KeyFiles> {
        const { networkKey, tokenPublicKeysPem } = keys.currentKeys();
        return {
          origin: keys.origin,
          networkGeneration: keys.networkGeneration,
          networkKey: networkKey && Buffer.from(networkKey).toString('base64'),
          tokenPublicKeys: tokenPublicKeysPem,
        };
      },
    },
  ),
  routeOf(keysSection, 'rotateKey', showKeys, (asked, _api, next) => {
    if ((asked.kind === 'network') === (asked.publicKey === undefined)) return next(asked);
    throw errors.bodyMalformed({
      reason: 'the kinds "signing" and "join" need "public_key", and "network" takes none',
    });
  }),
  routeOf(keysSection, 'retireKeys', showKeys, async ({ kind }, api, next, { caller }) => {
    const spares = kind === 'signing' ? await replacementKeyOf(api, caller?.keyId) : undefined;
    return next({ kind, ...(spares !== undefined && { spares }) });
  }),
];
