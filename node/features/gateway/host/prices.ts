import { calcPrice, findProvider, type ModelInfo, type ModelPrice, type PriceOptions } from '@pydantic/genai-prices';
import type { Usage } from '../../flows/model/model-call.ts';
import type { Price, Provider } from '../schemas.ts';
import type { Tokens } from './answers.ts';
import type { ModelRequest } from './model-request.ts';
import { ownPriceOf, undated } from './providers.ts';

/** What one request costs at its provider, in US dollars. */
export interface Tariff {
  /** The cost of `request.input.high` tokens at the highest rate that may apply, with any fees for the request and its searches. */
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

/** The table is asked by the provider's address, never by the model's name alone: a local server does not charge what the model's maker does. */
const listedAs = ({ url, pricesOf }: Provider): PriceOptions =>
  pricesOf === undefined ? { providerApiUrl: url } : { providerId: pricesOf };

/** Gemini lists its models with the prefix `models/`, and takes both names. */
function find(model: string, options: PriceOptions): { name: string; info: ModelInfo } | undefined {
  for (const name of new Set([model, undated(model), model.replace(/^models\//, '')])) {
    const info = calcPrice({}, name, options)?.model;
    if (info !== undefined) return { name, info };
  }
  return undefined;
}

/** The provider's id in the table, and the model's context window in tokens. */
export function listingOf(
  provider: Provider,
  model: string,
): Partial<{ id: string | undefined; contextWindow: number | undefined }> {
  const options = listedAs(provider);
  return { id: findProvider(options)?.id, contextWindow: find(model, options)?.info.context_window };
}

/** The operator's price, or else that of the bundled table; undefined if neither has one. */
export function tariffOf(provider: Provider, request: ModelRequest): Tariff | undefined {
  const own = ownPriceOf(provider, request.model);
  const options = { ...(own === undefined ? listedAs(provider) : tableOf(own)), timestamp: new Date() };
  const model = find(request.model, options)?.name;
  if (model === undefined) return undefined;
  const usdOf = (tokens: Tokens): number => {
    const tier = tokens.serviceTier ?? request.serviceTier;
    const context = tier === undefined ? {} : { priceContext: { service_tier: tier } };
    return calcPrice(unitsOf(tokens), model, { ...options, ...context })?.total_price ?? 0;
  };
  // The rate of output may depend on the length of the input.
  const { high, audioHigh } = request.input;
  const input: Tokens = { input: high, inputAudio: audioHigh, output: 0, webSearches: request.unseen.toolCallsMax };
  const output = 1_000_000;
  const withOutput = { ...input, output, outputAudio: request.wantsAudio ? output : 0 };
  return {
    inputUsdMax: Math.max(usdOf(input), usdOf({ ...input, cacheWrite: input.input })),
    outputTokenUsdMax: request.path === '/embeddings' ? 0 : (usdOf(withOutput) - usdOf(input)) / output,
    usdOf,
  };
}

/** What a call adds to its run: at the operator's price, as OpenRouter has charged it, or at the price of the model that answered. */
export function usageOf(provider: Provider, request: ModelRequest, tokens: Tokens): Usage {
  const { input, output, credits, model = request.model, hasUnpricedTool } = tokens;
  const isListed = ownPriceOf(provider, request.model) === undefined;
  if (isListed && credits !== undefined && findProvider(listedAs(provider))?.id === 'openrouter')
    return { tokens: input + output, usd: credits };
  const tariff = (isListed ? tariffOf(provider, { ...request, model }) : undefined) ?? tariffOf(provider, request);
  const isUnpriced = tariff === undefined || hasUnpricedTool;
  return { tokens: input + output, usd: tariff?.usdOf(tokens) ?? 0, ...(isUnpriced && { unpriced: 1 }) };
}

/** Says that `model` has no price at `provider`, with the command that gives it one. */
export function priceAdvice({ name, url, secret, pricesOf }: Provider, model: string): string {
  if (pricesOf !== undefined && findProvider({ providerId: pricesOf }) === undefined)
    return `The model "${model}" has no price, since the table of prices has no provider "${pricesOf}". Run "conclave provider set ${name}" with another --prices-of, such as openai.`;
  const command = `conclave provider set ${name} --url ${url}${secret === undefined ? '' : ` --secret ${secret}`}`;
  return `The model "${model}" has no price at the provider "${name}". Run "${command} --price ${model}=<input>,<output>" with the provider's other settings: US dollars for a million tokens, or 0 for a free model.`;
}
