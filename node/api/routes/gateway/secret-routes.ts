import { type Static, Type } from 'typebox';
import { errors } from '../../../core/model/errors.ts';
import { isVariable, type SecretView, secretBytesMax, secretNamePattern } from '../../../core/model/gateway/secret.ts';
import { flag, list, orNull, text } from '../../json/fields.ts';
import { idPattern } from '../../json/schemas.ts';
import { perform, type Route, read, refuseAbove } from '../route.ts';

const SecretsAnswer = Type.Object({
  secrets: list(
    Type.Object({
      name: text(),
      type: orNull(text(), 'the type of agents that it is for; `null` for all'),
      changed_at: text(),
      provider_key: flag('a provider has or had it as its key, so no agent gets it'),
      variable: flag('agents get it as an environment variable'),
      lost: flag('no node can read it, as after a restore: it has to be put again'),
    }),
  ),
});
export type SecretsAnswer = Static<typeof SecretsAnswer>;

const forType = {
  type: Type.Optional(Type.String({ pattern: idPattern, description: 'only for this type of agents' })),
};
const SecretParams = Type.Object({ name: Type.String({ pattern: secretNamePattern.source }) });
const SecretBody = Type.Object(
  {
    value: Type.String({ minLength: 1 }),
    ...forType,
    all_types: Type.Optional(Type.Boolean({ description: 'the agents of all types get it as a variable' })),
  },
  { additionalProperties: false },
);
const SecretQuery = Type.Object(forType, { additionalProperties: false });

const secretsJson = (secrets: readonly SecretView[]): SecretsAnswer => ({
  secrets: secrets.map(({ name, agentType, changedMs, isForProvider, isHeldBack, isLost }) => ({
    name,
    type: agentType ?? null,
    changed_at: new Date(changedMs).toISOString(),
    provider_key: isForProvider,
    variable: isVariable({ isForProvider, isHeldBack }),
    lost: isLost,
  })),
});

function checkSecret(name: string, value: string): void {
  refuseAbove(secretBytesMax, Buffer.byteLength(value), 'a secret');
  if (value.includes('\0')) throw errors.bodyMalformed({ reason: 'a variable cannot have the character NUL' });
  if (name === 'OPENAI_BASE_URL')
    throw errors.bodyMalformed({ reason: 'OPENAI_BASE_URL is the gateway; "conclave provider set" takes an address' });
}

/** No route returns the value of a secret. */
export const secretRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: '/api/v1/secrets',
    role: 'admin',
    summary: 'Lists the secrets, without their values',
    answer: SecretsAnswer,
    handle: async (api, _request, reply) =>
      secretsJson(await read(api, { type: 'secrets', consistency: 'leader' }, reply)),
  },
  {
    method: 'PUT',
    url: '/api/v1/secrets/:name',
    role: 'admin',
    summary: 'Stores a secret, or replaces its value',
    description:
      'The node that takes the request encrypts the value. No agent gets a new secret without `type` or `all_types`.',
    params: SecretParams,
    body: SecretBody,
    answer: SecretsAnswer,
    errors: ['commandInvalid'],
    async handle(api, request) {
      const { name } = request.params as Static<typeof SecretParams>;
      const { value, type: agentType, all_types: isForAll = false } = request.body as Static<typeof SecretBody>;
      checkSecret(name, value);
      if (isForAll && agentType !== undefined)
        throw errors.bodyMalformed({ reason: 'give either "type" or "all_types"' });
      const isHeldBack = agentType === undefined && !isForAll;
      const secret = { ...(await api.sealSecret({ name, agentType }, value)), ...(isHeldBack && { isHeldBack }) };
      return secretsJson(await perform(api, { type: 'putSecret', secret }));
    },
  },
  {
    method: 'DELETE',
    url: '/api/v1/secrets/:name',
    role: 'admin',
    summary: 'Deletes a secret',
    params: SecretParams,
    querystring: SecretQuery,
    answer: SecretsAnswer,
    errors: ['secretUnknown'],
    async handle(api, request) {
      const { name } = request.params as Static<typeof SecretParams>;
      const { type: agentType } = request.query as Static<typeof SecretQuery>;
      return secretsJson(await perform(api, { type: 'deleteSecret', name, agentType }));
    },
  },
];
