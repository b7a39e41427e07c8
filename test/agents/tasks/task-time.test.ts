import { expect, test } from 'vitest';
import { kindOf } from '../../../node/agents/model/task.ts';
import { hasOwnTime, messageAskMs } from '../../../node/agents/tasks/agent-outputs.ts';

const message = kindOf('~m:a:7-1-0-0');

test('a message with the default deadline has no time of its own, whatever the clock shows', () => {
  const clocks = Array.from({ length: 1_000 }, (_, at) => 36_000 + at / 7);
  const leftMs = clocks.map((nowMs) => nowMs + messageAskMs - nowMs);
  expect(Math.max(...leftMs)).toBeGreaterThan(messageAskMs);
  expect(leftMs.filter((ms) => hasOwnTime(message, ms))).toEqual([]);
});

test('a message with a later deadline has a time of its own', () => {
  expect(hasOwnTime(message, messageAskMs + 1)).toBe(true);
});
