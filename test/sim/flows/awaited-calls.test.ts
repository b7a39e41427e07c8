import { expect, test } from 'vitest';
import { AwaitedCalls } from '../../../sim/flows/checkers/awaited-calls.ts';

const leave = (openCalls: number, woundDownMs: number) => () =>
  new AwaitedCalls().switched({ type: 'switched', agent: 'flow', node: 'n1', openCalls, woundDownMs });

test('the checker reports a planned move that has not waited for an open call', () => {
  expect(leave(0, 0)).not.toThrow();
  expect(leave(1, 60_000)).not.toThrow();
  expect(leave(1, 20)).toThrow('flow leaves 1 model calls open on n1');
});
