import { expect, onTestFinished, test } from 'vitest';
import { siteLimits } from '../../../node/features/sites/limits.ts';
import { LinkCalls } from '../../../node/features/sites/link/link-calls.ts';
import type { SiteCall } from '../../../node/features/sites/model.ts';
import type { LinkNotice } from '../../../node/features/sites/site-route.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { fromBytes } from '../../../node/lib/text.ts';

const slots = siteLimits.agentCallsShare * siteLimits.callsMax;
const large = new Uint8Array(siteLimits.windowBytesMin);

/** A link on which so many tasks are under way, numbered from 1. A call has the name of its request as its task. */
function linkWith(open: number) {
  const clock = { nowMs: 0 };
  const sent: string[] = [];
  const invited: string[] = [];
  const calls = new LinkCalls(clock as Context, new Map(), (bytes) => {
    const { task = 'probe', sentBeforeMs } = JSON.parse(fromBytes(bytes)).call;
    sent.push(sentBeforeMs === undefined ? task : `${task}, first sent ${sentBeforeMs} ms ago`);
  });
  const queued: string[] = [];
  const add = (request: string, fields: Partial<SiteCall> = {}, more: { attempt?: number } = {}): void => {
    const call = { kind: 'task', agent: 'a', task: request, ...fields };
    calls.add(request, { type: 'siteCall', site: 'eu-1', call, ttlMs: 60_000, ...more }, (outcome) => {
      if (!outcome.ok) ((outcome as { notice?: LinkNotice }).notice?.is === 'queued' ? queued : invited).push(request);
    });
  };
  for (let at = 0; at < open; at++) add(`open-${at}`);
  sent.length = 0;
  const answer = (id: number): void => calls.onAnswer(id, { ok: true, value: {} });
  const pass = (ms: number): void => {
    clock.nowMs += ms;
    calls.tick();
  };
  return { clock, calls, sent, invited, queued, add, answer, pass };
}

test('a waiting call is sent only when its entry node sends it again, in its turn', () => {
  const { calls, sent, invited, add, answer } = linkWith(slots);
  for (const request of ['first', 'second', 'first']) add(request);
  calls.tick();
  expect(invited).toEqual([]);
  answer(1);
  for (const request of ['newcomer', 'second']) add(request);
  expect({ sent, invited }).toEqual({ sent: [], invited: ['first'] });
  add('first');
  expect(sent).toEqual(['first']);
});

test('a call whose request has ended is never sent, and holds up the next only briefly', () => {
  const { sent, invited, add, answer, pass } = linkWith(slots);
  for (const request of ['ended', 'next']) add(request);
  answer(1);
  pass(siteLimits.reservationMs);
  expect(invited).toEqual(['ended', 'next']);
  add('next');
  answer(2);
  add('newcomer');
  expect(sent).toEqual(['next', 'newcomer']);
});

test('capacity is reserved for longer once an entry node has come too late', () => {
  const { sent, add, answer, pass } = linkWith(slots);
  add('far');
  for (const id of [1, 2]) {
    answer(id);
    pass(siteLimits.reservationMs);
    for (const request of [`near-${id}`, 'far']) add(request);
  }
  expect(sent).toEqual(['near-1', 'far']);
});

test('an attempt that was reported as queued never leaves, and an older entry node gets no report', () => {
  const { sent, queued, add, answer } = linkWith(slots);
  add('task', {}, { attempt: 1 });
  add('of an older node');
  answer(1);
  add('task', {}, { attempt: 1 });
  expect({ sent, queued }).toEqual({ sent: [], queued: ['task'] });
  add('task', {}, { attempt: 2 });
  expect(sent).toEqual(['task']);
});

test('a call that finds the queue full is reported as not sent, and is not invited', () => {
  const { calls, queued, add } = linkWith(0);
  add('on the line', { payload: large });
  for (let at = 0; at < siteLimits.waitingCallBytesMax / large.byteLength; at++) add(`${at}`, { payload: large });
  add('dropped', { payload: large }, { attempt: 1 });
  expect(queued).toEqual(['dropped']);
  expect(calls.tasksOf('a').map(({ task }) => task)).not.toContain('dropped');
});

test('a large call that waits for bytes is overtaken by small calls only', () => {
  const { callBytesMax, agentCallsShare } = siteLimits;
  onTestFinished(() => void Object.assign(siteLimits, { callBytesMax }));
  Object.assign(siteLimits, { callBytesMax: 30_000 / agentCallsShare });
  const { sent, invited, add, answer } = linkWith(0);
  const taking = (bytes: number) => ({ payload: new Uint8Array((bytes * 3) / 4) });
  for (const request of ['first', 'second']) add(request, taking(12_000));
  add('large', taking(24_000));
  add('later', taking(8_000));
  answer(1);
  add('newcomer', taking(8_000));
  add('small');
  expect({ sent, invited }).toEqual({ sent: ['first', 'probe', 'second', 'small'], invited: [] });
  answer(3);
  expect(invited).toEqual(['large']);
});

test('the window of a long connection keeps growing with every round trip', () => {
  const { clock, calls, sent, invited, add, answer } = linkWith(0);
  const fields = { payload: large.subarray(0, 60_000) };
  for (let at = 0; at < 60; at++) add(`task-${at}`, fields);
  for (let round = 0, id = 1; round < 3; round++) {
    clock.nowMs += 400;
    for (const { last } = calls; id <= last; id++) answer(id);
    for (const request of invited.splice(0)) add(request, fields);
  }
  expect(sent).toContain('task-59');
});

test('cancelled tasks take none of the capacity of cancellations', () => {
  const { sent, add } = linkWith(slots);
  add('waiting');
  add('cancellation', { kind: 'taskCancel' });
  add('of the waiting task', { kind: 'taskCancel', task: 'waiting' });
  expect(sent).toEqual(['cancellation', 'waiting']);
});

test('a piece of a move goes before the large tasks that wait for the window', () => {
  const { clock, calls, invited, add, answer } = linkWith(0);
  for (const request of ['on the line', 'waiting']) add(request, { payload: large });
  add('piece', { kind: 'storePiece', move: 1, piece: large });
  clock.nowMs += 10 * siteLimits.queueMs;
  answer(calls.last);
  expect(invited).toEqual(['piece']);
});

test('waiting calls are handed back when the link ends', () => {
  const { calls, invited, add } = linkWith(slots);
  add('waiting');
  calls.onClosed();
  expect(invited).toContain('waiting');
});

test('a task that has waited has the age of its earlier sending for another entry node', () => {
  const { sent, add, answer, pass } = linkWith(0);
  add('n1/x', { task: 'x', payload: large }, { attempt: 1 });
  add('n2/x', { task: 'x', payload: large }, { attempt: 1 });
  pass(5_000);
  for (const id of [1, 2]) answer(id);
  add('n2/x', { task: 'x', payload: large }, { attempt: 2 });
  expect(sent.filter((task) => task !== 'probe')).toEqual(['x', 'x, first sent 5000 ms ago']);
});

test('the calls of a disconnected entry node hold up no others', () => {
  const { calls, invited, add, answer } = linkWith(slots);
  for (const request of ['n1/a', 'n10/b']) add(request);
  calls.onDisconnected('n1');
  answer(1);
  expect(invited).toEqual(['n10/b']);
});
