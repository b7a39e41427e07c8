import { type Static, Type } from 'typebox';
import { type Provider, providerNamePattern } from '../../../core/model/gateway/provider.ts';
import { secretNamePattern } from '../../../core/model/gateway/secret.ts';
import { dayPattern } from '../../../core/model/gateway/usage-ledger.ts';
import { list, mapOf, number, orNull, text } from '../../json/fields.ts';
import { idPattern } from '../../json/schemas.ts';
import { perform, type Route, read } from '../route.ts';

const closed = { additionalProperties: false };
const Prices = mapOf(
  Type.Object({ input: Type.Number({ minimum: 0 }), output: Type.Number({ minimum: 0 }) }, closed),
  'US dollars for a million tokens, by patterns as in `models`',
);
const aboutModels = 'names, or beginnings with a `*`';
const Limit = Type.Optional(Type.Integer({ minimum: 1, description: 'for the whole cluster' }));

const ProviderParams = Type.Object({ name: Type.String({ pattern: providerNamePattern.source }) });
const ProviderBody = Type.Object(
  {
    url: text('the address before `/chat/completions`'),
    secret: Type.Optional(Type.String({ pattern: secretNamePattern.source, description: 'the name of its key' })),
    models: Type.Optional(Type.Array(text(), { description: `${aboutModels}; all others when omitted` })),
    requests_per_minute: Limit,
    tokens_per_minute: Limit,
    prices: Type.Optional(Prices),
  },
  closed,
);

const ProvidersAnswer = Type.Object({
  providers: list(
    Type.Object({
      name: text(),
      url: text(),
      secret: orNull(text(), 'the name of its key'),
      models: list(text(), aboutModels),
      requests_per_minute: orNull(number()),
      tokens_per_minute: orNull(number()),
      prices: Prices,
    }),
  ),
});
export type ProvidersAnswer = Static<typeof ProvidersAnswer>;

const UsageQuery = Type.Object(
  {
    from: Type.Optional(Type.String({ pattern: dayPattern.source, description: 'the first day, as 2026-01-31' })),
    type: Type.Optional(Type.String({ pattern: idPattern })),
  },
  closed,
);
const UsageAnswer = Type.Object({
  usage: list(
    Type.Object({
      day: text('in UTC'),
      type: text(),
      agent: orNull(text(), '`null` for agents that share a thread, and for those beyond 200 of a day'),
      requests: number(),
      input_tokens: number(),
      output_tokens: number(),
      tokens: number(),
      usd: number('by the prices at the time of each call'),
    }),
  ),
});
export type UsageAnswer = Static<typeof UsageAnswer>;

const providersJson = (providers: readonly Provider[]): ProvidersAnswer => ({
  providers: providers.map(({ name, url, secret, models, requestsPerMinute, tokensPerMinute, prices }) => ({
    name,
    url,
    secret: secret ?? null,
    models: models ?? ['*'],
    requests_per_minute: requestsPerMinute ?? null,
    tokens_per_minute: tokensPerMinute ?? null,
    prices: prices ?? {},
  })),
});

export const providerRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: '/api/v1/providers',
    summary: 'Lists the providers of models that were set',
    answer: ProvidersAnswer,
    handle: async (api, _request, reply) =>
      providersJson(await read(api, { type: 'providers', consistency: 'leader' }, reply)),
  },
  {
    method: 'PUT',
    url: '/api/v1/providers/:name',
    // The address of a provider gets a secret.
    role: 'admin',
    summary: 'Adds a provider of models, or replaces all its settings',
    params: ProviderParams,
    body: ProviderBody,
    answer: ProvidersAnswer,
    errors: ['commandInvalid'],
    async handle(api, request) {
      const { name } = request.params as Static<typeof ProviderParams>;
      const body = request.body as Static<typeof ProviderBody>;
      const { secret, models, requests_per_minute: requestsPerMinute, tokens_per_minute: tokensPerMinute } = body;
      const url = body.url.replace(/\/$/, '');
      const provider = { name, url, secret, models, requestsPerMinute, tokensPerMinute, prices: body.prices };
      return providersJson(await perform(api, { type: 'setProvider', provider }));
    },
  },
  {
    method: 'DELETE',
    url: '/api/v1/providers/:name',
    role: 'admin',
    summary: 'Deletes a provider of models',
    params: ProviderParams,
    answer: ProvidersAnswer,
    errors: ['providerUnknown', 'commandInvalid'],
    async handle(api, request) {
      const { name } = request.params as Static<typeof ProviderParams>;
      return providersJson(await perform(api, { type: 'deleteProvider', name }));
    },
  },
  {
    method: 'GET',
    url: '/api/v1/usage',
    summary: 'Reads the tokens and the money that calls of models have cost, by day, type and agent',
    querystring: UsageQuery,
    answer: UsageAnswer,
    async handle(api, request, reply): Promise<UsageAnswer> {
      const { from = '0000-00-00', type } = request.query as Static<typeof UsageQuery>;
      const rows = await read(api, { type: 'usage', from, agentType: type, consistency: 'stale' }, reply);
      return {
        usage: rows.map(({ day, agentType, agent, requests, inputTokens, outputTokens, usd }) => ({
          day,
          type: agentType,
          agent: agent || null,
          requests,
          input_tokens: inputTokens,
          output_tokens: outputTokens,
          tokens: inputTokens + outputTokens,
          usd,
        })),
      };
    },
  },
];
