import { type Static, Type } from 'typebox';
import { type Price, type Provider, providerNamePattern } from '../../../core/model/gateway/provider.ts';
import { secretNamePattern } from '../../../core/model/gateway/secret.ts';
import { dayPattern } from '../../../core/model/gateway/usage-ledger.ts';
import { costFields, costJson } from '../../json/cost-json.ts';
import { list, mapOf, number, orNull, text } from '../../json/fields.ts';
import { idPattern } from '../../json/schemas.ts';
import { perform, type Route, read } from '../route.ts';

const closed = { additionalProperties: false };
const Usd = Type.Number({ minimum: 0 });
const PriceJson = Type.Object(
  {
    input: Usd,
    output: Usd,
    cached: Type.Optional(Usd),
    cache_write: Type.Optional(Usd),
    audio_input: Type.Optional(Usd),
    audio_output: Type.Optional(Usd),
  },
  closed,
);
export type PriceJson = Static<typeof PriceJson>;
const Prices = mapOf(
  PriceJson,
  'US dollars for a million tokens, by patterns as in `models`; these override the table',
);
const aboutTypes = 'the types of agents that it serves';
const aboutPricesOf = 'the provider in the table of prices whose prices apply, such as `openai`';
const aboutModels = 'names, or beginnings with a `*`';
const Limit = Type.Optional(Type.Integer({ minimum: 1, description: 'for the whole cluster' }));

const ProviderParams = Type.Object({ name: Type.String({ pattern: providerNamePattern.source }) });
const ProviderBody = Type.Object(
  {
    url: text('the address before `/chat/completions`'),
    secret: Type.Optional(Type.String({ pattern: secretNamePattern.source, description: 'the name of its key' })),
    models: Type.Optional(Type.Array(text(), { description: `${aboutModels}; all others when omitted` })),
    types: Type.Optional(Type.Array(text(), { description: `${aboutTypes}; all when omitted` })),
    requests_per_minute: Limit,
    tokens_per_minute: Limit,
    prices: Type.Optional(Prices),
    prices_of: Type.Optional(text(`${aboutPricesOf}; by \`url\` when omitted`)),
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
      types: orNull(list(text()), `${aboutTypes}; \`null\` for all`),
      requests_per_minute: orNull(number()),
      tokens_per_minute: orNull(number()),
      prices: Prices,
      prices_of: orNull(text(), aboutPricesOf),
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
      ...costFields,
    }),
  ),
});
export type UsageAnswer = Static<typeof UsageAnswer>;

const mapValues = <A, B>(all: Record<string, A>, change: (one: A) => B): Record<string, B> =>
  Object.fromEntries(Object.entries(all).map(([name, one]) => [name, change(one)]));

const priceJson = ({ input, output, cached, cacheWrite, audioInput, audioOutput }: Price): PriceJson => ({
  input,
  output,
  ...(cached !== undefined && { cached }),
  ...(cacheWrite !== undefined && { cache_write: cacheWrite }),
  ...(audioInput !== undefined && { audio_input: audioInput }),
  ...(audioOutput !== undefined && { audio_output: audioOutput }),
});

const priceOf = (json: PriceJson): Price => ({
  input: json.input,
  output: json.output,
  cached: json.cached,
  cacheWrite: json.cache_write,
  audioInput: json.audio_input,
  audioOutput: json.audio_output,
});

const providersJson = (providers: readonly Provider[]): ProvidersAnswer => ({
  providers: providers.map((provider) => ({
    name: provider.name,
    url: provider.url,
    secret: provider.secret ?? null,
    models: provider.models ?? ['*'],
    types: provider.types ?? null,
    requests_per_minute: provider.requestsPerMinute ?? null,
    tokens_per_minute: provider.tokensPerMinute ?? null,
    prices: mapValues(provider.prices ?? {}, priceJson),
    prices_of: provider.pricesOf ?? null,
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
      const provider: Provider = {
        name,
        url: body.url.replace(/\/$/, ''),
        secret: body.secret,
        models: body.models,
        types: body.types,
        requestsPerMinute: body.requests_per_minute,
        tokensPerMinute: body.tokens_per_minute,
        prices: body.prices && mapValues(body.prices, priceOf),
        pricesOf: body.prices_of,
      };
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
        usage: rows.map(({ day, agentType, agent, requests, inputTokens, outputTokens, ...cost }) => ({
          day,
          type: agentType,
          agent: agent || null,
          requests,
          input_tokens: inputTokens,
          output_tokens: outputTokens,
          tokens: inputTokens + outputTokens,
          ...costJson(cost),
        })),
      };
    },
  },
];
