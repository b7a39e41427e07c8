import { expect, test } from 'vitest';
import type { Context } from '../../../node/core/interface/context.ts';
import type { SiteCall } from '../../../node/core/model/sites/account.ts';
import { siteLimits } from '../../../node/core/model/sites/limits.ts';
import { fromBytes } from '../../../node/core/primitives/text.ts';
import { LinkCalls } from '../../../node/core/sites/link-calls.ts';

const slots = siteLimits.agentCallsShare * siteLimits.callsMax;
const large = new Uint8Array(siteLimits.windowBytesMin);

/** A link on which so many tasks are under way, numbered from 1. A call has the name of its request as its task. */
function linkWith(open: number) {
  const clock = { nowMs: 0 };
  const sent: string[] = [];
  const invited: string[] = [];
  const calls = new LinkCalls(clock as Context, (bytes) =>
    sent.push(JSON.parse(fromBytes(bytes)).call.task ?? 'probe'),
  );
  const add = (request: string, fields: Partial<SiteCall> = {}): void => {
    const call = { kind: 'task', agent: 'a', task: request, ...fields };
    calls.add(
      request,
      { type: 'siteCall', site: 'eu-1', call, ttlMs: 60_000 },
      ({ ok }) => ok || invited.push(request),
    );
  };
  for (let at = 0; at < open; at++) add(`open-${at}`);
  sent.length = 0;
  const answer = (id: number): void => {
    calls.onAnswer(id, { ok: true, value: {} });
    calls.tick();
  };
  return { clock, calls, sent, invited, add, answer };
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

test('a call whose request has ended is never sent, and holds up the next for one tick', () => {
  const { clock, calls, sent, invited, add, answer } = linkWith(slots);
  for (const request of ['ended', 'next']) add(request);
  answer(1);
  calls.tick();
  expect(invited).toEqual(['ended', 'next']);
  add('next');
  clock.nowMs += siteLimits.queueMs;
  answer(2);
  add('newcomer');
  expect(sent).toEqual(['next', 'newcomer']);
});

test('cancelled tasks take none of the room of cancellations', () => {
  const { sent, add } = linkWith(slots);
  add('waiting');
  add('cancellation', { kind: 'taskCancel' });
  add('of the waiting task', { kind: 'taskCancel', task: 'waiting' });
  expect(sent).toEqual(['cancellation', 'waiting']);
});

test('a piece of a move goes before the large tasks that wait for the window', () => {
  const { clock, calls, invited, add, answer } = linkWith(0);
  for (const request of ['on the line', 'waiting']) add(request, { payload: large });
  add('piece', { kind: 'storePiece', move: 1, bytes: large });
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
