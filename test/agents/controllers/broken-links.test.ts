import { expect, test } from 'vitest';
import { BrokenLinks } from '../../../node/agents/controllers/broken-links.ts';
import { ClusterState, type Member } from '../../../node/kernel/state/cluster-state.ts';
import { MemberTable } from '../../../node/kernel/state/member-table.ts';
import { nodeContext } from '../../kernel/node-context.ts';

test('a broken link is known at both ends, and forgotten soon after the last recovery that missed it', () => {
  const context = nodeContext();
  const links = new BrokenLinks(context, new ClusterState());
  links.add({ host: 'a', epoch: 5 }, ['b', 'c']);
  expect([...links.of('a')]).toEqual(['b', 'c']);
  context.nowMs = 20_000;
  links.add({ host: 'c', epoch: 6 }, ['a']);
  // The link may have healed. If it counted as broken for longer, agents would keep replicas that are too close
  // together.
  context.nowMs = 45_000;
  expect([...links.of('a'), ...links.of('b'), ...links.of('c')]).toEqual(['c', 'a']);
});

test('the link to a replica that came back during the recovery does not count as broken', () => {
  const members = new MemberTable().set('stayed', { since: 4 } as Member).set('returned', { since: 6 } as Member);
  const links = new BrokenLinks(nodeContext(), { members });
  links.add({ host: 'a', epoch: 5 }, ['stayed', 'returned']);
  expect([...links.of('a')]).toEqual(['stayed']);
});

test('the links of a node are forgotten at both ends, and other links stay', () => {
  const links = new BrokenLinks(nodeContext(), new ClusterState());
  links.add({ host: 'a', epoch: 5 }, ['b', 'c']);
  links.forget('b');
  expect(['a', 'b', 'c'].map((node) => [...links.of(node)])).toEqual([['c'], [], ['a']]);
});

test('a suspicion counts as a broken link only while it lasts', () => {
  const context = nodeContext();
  const links = new BrokenLinks(context, new ClusterState());
  const observeAt = (nowMs: number, ...suspicions: [string, string][]): boolean => {
    context.nowMs = nowMs;
    return links.observe(suspicions, 5_000);
  };
  const news = [0, 2_000, 4_000, 5_000, 6_000].map((atMs) => observeAt(atMs, atMs === 2_000 ? ['b', 'a'] : ['a', 'b']));
  expect(news).toEqual([false, false, false, true, false]);
  expect([...links.suspectedOf('a'), ...links.of('b')]).toEqual(['b', 'a']);
  observeAt(9_001);
  expect(links.of('a').size).toBe(0);
  expect(observeAt(10_000, ['a', 'b'])).toBe(false);
});

test('the reports of many members leave capacity for a suspicion', () => {
  const links = new BrokenLinks(nodeContext(), new ClusterState());
  for (let at = 0; at < 2_000; at++) links.onUnreached([`n${at}`, 'host']);
  links.observe([['a', 'b']], 0);
  expect([links.suspectedOf('host').size, links.suspectedOf('a').size]).toEqual([512, 1]);
});

test('a broken link stays known when the timeout scale grows', () => {
  const links = new BrokenLinks(nodeContext(), new ClusterState());
  links.observe([['a', 'b']], 0);
  links.observe([['a', 'b']], 40_000);
  expect([...links.suspectedOf('a')]).toEqual(['b']);
});

test('a link that a recovery missed is forgotten when one end reports a later answer of the other', () => {
  const context = nodeContext();
  const links = new BrokenLinks(context, new ClusterState());
  context.nowMs = 10_000;
  links.add({ host: 'a', epoch: 5 }, ['b', 'c', 'd']);
  context.nowMs = 11_000;
  const report = (host: string, node: string, known: boolean, ageMs: number): void => {
    const holders = [{ node, known, ageMs, epoch: 6, sequence: 1, keepsPace: known }];
    links.onReplicasReport(host, { agents: [{ agent: 'other', epoch: 6, sequence: 1, sealing: false, holders }] });
  };
  report('b', 'a', true, 999);
  report('a', 'c', true, 1_000);
  report('a', 'd', false, 0);
  expect(['a', 'b', 'c'].map((node) => [...links.of(node)])).toEqual([['c', 'd'], [], ['a']]);
});
