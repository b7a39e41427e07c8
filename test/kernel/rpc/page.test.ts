import { expect, it } from 'vitest';
import { nodeKey, nodesInOrder, pageOf } from '../../../node/kernel/rpc/page.ts';
import { Random } from '../../../sim/engine/random.ts';

const itself = (id: string): string => id;

it('a list is in the order of people: node-2 before node-10', () => {
  expect(pageOf(['b-10', 'b-2', 'a', 'b-02'], itself, {})).toEqual(['a', 'b-02', 'b-2', 'b-10']);
});

it('nodes with the same name are ordered by id, and a name before longer ones', () => {
  const nodes = [
    { name: 'a/b', id: '1' },
    { name: 'a', id: '3' },
    { name: 'a', id: '2' },
  ];
  const ids = pageOf(nodes, nodeKey, {}, nodesInOrder).map(({ id }) => id);
  expect(ids).toEqual(['2', '3', '1']);
  const after = (key: string) => pageOf(nodes, nodeKey, { after: key }, nodesInOrder).map(({ id }) => id);
  expect([after('a/2'), after('a')]).toEqual([['3', '1'], ['1']]);
});

it('the pages of a list are the whole list, whatever their size', () => {
  for (let seed = 0; seed < 60; seed++) {
    const random = new Random(`pages ${seed}`);
    const characters = ['a', 'B', 'b', '-', '.', '0', '1', '01', '9'];
    const id = (): string => Array.from({ length: 1 + random.below(6) }, () => random.pick(characters)).join('');
    const ids = [...new Set(Array.from({ length: random.below(1_200) }, id))];
    const whole = pageOf(ids, itself, {});
    expect([...whole].sort(), `seed ${seed}`).toEqual([...ids].sort());
    const limit = 1 + random.below(random.pick([3, 50, 700]));
    const found: string[] = [];
    for (let page = pageOf(ids, itself, { limit }); page.length > 0;) {
      expect(page.length, `seed ${seed}`).toBeLessThanOrEqual(limit);
      found.push(...page);
      page = pageOf(ids, itself, { limit, after: page.at(-1) as string });
    }
    expect(found, `seed ${seed}`).toEqual(whole);
  }
});
