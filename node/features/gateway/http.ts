import { type Static, Type } from 'typebox';
import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { perform, type Route, refuseAbove } from '../../http/routes/route.ts';
import { errors } from '../../kernel/model/errors.ts';
import { flag, optional } from '../../kernel/schema.ts';
import { gateway, providersRoute, secretsRoute } from './module.ts';
import {
  Provider,
  type ProvidersAnswer,
  type SealedSecret,
  type SecretName,
  type SecretsAnswer,
  type SecretView,
  secretName,
  type UsageAnswer,
  type UsageRow,
} from './schemas.ts';
import { secretBytesMax } from './settings.ts';
import { isVariable } from './state.ts';

declare module '../../http/routes/route.ts' {
  interface HostServices {
    /** Encrypts the value for the members of the cluster. */
    sealSecret(name: SecretName, value: string): Promise<SealedSecret>;
  }
}

const showSecrets = (secrets: readonly SecretView[]): Static<typeof SecretsAnswer> =>
  secrets.map((secret) => ({
    ...secret,
    changedAt: new Date(secret.changedMs).toISOString(),
    variable: isVariable(secret),
  }));

const showProviders = (providers: readonly Provider[]): Static<typeof ProvidersAnswer> =>
  providers.map(({ models = ['*'], prices = {}, ...provider }) => ({ ...provider, models, prices }));

const showUsage = (rows: readonly UsageRow[]): Static<typeof UsageAnswer> =>
  rows.map(({ agent, usd, unpriced, ...row }) => ({
    ...row,
    agent: agent || undefined,
    tokens: row.inputTokens + row.outputTokens,
    ...(unpriced === undefined ? { usd } : { pricedUsd: usd, unpricedCalls: unpriced }),
  }));

const putSecret = defineRoute(
  gateway,
  {
    ...secretName,
    value: Type.String({ minLength: 1 }),
    allTypes: optional(flag('the agents of all types get it as a variable')),
  },
  {
    ...secretsRoute,
    method: 'PUT',
    summary: 'Stores a secret, or replaces its value',
    description:
      'The node that takes the request encrypts the value. No agent gets a new secret without `type` or `all_types`.',
    body: ['value', 'agentType', 'allTypes'],
    errors: ['commandInvalid'],
    async handle({ name, agentType, value, allTypes }, api) {
      refuseAbove(secretBytesMax, Buffer.byteLength(value), 'a secret');
      if (value.includes('\0')) throw errors.bodyMalformed({ reason: 'a variable cannot have the character NUL' });
      if (name === 'OPENAI_BASE_URL')
        throw errors.bodyMalformed({
          reason: 'OPENAI_BASE_URL is the gateway; "conclave provider set" takes an address',
        });
      if (allTypes && agentType !== undefined)
        throw errors.bodyMalformed({ reason: 'give either "type" or "all_types"' });
      const isHeldBack = agentType === undefined && !allTypes;
      const secret = { ...(await api.host.sealSecret({ name, agentType }, value)), ...(isHeldBack && { isHeldBack }) };
      return showSecrets(await perform(api, { type: 'putSecret', secret }));
    },
  },
);

const setProvider = defineRoute(gateway, Provider.properties, {
  ...providersRoute,
  method: 'PUT',
  // The address of a provider gets a secret.
  role: 'admin',
  summary: 'Adds a provider of models, or replaces all its settings',
  body: ['url', 'secret', 'models', 'types', 'requestsPerMinute', 'tokensPerMinute', 'prices', 'pricesOf'],
  errors: ['commandInvalid'],
  async handle({ name, url, ...settings }, api) {
    const provider = { name, url: url.replace(/\/$/, ''), ...settings };
    return showProviders(await perform(api, { type: 'setProvider', provider }));
  },
});

/** No route returns the value of a secret. */
export const gatewayRoutes: readonly Route[] = [
  routeOf(gateway, 'secrets', showSecrets),
  putSecret,
  routeOf(gateway, 'deleteSecret', showSecrets),
  routeOf(gateway, 'providers', showProviders),
  setProvider,
  routeOf(gateway, 'deleteProvider', showProviders),
  routeOf(gateway, 'usage', showUsage),
];
