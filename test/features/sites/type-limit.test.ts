import { describe, expect, test } from 'vitest';
import type { Order } from '../../../node/features/sites/model.ts';
import { homeOf } from '../../../node/features/sites/state.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { deploy, needs, Pair } from './pair.ts';

const withCode = (name: string, replicas = 0): Order => deploy(name, replicas, { agentType: name, source: 's' });

test("at the site's limit of types, a type of home replaces an unused one of home, but none of the owner", () => {
  const pair = new Pair({ code: true, movesIn: true });
  const { types } = pair.site.state;
  for (let at = 1; at < limits.typesMax; at++) types.set(`own-${at}`, { type: `own-${at}`, source: 's', defined: 0 });
  const order = (name: string): string => pair.order(withCode(name));
  expect(['first', 'second'].map(order)).toEqual(['applied', 'the site has reached its limit of agent types']);
  pair.order({ kind: 'delete', name: 'first' });
  expect(order('second')).toBe('applied');
  pair.order({ kind: 'delete', name: 'second' });
  const agent = { name: 'a', ...needs, formerly: [], step: { epoch: 1, sequence: 1 } };
  const code = { type: 'third', version: 1, source: 's' };
  expect(pair.order({ kind: 'moveArrive', move: 1, agent, code })).toBe('applied');
  expect([types.size, [...homeOf(pair.site.state).types]]).toEqual([limits.typesMax, ['third']]);
});

test('an order that would change the type of a running group replaces no type', () => {
  const pair = new Pair({ code: true });
  const { types } = pair.site.state;
  const home = homeOf(pair.site.state);
  for (const order of [withCode('unused'), { kind: 'delete', name: 'unused' } as const, withCode('used', 1)])
    pair.order(order);
  pair.fill('used');
  for (let at = types.size; at < limits.typesMax; at++)
    types.set(`own-${at}`, { type: `own-${at}`, source: 's', defined: 0 });
  expect(pair.order(deploy('used', 1, { agentType: 'other', source: 's' }))).not.toBe('applied');
  expect([...home.types].sort()).toEqual(['unused', 'used']);
});

describe('orders that arrive together at a site with two unused types of home', () => {
  /** Returns the types that home has afterwards. `free`: the number of further types for which the site has room. */
  function typesAfter(free: number, orders: readonly Order[]): string[] {
    const pair = new Pair({ code: true, types: ['missing'] });
    const { types } = pair.site.state;
    const home = homeOf(pair.site.state);
    for (const name of ['x', 'y']) {
      pair.order(withCode(name));
      pair.order({ kind: 'delete', name });
    }
    for (let at = types.size + free; at < limits.typesMax; at++)
      types.set(`own-${at}`, { type: `own-${at}`, source: 's', defined: 0 });
    for (const order of orders) pair.submit(order);
    pair.run();
    return [...home.types].sort();
  }

  test('the second new type replaces an unused one if the first has taken the last place', () => {
    expect(typesAfter(1, [withCode('a'), withCode('b')])).toEqual(['a', 'b', 'y']);
  });

  test('a type that an earlier order uses again is not replaced', () => {
    expect(typesAfter(0, [withCode('x'), withCode('b')])).toEqual(['b', 'x']);
  });

  test('a type whose last group an earlier order deletes is replaced', () => {
    const orders = [withCode('x'), withCode('y'), { kind: 'delete', name: 'y' } as const, withCode('b')];
    expect(typesAfter(0, orders)).toEqual(['b', 'x']);
  });

  test('refused orders replace no type', () => {
    const unknownStrategy = deploy('a', 0, { agentType: 'a', source: 's', strategy: 'unheard_of' });
    const withoutCode = deploy('b', 0, { agentType: 'missing' });
    expect(typesAfter(0, [unknownStrategy, withoutCode, withCode('c', 9_999)])).toEqual(['x', 'y']);
  });
});
