import { expect, test } from 'vitest';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import { expectSteady } from '../../../sim/checkers/eventually-steady.ts';
import { World } from '../../../sim/world/world.ts';

/** A world of one node that writes the next term to its disk after these times, in ms. */
function worldWithTermsAt(...timesMs: number[]): World {
  const world = new World({ seed: 'steady', nodes: 1, createNode: () => ({ handle: () => [] }) });
  const { disk } = world.host('n1');
  for (const [i, atMs] of timesMs.entries()) {
    world.timeline.after(atMs, () => {
      disk.begin([writeJson(keys.hardState, { term: i + 1, vote: '' })]);
      disk.sync();
    });
  }
  return world;
}

test('a term that begins during the calm is a violation, one before it is not', () => {
  const leaders = { leader: { node: 'n1', term: 1 } };
  const world = worldWithTermsAt(100, 3_000);
  world.runFor(200);
  expect(() => expectSteady(world, leaders, ['n1'], 2_000)).not.toThrow();
  expect(() => expectSteady(world, leaders, ['n1'], 2_000)).toThrow('the leader or a term changed');
});

/** A world of two nodes that write these terms to their disks: the node, the time in ms, the term. */
function worldWithTerms(...terms: [node: string, atMs: number, term: number][]): World {
  const world = new World({ seed: 'late', nodes: 2, createNode: () => ({ handle: () => [] }) });
  for (const [node, atMs, term] of terms)
    world.timeline.after(atMs, () => {
      const { disk } = world.host(node);
      disk.begin([writeJson(keys.hardState, { term, vote: '' })]);
      disk.sync();
    });
  world.runFor(200);
  return world;
}

test('a change of leader for a known reason is no violation', () => {
  const world = worldWithTermsAt(100, 1_000);
  world.runFor(200);
  expect(() =>
    expectSteady(world, { leader: { node: 'n1', term: 1 } }, ['n1'], 2_000, { isExcused: () => true }),
  ).not.toThrow();
});

test('a node that comes back with a higher term may cause one election, and no second one', () => {
  const leaders = { leader: { node: 'n1', term: 1 } };
  const once = worldWithTerms(['n1', 100, 1], ['n2', 100, 3], ['n1', 1_000, 3], ['n1', 1_100, 4]);
  expect(() => expectSteady(once, leaders, ['n1'], 2_000)).not.toThrow();
  const twice = worldWithTerms(['n1', 100, 1], ['n2', 100, 3], ['n1', 1_000, 3], ['n1', 5_000, 4]);
  expect(() => expectSteady(twice, leaders, ['n1'], 2_000)).toThrow('the leader or a term changed');
});

test('a removed node with a higher term may cause no election', () => {
  const world = worldWithTerms(['n1', 100, 1], ['n2', 100, 3], ['n1', 1_000, 3], ['n1', 1_100, 4]);
  const steady = () =>
    expectSteady(world, { leader: { node: 'n1', term: 1 } }, ['n1'], 2_000, { removed: new Set(['n2']) });
  expect(steady).toThrow('the leader or a term changed');
});

test('a node may learn of the current term during the calm', () => {
  const world = worldWithTerms(['n1', 100, 1], ['n2', 1_000, 1]);
  expect(() => expectSteady(world, { leader: { node: 'n1', term: 1 } }, ['n1', 'n2'], 2_000)).not.toThrow();
});
