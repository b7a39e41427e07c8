import { expect, test } from 'vitest';
import { BranchFetches } from '../../../node/agents/branches/branch-fetches.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { Checkpoint, Message } from '../../../node/kernel/wire/message.ts';

const base = { agent: 'a', branch: 'b1', base: true };
const newest = { ...base, base: false };

test('a copy goes to the part that requested it last, and to no other', () => {
  const sent: unknown[] = [];
  const taken: string[] = [];
  const fetches = new BranchFetches({
    nowMs: 0,
    settings: defaultSettings,
    out: { sendUrgent: (to, { body }) => sent.push([to, body]) },
  });
  fetches.onCopy('n1', base);
  fetches.request('n1', base, (from) => taken.push(`base from ${from}`));
  fetches.request('n1', newest, (from) => taken.push(`newest from ${from}`));
  fetches.request('n2', newest, (from) => taken.push(`newest of the second request from ${from}`));
  fetches.onCopy('n1', base);
  fetches.onCopy('n2', newest);
  fetches.onCopy('n2', { ...base, agent: 'other' });
  fetches.clear();
  fetches.onCopy('n1', base);
  expect(taken).toEqual(['base from n1', 'newest of the second request from n2']);
  expect(sent).toEqual([
    ['n1', base],
    ['n1', newest],
    ['n2', newest],
  ]);
});

/** Requests to n1 for the branches of many agents, which are named by their numbers. */
function stage() {
  const asked: string[] = [];
  const sendUrgent = (_to: string, { body }: Message): void => void asked.push((body as typeof base).agent);
  const context = { nowMs: 0, settings: defaultSettings, out: { sendUrgent } };
  const fetches = new BranchFetches(context);
  const request = (agent: number): void => fetches.request('n1', { ...newest, agent: `${agent}` }, () => {});
  const answer = (agent: number, bytes: number): void => {
    const checkpoint = { state: new Uint8Array(bytes) } as Checkpoint;
    fetches.onCopy('n1', { ...newest, agent: `${agent}`, checkpoint });
  };
  const pass = (ms: number): void => {
    context.nowMs += ms;
    fetches.tick();
  };
  for (let agent = 0; agent < 100; agent++) request(agent);
  return { asked, fetches, request, answer, pass };
}

test.each([
  { bytes: 100, open: 16 },
  { bytes: 500_000, open: 1 },
])('a node whose copies have $bytes bytes gets $open requests at a time', ({ bytes, open }) => {
  const { asked, answer } = stage();
  for (let agent = 0; agent < 30; agent++) answer(agent, bytes);
  expect(asked).toHaveLength(30 + open);
});

test('the requests to a silent node are given up, and the next ones get twice the time', () => {
  const { fetches, request, pass } = stage();
  const firstMs = 2 * defaultSettings.holderRetryMs;
  pass(firstMs);
  expect(fetches.awaitedFrom('99', 'b1')).toBeUndefined();
  request(99);
  pass(firstMs);
  expect(fetches.awaitedFrom('99', 'b1')).toBe('n1');
  pass(firstMs);
  expect(fetches.awaitedFrom('99', 'b1')).toBeUndefined();
});

test('a request is not sent while the same one is open, nor after it was forgotten', () => {
  const { asked, fetches, request, answer } = stage();
  fetches.clear();
  request(1);
  answer(0, 100);
  expect(asked).toEqual(['0', '1']);
});

test('a request is given up when its node connects again, but not one that has only waited for the connection', () => {
  const { fetches, request, pass } = stage();
  const firstMs = 2 * defaultSettings.holderRetryMs;
  fetches.onConnected('n1');
  pass(firstMs - 1);
  expect(fetches.awaitedFrom('99', 'b1')).toBe('n1');
  pass(1);
  request(99);
  pass(firstMs);
  fetches.onConnected('n1');
  pass(0);
  expect(fetches.awaitedFrom('99', 'b1')).toBeUndefined();
});
