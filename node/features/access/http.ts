import { createHash, generateKeyPairSync, randomBytes } from 'node:crypto';
import { type Static, Type } from 'typebox';
import { type InvitationView, invitationLimits } from '../../core/model/access/invitation.ts';
import { flag, list, mapOf, number, orNull, text } from '../../http/json/fields.ts';
import { idPattern } from '../../http/json/schemas.ts';
import { type Api, base, nameOfCaller, perform, type Route, read } from '../../http/routes/route.ts';
import { errors } from '../../kernel/model/errors.ts';
import { labelOf } from '../../kernel/state/offer.ts';
import { endpointOf, formatInvitation, invitationAddressesMax } from '../../lib/invitation-text.ts';
import { nameText } from '../../lib/name-text.ts';

const InvitationAnswer = Type.Object({
  id: text(),
  status: Type.Enum(['open', 'used_up', 'expired', 'withdrawn']),
  expires_ms: number("by the leader's clock"),
  uses: number('number of nodes that it admits in all'),
  admitted: list(text(), 'ids of the nodes that have used it'),
  site: orNull(text(), 'null: the node chooses'),
  labels: orNull(mapOf(text()), 'null: the node chooses'),
  may_vote: flag(),
  invited_by: text('name of the token with which it was made'),
});
export type InvitationAnswer = Static<typeof InvitationAnswer>;

const InviteAnswer = Type.Object({
  invitation: InvitationAnswer,
  secret: text(),
  text: text('`conclave-join-…`: all that a host needs, for `conclave join` or CONCLAVE_INVITATION_FILE'),
});
export type InviteAnswer = Static<typeof InviteAnswer>;

const InvitationBody = Type.Object(
  {
    expires_in_ms: Type.Integer({ minimum: 1, maximum: invitationLimits.validMsMax }),
    uses: Type.Optional(Type.Integer({ minimum: 1, maximum: invitationLimits.usesMax, description: 'default: 1' })),
    site: Type.Optional(Type.String({ minLength: 1 })),
    labels: Type.Optional(mapOf(text(), 'the node has these labels and no others')),
    may_vote: Type.Optional(flag('default: true')),
    addresses: Type.Optional(
      Type.Array(text(), {
        minItems: 1,
        maxItems: invitationAddressesMax,
        description: 'multiaddrs at which the hosts find the cluster; default: those that members announce',
      }),
    ),
  },
  { additionalProperties: false },
);

const invitationJson = (view: InvitationView): InvitationAnswer => ({
  id: view.id,
  status: view.status === 'usedUp' ? 'used_up' : view.status,
  expires_ms: view.expiresMs,
  uses: view.uses,
  admitted: view.admitted,
  site: view.site ?? null,
  labels: view.labels === undefined ? null : Object.fromEntries(view.labels.map(labelOf)),
  may_vote: view.mayVote,
  invited_by: view.invitedBy,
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

/** The routes by which an operator lets nodes in. */
export const invitationRoutes: readonly Route[] = [
  {
    method: 'POST',
    url: `${base}/invitations`,
    role: 'admin',
    summary: 'Makes an invitation, with which hosts can join',
    description: 'Only this answer has the secret; the cluster keeps its hash.',
    body: InvitationBody,
    answer: InviteAnswer,
    async handle(api, request) {
      const body = request.body as Static<typeof InvitationBody>;
      const secret = randomBytes(16).toString('base64url');
      const where = await whereToJoin(api, body.addresses);
      const { d: clusterKey = '', x = '' } = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' });
      const invitation = {
        id: randomBytes(8).toString('hex'),
        secretHash: createHash('sha256').update(secret).digest('hex'),
        clusterKey,
        uses: body.uses ?? 1,
        site: body.site && nameText(body.site),
        labels: body.labels && Object.entries(body.labels).map(([key, value]) => `${key}=${value}`),
        mayVote: body.may_vote ?? true,
        invitedBy: nameOfCaller(request),
      };
      const made = await perform(api, { type: 'invite', invitation, validMs: body.expires_in_ms });
      const { id, expiresMs, site = '', labels = [], mayVote } = made;
      const content = {
        ...where,
        fingerprint: Buffer.from(x, 'base64url'),
        id,
        secret,
        expiresMs,
        site,
        labels,
        mayVote,
      };
      return { invitation: invitationJson(made), secret, text: formatInvitation(content) };
    },
  },
  {
    method: 'GET',
    url: `${base}/invitations`,
    role: 'admin',
    summary: 'Lists the open invitations, and those that ended lately',
    answer: Type.Object({ invitations: list(InvitationAnswer) }),
    handle: async (api, _request, reply) => ({
      invitations: (await read(api, { type: 'invitations', consistency: 'leader' }, reply)).map(invitationJson),
    }),
  },
  {
    method: 'DELETE',
    url: `${base}/invitations/:invitation`,
    role: 'admin',
    summary: 'Withdraws an invitation',
    description: 'The nodes that have used it stay.',
    params: Type.Object({ invitation: Type.String({ pattern: idPattern }) }),
    answer: Type.Object({ invitation: InvitationAnswer }),
    errors: ['invitationUnknown'],
    async handle(api, request) {
      const { invitation: id } = request.params as { invitation: string };
      const withdrawn = await perform(api, { type: 'withdrawInvitation', id, withdrawnBy: nameOfCaller(request) });
      return { invitation: invitationJson(withdrawn) };
    },
  },
];
