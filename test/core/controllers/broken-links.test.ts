import { expect, test } from 'vitest';
import { BrokenLinks } from '../../../node/core/controllers/broken-links.ts';
import { ClusterState, type Member } from '../../../node/core/state-machine/cluster-state.ts';
import { MemberTable } from '../../../node/core/state-machine/member-table.ts';

test('a broken link is known at both ends, and forgotten soon after the last recovery that missed it', () => {
  const context = { nowMs: 0 };
  const links = new BrokenLinks(context, new ClusterState());
  links.add({ host: 'a', epoch: 5 }, ['b', 'c']);
  expect([...links.of('a')]).toEqual(['b', 'c']);
  context.nowMs = 20_000;
  links.add({ host: 'c', epoch: 6 }, ['a']);
  // The link may have healed. If it counted as broken for longer, agents would keep holders that are too close together.
  context.nowMs = 45_000;
  expect([...links.of('a'), ...links.of('b'), ...links.of('c')]).toEqual(['c', 'a']);
  links.reset();
  expect(links.of('a').size).toBe(0);
});

test('the link to a holder that came back during the recovery does not count as broken', () => {
  const members = new MemberTable().set('stayed', { since: 4 } as Member).set('returned', { since: 6 } as Member);
  const links = new BrokenLinks({ nowMs: 0 }, { members });
  links.add({ host: 'a', epoch: 5 }, ['stayed', 'returned']);
  expect([...links.of('a')]).toEqual(['stayed']);
});

test('the links of a node are forgotten at both ends, and other links stay', () => {
  const links = new BrokenLinks({ nowMs: 0 }, new ClusterState());
  links.add({ host: 'a', epoch: 5 }, ['b', 'c']);
  links.forget('b');
  expect(['a', 'b', 'c'].map((node) => [...links.of(node)])).toEqual([['c'], [], ['a']]);
});
