import { type Static, Type } from 'typebox';
import { errors } from '../../../kernel/model/errors.ts';
import { type KeysView, keyKinds, publicKeyPattern } from '../../../kernel/model/keys.ts';
import { list, number, orNull, text } from '../../json/fields.ts';
import { keyIdOf } from '../access.ts';
import { type Api, base, perform, type Route, read } from '../route.ts';

const madeMs = orNull(number(), 'null for a key from the files of the nodes');

const KeysAnswer = Type.Object({
  network: list(Type.Object({ generation: number(), made_ms: madeMs })),
  signing: list(
    Type.Object({
      generation: number("0 for a key that was put into the leader's file after a rotation"),
      made_ms: madeMs,
      public_key: text('SPKI in base 64'),
    }),
  ),
  join: orNull(
    Type.Object({ generation: number(), made_ms: madeMs, public_key: text('SPKI in base 64') }),
    'null while only invitations admit nodes',
  ),
  network_key_due: orNull(text(), 'why the leader is about to replace the network key'),
  behind: list(
    Type.Object({
      id: text(),
      name: text('a node that has not confirmed the last change'),
      alive: Type.Boolean(),
      lacks: list(text('`network` or `signing`, if the node may lack the newest key of that kind')),
    }),
  ),
});
export type KeysAnswer = Static<typeof KeysAnswer>;

const KeyFilesAnswer = Type.Object({
  origin: text("fingerprint of the cluster's first network key"),
  network_generation: number('0 without a network key'),
  network_key: orNull(text(), 'for CONCLAVE_NETWORK_KEY_FILE, in base 64'),
  token_public_keys: text('for CONCLAVE_TOKEN_PUBLIC_KEY_FILE'),
});
export type KeyFilesAnswer = Static<typeof KeyFilesAnswer>;

const Kind = Type.Enum([...keyKinds]);
const RotateBody = Type.Object(
  {
    kind: Type.Enum([...keyKinds, 'join']),
    public_key: Type.Optional(Type.String({ pattern: publicKeyPattern.source })),
  },
  { additionalProperties: false },
);
const RetireBody = Type.Object({ kind: Kind }, { additionalProperties: false });

const keysJson = ({ network, signing, join, due, behind }: KeysView): KeysAnswer => ({
  network: network.map(({ generation, madeMs }) => ({ generation, made_ms: madeMs || null })),
  signing: signing.map(({ generation, madeMs, publicKey }) => ({
    generation,
    made_ms: madeMs || null,
    public_key: publicKey,
  })),
  join: join === undefined ? null : { generation: join.generation, made_ms: join.madeMs || null, public_key: join.key },
  network_key_due: due ?? null,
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

/** The routes about the network key and the keys that sign tokens. */
export const keyRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/keys`,
    role: 'admin',
    summary: 'Lists the generations of the keys, oldest first, and the nodes that lack the newest',
    answer: KeysAnswer,
    handle: async (api, _request, reply) => keysJson(await read(api, { type: 'keys', consistency: 'leader' }, reply)),
  },
  {
    method: 'GET',
    url: `${base}/keys/files`,
    role: 'admin',
    summary: 'Returns the key files for a new node, with the secret network key',
    description: 'The node answers with the keys that it has, also without a leader.',
    answer: KeyFilesAnswer,
    handle({ keys }): KeyFilesAnswer {
      const { networkKey, tokenPublicKeysPem } = keys.currentKeys();
      return {
        origin: keys.origin,
        network_generation: keys.networkGeneration,
        network_key: networkKey === undefined ? null : Buffer.from(networkKey).toString('base64'),
        token_public_keys: tokenPublicKeysPem,
      };
    },
  },
  {
    method: 'POST',
    url: `${base}/keys/rotate`,
    role: 'admin',
    summary: 'Adds a generation of the network key or the signing key, or replaces the join key',
    description:
      'The leader makes the network key a moment after the answer. For a signing key, `public_key` is the public half ' +
      '(Ed25519, SPKI in base 64); use the private half when `GET keys` lists no living node as `behind`. A join key ' +
      'is given in the same way, and the one before it ends at once.',
    body: RotateBody,
    answer: KeysAnswer,
    async handle(api, request) {
      const { kind, public_key: publicKey } = request.body as Static<typeof RotateBody>;
      if ((kind === 'network') !== (publicKey === undefined))
        throw errors.bodyMalformed({
          reason: 'the kinds "signing" and "join" need "public_key", and "network" takes none',
        });
      const key = kind === 'network' || publicKey === undefined ? { kind: 'network' as const } : { kind, publicKey };
      return keysJson(await perform(api, { type: 'rotateKey', ...key }));
    },
  },
  {
    method: 'POST',
    url: `${base}/keys/retire`,
    role: 'admin',
    summary: 'Retires all generations of a key but the newest',
    description:
      'Tokens of a retired signing key are refused, and their streams of events end. A node that has only retired ' +
      'network keys needs new key files. A signing key of generation 0 is not retired with one of its own tokens.',
    body: RetireBody,
    answer: KeysAnswer,
    async handle(api, request) {
      const { kind } = request.body as Static<typeof RetireBody>;
      const spares = kind === 'signing' ? await replacementKeyOf(api, request.caller?.keyId) : undefined;
      return keysJson(await perform(api, { type: 'retireKeys', kind, ...(spares !== undefined && { spares }) }));
    },
  },
];
