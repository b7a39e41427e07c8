import type { Price, Provider } from '../schemas.ts';
import { defaultProvider } from '../settings.ts';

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
