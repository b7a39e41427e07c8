/** US dollars for a million tokens. */
export interface Price {
  input: number;
  output: number;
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
  requestsPerMinute?: number | undefined;
  tokensPerMinute?: number | undefined;
  /** By patterns as in `models`. */
  prices?: Record<string, Price> | undefined;
}

export const providersMax = 32;
export const modelsOfProviderMax = 100;
export const perMinuteMax = 10 ** 12;
export const providerNamePattern = /^[a-z0-9][a-z0-9._-]{0,62}$/;
export const modelPattern = /^(?:[\w.:/@+-]{1,128}\*?|\*)$/;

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

export const providerOf = (providers: readonly Provider[], model: string): Provider | undefined =>
  closest(withDefault(providers), ({ models = ['*'] }) => models, model);

/** 0 for a model without a price. */
export function usdOf({ prices = {} }: Provider, model: string, tokens: { input: number; output: number }): number {
  const [, price] = closest(Object.entries(prices), ([pattern]) => [pattern], model) ?? [];
  return price === undefined ? 0 : (tokens.input * price.input + tokens.output * price.output) / 1_000_000;
}
