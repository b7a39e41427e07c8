import { describe, expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';

/**
 * What a node sends in a minute if its load changes every second: the number of messages by gossip, or to each other
 * node. `n0` is the node itself; in a cluster of no size it is no member.
 */
function reportedInAMinute(size: number, skipsGossip = false): { gossip: number; direct: Record<string, number> } {
  const out = new Outbox();
  const context = { random: () => 0.5, self: 'n0', boot: 1, nowMs: 0, wallMs: 0, settings: defaultSettings, out };
  const board = new LoadBoard(context as unknown as Context);
  board.skipsGossip = skipsGossip;
  board.keep(new Map(Array.from({ length: size }, (_, at) => [`n${at}`, undefined])));
  for (let second = 0; second < 60; second++) {
    context.nowMs = second * 1_000;
    const own = { agents: 0, queueDepth: 0 };
    board.sample({ cpu: second % 2, memoryBytes: 1, loopDelayMs: 0 }, own);
  }
  const effects = out.take();
  const receivers = effects.flatMap((effect) => (effect.type === 'send' ? [effect.to] : []));
  const direct = Object.fromEntries(
    [...new Set(receivers)].map((node) => [node, receivers.filter((other) => other === node).length]),
  );
  return { gossip: effects.filter(({ type }) => type === 'publish').length, direct };
}

test('in a small cluster every node gets every change of load at once, and one copy of it', () => {
  expect(reportedInAMinute(4)).toEqual({ gossip: 0, direct: { n1: 60, n2: 60, n3: 60 } });
});

test('a node that is no member reports no load', () => {
  expect(reportedInAMinute(0)).toEqual({ gossip: 0, direct: {} });
});

test('a node receives a few load reports a second at most, in a cluster of 20 nodes as in one of 500', () => {
  const heardInAMinute = [20, 100, 500].map((size) => size * reportedInAMinute(size).gossip);
  // The first minute has a node's first report, and the next one after half a pause.
  expect(heardInAMinute).toEqual([80, 200, 500]);
});

test("a node's first report comes within 20 s, also if the cluster grows meanwhile", () => {
  const context = { random: () => 0.5, self: 'n0', boot: 1, nowMs: 0, settings: defaultSettings, out: new Outbox() };
  const board = new LoadBoard(context as unknown as Context);
  for (let second = 0; second <= 20; second++) {
    context.nowMs = second * 1_000;
    board.keep(new Map(Array.from({ length: second === 0 ? 30 : 300 }, (_, at) => [`n${at}`, undefined])));
    board.sample({ cpu: 0, memoryBytes: 1, loopDelayMs: 0 }, { agents: 0, queueDepth: 0 });
  }
  expect(context.out.take().map(({ type }) => type)).toEqual(['publish']);
});

test('a large cluster gossips no load while processor time is short, and a small one reports as usual', () => {
  expect(reportedInAMinute(20, true)).toEqual({ gossip: 0, direct: {} });
  expect(reportedInAMinute(4, true)).toEqual(reportedInAMinute(4));
});

test('a cluster of hundreds gossips its load also while processor time is short', () => {
  expect(reportedInAMinute(128, true).gossip).toBe(0);
  expect(reportedInAMinute(129, true).gossip).toBeGreaterThan(0);
});

describe('a digest', () => {
  const nodes = Array.from({ length: 100 }, (_, at) => `m${at}`);
  const boardOf = (sequences: (node: string) => number): LoadBoard => {
    const context = { random: () => 0.5, self: 'me', boot: 1, nowMs: 0, settings: defaultSettings, out: new Outbox() };
    const board = new LoadBoard(context as unknown as Context);
    for (const node of nodes) board.onLoad(node, { ...load, node, sequence: sequences(node) }, true);
    return board;
  };
  const load = { boot: 1, cpu: 0, memoryBytes: 0, loopDelayMs: 0, agents: 0, tasksPerS: 0, queueDepth: 0 };

  test('the digest of a board with the same reports requests none', () => {
    expect(boardOf(() => 1).differing(boardOf(() => 1).digest())).toEqual([]);
  });

  test('a digest returns the missing report and few others', () => {
    const told = boardOf((node) => (node === 'm42' ? 3 : 1)).differing(boardOf(() => 1).digest());
    expect(told.map(({ node }) => node)).toContain('m42');
    expect(told.length).toBeLessThan(12);
  });

  test('a digest that is one report behind returns just that one, and one that is ahead returns none', () => {
    const [behind, ahead] = [boardOf(() => 1), boardOf((node) => (node === 'm42' ? 2 : 1))];
    expect(ahead.differing(behind.digest()).map(({ node }) => node)).toEqual(['m42']);
    expect(behind.differing(ahead.digest())).toEqual([]);
  });

  test('a digest with another number of groups returns all reports', () => {
    const { hash } = boardOf(() => 1).digest();
    expect(boardOf(() => 2).differing({ hash, groups: new Uint8Array(4) })).toHaveLength(nodes.length);
  });
});
