/** US dollars for a million tokens. */
export interface Price {
  input: number;
  output: number;
  /** Tokens of these kinds cost as much as other input or output, unless they have a price. */
  cached?: number | undefined;
  cacheWrite?: number | undefined;
  audioInput?: number | undefined;
  audioOutput?: number | undefined;
}

/** A service that speaks OpenAI's interface. */
export interface Provider {
  name: string;
  /** The address before `/chat/completions`. */
  url: string;
  /** The name of the secret that is its key. */
  secret?: string | undefined;
  /** Names, or beginnings with a `*`. Without any, it serves the models that no other provider names. */
  models?: string[] | undefined;
  /** The types of agents that it serves. Without any, it serves all. */
  types?: string[] | undefined;
  requestsPerMinute?: number | undefined;
  tokensPerMinute?: number | undefined;
  /** By patterns as in `models`. */
  prices?: Record<string, Price> | undefined;
  /** The provider in the table of prices whose prices apply, as for a proxy. By default, the one with this `url`. */
  pricesOf?: string | undefined;
}

export const providersMax = 32;
export const modelsOfProviderMax = 100;
export const perMinuteMax = 10 ** 12;
export const providerNamePattern = /^[a-z0-9][a-z0-9._-]{0,62}$/;
export const modelPattern = /^(?:[\w.:/@+-]{1,128}\*?|\*)$/;

/** The variables in which agents find the gateway. LangChain, LlamaIndex and LiteLLM read the older, second name. */
export const gatewayAddressNames: readonly string[] = ['OPENAI_BASE_URL', 'OPENAI_API_BASE'];

export const defaultProvider = { name: 'openai', url: 'https://api.openai.com/v1', secret: 'OPENAI_API_KEY' } as const;

/** How closely a pattern names a model: higher is closer, and -1 is not at all. */
function fitOf(pattern: string, model: string): number {
  if (pattern === model) return model.length + 1;
  return pattern.endsWith('*') && model.startsWith(pattern.slice(0, -1)) ? pattern.length - 1 : -1;
}

/** The first of the items whose patterns name the model most closely. */
function closest<T>(items: Iterable<T>, patternsOf: (item: T) => readonly string[], model: string): T | undefined {
  let best: { item?: T; fit: number } = { fit: -1 };
  for (const item of items) {
    const fit = Math.max(...patternsOf(item).map((pattern) => fitOf(pattern, model)));
    if (fit > best.fit) best = { item, fit };
  }
  return best.item;
}

/** A key that an operator has given to another provider must not go to the default one. */
export const withDefault = (providers: readonly Provider[]): readonly Provider[] =>
  providers.some(({ name, secret }) => name === defaultProvider.name || secret === defaultProvider.secret)
    ? providers
    : [...providers, defaultProvider];

/** Among providers that name the model equally closely, one that names the type comes first. */
export function providerOf(providers: readonly Provider[], type: string, model: string): Provider | undefined {
  const all = withDefault(providers);
  const serving = [...all.filter(({ types }) => types?.includes(type)), ...all.filter(({ types }) => !types)];
  return closest(serving, ({ models = ['*'] }) => models, model);
}

/** The name of a model without the date of its snapshot: `gpt-5` for `gpt-5-2025-08-07`. */
export const undated = (model: string): string => model.replace(/[-@]20\d\d-?\d\d-?\d\d$/, '');

/** The price that the operator has set for a model. A price for a name also holds for its dated snapshots. */
export function ownPriceOf({ prices = {} }: Provider, model: string): Price | undefined {
  const patternsOf = ([pattern]: [string, Price]): string[] =>
    pattern !== model && pattern === undated(model) ? [`${model.slice(0, pattern.length + 1)}*`] : [pattern];
  return closest(Object.entries(prices), patternsOf, model)?.[1];
}
