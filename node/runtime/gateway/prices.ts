import { calcPrice, findProvider, type ModelPrice, type PriceOptions } from '@pydantic/genai-prices';
import { ownPriceOf, type Price, type Provider, undated } from '../../core/model/gateway/provider.ts';
import type { Usage } from '../../flows/model/usage.ts';
import type { Tokens } from './answers.ts';
import type { ModelRequest } from './model-request.ts';

/** What one request costs at its provider, in US dollars. */
export interface Tariff {
  /** The cost of `request.input.high` tokens at the highest rate that may apply, with any fee for the request. */
  inputUsdMax: number;
  /** The highest cost of one token of output. 0 for embeddings and for a free model. */
  outputTokenUsdMax: number;
  usdOf(tokens: Tokens): number;
}

/** The operator's price as a table of one model, so that both kinds of price are computed alike. */
function tableOf(price: Price): PriceOptions {
  const rates: ModelPrice = {
    input_mtok: price.input,
    output_mtok: price.output,
    cache_read_mtok: price.cached ?? price.input,
    cache_write_mtok: price.cacheWrite ?? price.input,
    input_audio_mtok: price.audioInput ?? price.input,
    cache_audio_read_mtok: price.cached ?? price.input,
    cache_audio_write_mtok: price.cacheWrite ?? price.input,
    output_audio_mtok: price.audioOutput ?? price.output,
  };
  const models = [{ id: 'own', match: { starts_with: '' }, prices: rates }];
  return { provider: { id: 'own', name: 'own', api_pattern: '', models } };
}

/** `calcPrice` throws unless the parts fit into their totals and their overlaps are known. Providers report neither. */
function unitsOf(tokens: Tokens): Record<string, number> {
  const inputAudio = Math.min(tokens.inputAudio ?? 0, tokens.input);
  const cached = Math.min(tokens.cached ?? 0, tokens.input);
  const cachedAudio = Math.max(0, cached + inputAudio - tokens.input);
  const outputAudio = Math.min(tokens.outputAudio ?? 0, tokens.output);
  return {
    input_tokens: tokens.input,
    input_audio_tokens: inputAudio,
    cache_read_tokens: cached,
    cache_audio_read_tokens: cachedAudio,
    cache_write_tokens: Math.min(tokens.cacheWrite ?? 0, tokens.input - cached - inputAudio + cachedAudio),
    cache_audio_write_tokens: 0,
    output_tokens: tokens.output,
    output_audio_tokens: outputAudio,
    output_reasoning_tokens: Math.min(tokens.reasoning ?? 0, tokens.output - outputAudio),
    web_searches: tokens.webSearches ?? 0,
    storage_searches: tokens.fileSearches ?? 0,
  };
}

/**
 * The operator's price, or else that of the bundled table; undefined if neither has one. The table is asked by the
 * provider's address, never by the model's name alone: a local server does not charge what the model's maker does.
 */
export function tariffOf(provider: Provider, request: ModelRequest): Tariff | undefined {
  const own = ownPriceOf(provider, request.model);
  const listed = provider.pricesOf === undefined ? { providerApiUrl: provider.url } : { providerId: provider.pricesOf };
  const options = { ...(own === undefined ? listed : tableOf(own)), timestamp: new Date() };
  const model = [request.model, undated(request.model)].find((name) => calcPrice({}, name, options) !== null);
  if (model === undefined) return undefined;
  const usdOf = (tokens: Tokens): number => {
    const tier = tokens.serviceTier ?? request.serviceTier;
    const context = tier === undefined ? {} : { priceContext: { service_tier: tier } };
    return calcPrice(unitsOf(tokens), model, { ...options, ...context })?.total_price ?? 0;
  };
  // The rate of output may depend on the length of the input.
  const input: Tokens = { input: request.input.high, inputAudio: request.input.audioHigh, output: 0 };
  const output = 1_000_000;
  const withOutput = { ...input, output, outputAudio: request.wantsAudio ? output : 0 };
  return {
    inputUsdMax: Math.max(usdOf(input), usdOf({ ...input, cacheWrite: input.input })),
    outputTokenUsdMax: request.path === '/embeddings' ? 0 : (usdOf(withOutput) - usdOf(input)) / output,
    usdOf,
  };
}

/** What a call adds to its run. */
export function usageOf(tariff: Tariff | undefined, tokens: Tokens): Usage {
  const total = tokens.input + tokens.output;
  return tariff === undefined ? { tokens: total, usd: 0, unpriced: 1 } : { tokens: total, usd: tariff.usdOf(tokens) };
}

/** Says that `model` has no price at `provider`, with the command that gives it one. */
export function priceAdvice({ name, url, secret, pricesOf }: Provider, model: string): string {
  if (pricesOf !== undefined && findProvider({ providerId: pricesOf }) === undefined)
    return `The model "${model}" has no price, since the table of prices has no provider "${pricesOf}". Run "conclave provider set ${name}" with another --prices-of, such as openai.`;
  const command = `conclave provider set ${name} --url ${url}${secret === undefined ? '' : ` --secret ${secret}`}`;
  return `The model "${model}" has no price at the provider "${name}". Run "${command} --price ${model}=<input>,<output>" with the provider's other settings: US dollars for a million tokens, or 0 for a free model.`;
}
