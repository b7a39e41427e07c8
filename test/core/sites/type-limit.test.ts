import { expect, test } from 'vitest';
import { limits } from '../../../node/core/model/settings.ts';
import { needs, Pair } from './pair.ts';

test("at the site's limit of types, a type of home replaces an unused one of home, but none of the owner", () => {
  const pair = new Pair({ code: true, movesIn: true });
  const { types } = pair.site.state;
  for (let at = 1; at < limits.typesMax; at++) types.set(`own-${at}`, { type: `own-${at}`, source: 's', defined: 0 });
  const deploy = (name: string): string =>
    pair.order({ kind: 'deploy', ...needs, agentType: name, source: 's', group: name, replicas: 0 });
  expect(['first', 'second'].map(deploy)).toEqual(['applied', 'the site has reached its limit of agent types']);
  pair.order({ kind: 'delete', name: 'first' });
  expect(deploy('second')).toBe('applied');
  pair.order({ kind: 'delete', name: 'second' });
  const agent = { name: 'a', ...needs, formerly: [], step: { epoch: 1, sequence: 1 } };
  const code = { type: 'third', version: 1, source: 's' };
  expect(pair.order({ kind: 'moveArrive', move: 1, agent, code })).toBe('applied');
  expect([types.size, [...pair.site.state.home.types]]).toEqual([limits.typesMax, ['third']]);
});
