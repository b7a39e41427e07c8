import { expect, test } from 'vitest';
import { ReportLog } from '../../../node/features/observability/host/event-log.ts';
import { type ReportEvent, ReportedEvents } from '../../../node/features/observability/reported-events.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Outcome } from '../../../node/kernel/interface/operation.ts';
import { modules } from '../../../node/modules.ts';

const hourMs = 3_600_000;
const done: Outcome = { ok: true, result: { event: 'agentFailed' } };
const refused: Outcome = { ok: false, error: { code: 'leaderUnknown', message: '', details: {} } };

/** A node whose clock the test drives, and the reports that it has sent to the leader. */
function makeNode(answer: Outcome | 'later' = done) {
  const context = { nowMs: 0, start: 's1' } as Context;
  const told: ReportEvent[] = [];
  const waiting: ((outcome: Outcome) => void)[] = [];
  const events = new ReportedEvents(
    context,
    (operation, answered) => {
      told.push(operation);
      if (answer === 'later') waiting.push(answered);
      else answered(answer);
    },
    modules,
  );
  let number = 0;
  const fail = (agent: string, reason = 'no desk'): void => {
    const text = `${agent} failed on node-1: ${reason}`;
    number += 1;
    events.add({ index: 0, atMs: context.nowMs, kind: 'agentFailed', text, details: { agent, reason }, number });
  };
  const pass = (ms: number, isMember = true): void => {
    context.nowMs += ms;
    events.tick(isMember);
  };
  return { events, told, waiting, fail, pass };
}

test('an agent that crashes every second for a night causes some ten events, which count every crash', () => {
  const { told, fail, pass } = makeNode();
  for (let second = 0; second < 8 * 3600; second++) {
    fail('a-1');
    pass(1_000);
  }
  expect(told.length).toBeGreaterThan(5);
  expect(told.length).toBeLessThan(16);
  expect(told[0]).toMatchObject({ event: 'agentFailed', count: 1, text: 'a-1 failed on node-1: no desk' });
  const [, second, ...rest] = told;
  expect(second?.text).toMatch(/^a-1 failed on node-1: no desk; 60 times since 00:00:01 UTC$/);
  expect(second).toMatchObject({ count: 60, firstMs: 1_000, lastMs: 60_000 });
  pass(2 * hourMs);
  expect(told.reduce((sum, { count }) => sum + count, 0)).toBe(8 * 3600);
  expect(rest.length).toBeGreaterThan(0);
});

test('agents that fail together for one reason are one event that names them', () => {
  const { told, fail, pass } = makeNode();
  for (let n = 1; n <= 100; n++) fail(`a-${n}`, 'their process ended');
  fail('b-1', 'another one');
  for (let second = 0; second < 3; second++) pass(1_000);
  expect(told.map(({ count }) => count)).toEqual([100, 1]);
  expect(told[0]?.text).toMatch(/their process ended; the same of 99 more: a-2, a-3, a-4, a-5, a-6, …$/);
  expect(told[0]?.details['others']).toHaveLength(50);
});

test('events that could not be reported are reported as soon as possible', () => {
  const { told, waiting, fail, pass } = makeNode('later');
  fail('a-1');
  pass(hourMs, false);
  expect(told).toEqual([]);
  pass(50);
  waiting[0]?.(refused);
  fail('a-1');
  for (let second = 0; second < 20; second++) pass(1_000);
  expect(told.map(({ count }) => count)).toEqual([1, 2]);
});

test('events that are over are forgotten, and the number of the others is limited', () => {
  const { events, fail, pass } = makeNode();
  for (let n = 0; n < 10_000; n++) fail(`a-${n}`, `reason ${n}`);
  expect(events.size).toBeLessThanOrEqual(257);
  for (let second = 0; second < 400; second++) pass(1_000);
  pass(2 * hourMs);
  pass(2 * hourMs);
  expect(events.size).toBe(0);
});

test('the node that saw an event has it once after the log reported it to all', () => {
  const log = new ReportLog();
  const seen = { index: 0, atMs: 1, kind: 'agentFailed', text: 'a-1 failed', details: {}, number: 7 };
  log.append(seen);
  log.append({ ...seen, number: 8 });
  log.append({ ...seen, index: 12, replaces: [7] });
  expect(log.since(0).map(({ index, number }) => index || number)).toEqual([8, 12]);
  expect(log.counts().get('agentFailed')).toBe(2);
});
