import { expect, test } from 'vitest';
import type { Observer } from '../../../../sim/engine/checker.ts';
import { Random } from '../../../../sim/engine/random.ts';
import type { RecordedOutcomes } from '../../../../sim/workloads/branches/cancellations.ts';
import { TallyCancellations } from '../../../../sim/workloads/branches/cancellations.ts';
import type { World } from '../../../../sim/world/world.ts';

const task = { agent: 'tally', task: 't', ttlMs: 1_000 };

/** Task t is cancelled, by a branch if one is given. Returns the check of the counts at the end. */
function cancelled(branch: string | undefined, recorded: Partial<RecordedOutcomes> = {}) {
  const watching: Observer[] = [];
  const watch = (observer: Observer) => void watching.push(observer);
  const world = { random: new Random('1'), nodes: ['n1'], running: ['n1'], request: () => {}, watch };
  const outcomes = { hasEnded: () => false, hasFork: () => false, ...recorded };
  const senders = { entryNodes: undefined, poke: () => {} };
  const all = new TallyCancellations(world as unknown as World, 1, senders, outcomes as RecordedOutcomes);
  all.onSent({ type: 'task', ...task, payload: new Uint8Array(0) });
  const result = { ...task, was: 'waiting' as const, ...(branch !== undefined && { branch }) };
  for (const each of watching) each.answered?.('n1', 'q1', { type: 'taskCancel', ...task }, { ok: true, result });
  return (counts: Record<string, number>) => all.check('tally', counts, () => false);
}

test('a task that the majority cancelled must not count', () => {
  cancelled(undefined)({});
  expect(() => cancelled(undefined)({ t: 1 })).toThrow('which a majority cancelled');
});

test('a task that a branch cancelled may count, and needs an outcome unless the branch became a fork', () => {
  cancelled('b1', { hasEnded: () => true })({ t: 1 });
  expect(() => cancelled('b1')({})).toThrow('has no outcome of t');
  cancelled('b1', { hasFork: () => true })({});
});
