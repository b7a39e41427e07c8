import { describe, expect, test } from 'vitest';
import { alone } from '../../strategies/mix.ts';
import { type OwnStrategy, strategyOf, whatIsWrongWithStrategy } from '../../strategies/own-strategy.ts';
import { choose } from '../../strategies/planner/ranking.ts';
import { addStrategy, strategies, strategyHere } from '../../strategies/registry.ts';
import { candidate, request } from './candidates.ts';

const own: OwnStrategy = { name: 'by_name', score: ({ name }) => name.length / 10, why: ({ name }) => `it is ${name}` };
const nodes = ['a', 'ccc', 'bb'].map((node) => candidate(node, { name: node }));

describe('a custom strategy', () => {
  test('a custom strategy chooses like the built-in ones', () => {
    const { node, ranked } = choose(alone(strategyOf(own)), request(), nodes);
    expect([node, ranked.map(({ why }) => why)]).toEqual(['ccc', ['it is ccc', 'it is bb', 'it is a']]);
  });

  test('the functions of a custom strategy may use `this`', () => {
    const weighted = {
      name: 'weighted',
      weight: 0.1,
      score(node: { name: string }) {
        return node.name.length * this.weight;
      },
      why() {
        return this.name;
      },
    };
    const { node, ranked } = choose(alone(strategyOf(weighted)), request(), nodes);
    expect([node, ranked[0]?.why]).toEqual(['ccc', 'weighted']);
  });

  test.each([
    () => Number.NaN,
    () => undefined as never,
    () => {
      throw new Error('slip');
    },
  ])('a custom strategy with an error still leads to a decision: %s', (score) => {
    const { node, ranked } = choose(alone(strategyOf({ name: 'slips', score })), request(), nodes);
    expect([node, ranked.length]).toEqual(['a', 3]);
  });

  test('a custom strategy needs a free name, and the default is used where it is missing', () => {
    expect(addStrategy({ ...strategyOf(own), name: 'least_loaded' })).toBe(false);
    expect(strategyHere('by_name')).toBe('least_loaded');
    expect(addStrategy(strategyOf(own))).toBe(true);
    expect([strategyHere('by_name'), strategyHere('by_name=1,least_loaded=2')]).toEqual([
      'by_name',
      'by_name=1,least_loaded=2',
    ]);
    expect([...strategies.keys()][0]).toBe('least_loaded');
  });

  test.each([undefined, {}, { name: 'A b', score: own.score }, { name: 'x' }, { ...own, why: 7 }])(
    'the module %j is refused as a strategy',
    (exported) => {
      expect(whatIsWrongWithStrategy(exported)).toBeDefined();
    },
  );
});
