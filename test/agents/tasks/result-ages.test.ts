import { expect, test } from 'vitest';
import { ResultAges } from '../../../node/agents/tasks/result-table.ts';

const hourMs = 3_600_000;

test('steps are kept for an hour, and little longer', () => {
  const ages = new ResultAges(hourMs);
  const keptMs = new Map<number, number>();
  // One step a minute for five hours, examined every ten seconds.
  for (let nowMs = 0; nowMs < 5 * hourMs; nowMs += 10_000) {
    const sequence = Math.floor(nowMs / 60_000);
    ages.note(nowMs, sequence);
    for (let step = 0; step < ages.retainedFrom; step++) if (!keptMs.has(step)) keptMs.set(step, nowMs - step * 60_000);
  }
  expect(keptMs.size).toBeGreaterThan(230);
  expect(Math.min(...keptMs.values())).toBeGreaterThanOrEqual(hourMs);
  expect(Math.max(...keptMs.values())).toBeLessThan(1.05 * hourMs);
});
