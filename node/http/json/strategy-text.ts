import { Type } from 'typebox';

/** Strategy of agents that name none. */
export const strategyDefault = 'least_loaded';

const name = { minLength: 1, maxLength: 128 };

/**
 * The name of a strategy, or several strategies with weights: as text, `least_loaded=0.7,affinity_based=0.3`, or as an
 * object.
 */
export const StrategyBody = Type.Union(
  [Type.String(name), Type.Record(Type.String(name), Type.Number({ exclusiveMinimum: 0 }), { minProperties: 1 })],
  {
    description:
      'placement strategy, or several with weights, as `least_loaded=0.7,affinity_based=0.3` or `{"least_loaded": 0.7, …}`',
  },
);

export const strategyText = (strategy: string | Readonly<Record<string, number>>): string =>
  typeof strategy === 'string'
    ? strategy
    : Object.entries(strategy)
        .map(([each, weight]) => `${each}=${weight}`)
        .join(',');
