import { beforeEach, expect, test } from 'vitest';
import { decode, encode } from '../../../node/kernel/interface/codec.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { UnreachedMembers, unreachedKeptMs, unreachedMax } from '../../../node/kernel/membership/dialing.ts';
import { nodeContext } from '../node-context.ts';

let context: Context;
let unreached: UnreachedMembers;
beforeEach(() => {
  context = nodeContext();
  unreached = new UnreachedMembers(context);
  unreached.onRedial('far', 0);
});

function reportAfter(ms: number, leader = 'leader'): string[] {
  context.nowMs += ms;
  unreached.report(leader, (node) => node);
  return context.out.take().map(({ type }) => type);
}

test('the operator is told once, and the leader once a second', () => {
  expect([0, 999, 1].map((ms) => reportAfter(ms))).toEqual([['report', 'send'], [], ['send']]);
});

test('an unreached leader gets no report', () => {
  expect(reportAfter(0, 'far')).toEqual(['report']);
});

test('the longest report fits into its message', () => {
  for (let at = 0; at < 2 * unreachedMax; at++) unreached.onRedial(`n${at}`, 0);
  const message = { type: 'unreached', body: { nodes: unreached.nodes() } } as const;
  expect(message.body.nodes).toHaveLength(unreachedMax);
  expect(decode(encode('c', message)).message).toEqual(message);
});

test('a member is forgotten when nothing has needed it for two minutes', () => {
  const isKeptAfter = (ms: number): boolean => {
    context.nowMs += ms;
    unreached.retain(() => true);
    return unreached.has('far');
  };
  expect(isKeptAfter(unreachedKeptMs - 1)).toBe(true);
  unreached.onNeeded('far');
  expect([unreachedKeptMs - 1, 1].map(isKeptAfter)).toEqual([true, false]);
});

test('a further dial on demand keeps the member', () => {
  context.nowMs += unreachedKeptMs;
  unreached.onRedial('far', 2_000);
  unreached.retain(() => true);
  expect(unreached.has('far')).toBe(true);
});
