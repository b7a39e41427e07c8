import { expect, test } from 'vitest';
import { taskLimits } from '../../../../node/agents/model/task.ts';
import { hubLimits, inboxOf, inboxType } from '../../../../node/features/hub/protocol.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import {
  correspondentName,
  type HubMessage,
  HubMessages,
  inboxWith,
  type Reply,
} from '../../../../sim/workloads/hub/messages.ts';

const hub = { thinkMsMax: 300, broadcastChance: 0.5 };
const plan = calmPlan('hub', {
  nodes: 1,
  faultsMs: 1_000,
  clockOffsetMsMax: 0,
  workload: { agents: 1, clients: 0 },
  registrants: { programs: 2, leaseMs: 1_000, reach: 'all', areFickle: false, hub },
});

const inbox = inboxWith(taskLimits.messagesMax);

/** An inbox whose tasks pass through `change`. */
const changed = (change: (task: string) => string): Program => ({
  start(context, state) {
    const running = inbox.start(context, state);
    return { ...running, handle: (payload, ...rest) => running.handle(toBytes(change(fromBytes(payload))), ...rest) };
  },
});

const violationWith = (program: Program) =>
  new Simulation(plan, { programs: { [inboxType]: program } }).verdict().violation;

test('the production inbox passes', () => {
  expect(violationWith(inbox)).toBeUndefined();
});

test('an inbox that takes a repeated post for a new message is a violation', () => {
  const seen = new Set<string>();
  const renamed = changed((task) =>
    task.replace(/"attempt":"","message":\{"id":"[^"]+/, (id) => {
      const isRepeated = seen.has(id);
      seen.add(id);
      return isRepeated ? `${id}.again` : id;
    }),
  );
  expect(violationWith(renamed)?.what).toContain('with two receipts');
});

test('a broadcast that reaches only its first receiver is a violation', () => {
  const narrow = changed((task) => task.replace(/("copies":\[.*?\}\}),.*\]/, '$1]'));
  expect(violationWith(narrow)?.what).toMatch(/post-\d+\/.* has not arrived/);
});

test('a message that can neither be answered nor expires is a violation', () => {
  const deaf = changed((task) => task.replace(/"receipt":\d+/, '"receipt":0'));
  expect(violationWith(deaf)?.what).toContain('correspondent gets a reply');
  // The check at the end must find it, too.
  const simulation = new Simulation(plan, { programs: { [inboxType]: deaf } });
  simulation.expectProgress = () => {};
  expect(simulation.verdict().violation?.what).toContain('stays in');
});

/** Accepted messages from the agent to the container `anna`, with the longest TTL, one after the other. */
function messagesWith(...parts: Partial<HubMessage>[]) {
  const { world } = new Simulation(plan);
  const messages = new HubMessages(world);
  const usual = { from: correspondentName, container: 'anna', priority: 'low', ttlMs: hubLimits.ttlMsMax } as const;
  for (const [i, part] of parts.entries()) {
    const id = `post-${i}`;
    messages.all.set(id, { id, ...usual, asks: true, postedMs: i, acceptedMs: i, replies: [], ...part });
  }
  return { world, messages };
}

const answer: Reply = { ok: true, result: 'yes' };
const expiry: Reply = { ok: false, error: { code: 'deadlineExceeded', message: '' } };

test('a message is listed only for its container, and not after its acknowledgement', () => {
  const { messages } = messagesWith({ acknowledgedMs: 5 });
  const content = { payload: 'post-0' };
  const message = { id: '', from: { token: '' }, priority: 'low', expiresMs: 0, content } as const;
  const state = [{ receipt: 1, message }];
  expect(messages.listed(inboxOf('anna'), state, 4)).toHaveLength(1);
  expect(() => messages.listed(inboxOf('anna'), state, 6)).toThrow('after its acknowledgement');
  expect(() => messages.listed(inboxOf('bert'), state, 4)).toThrow('nobody sent it there');
});

test.each<[string, Partial<HubMessage>[]]>([
  ['a second reply', [{ answer: 'yes', replies: [answer, answer] }]],
  ['an answer that the container did not give', [{ answer: 'no', replies: [answer] }]],
  ['an expiry before its time', [{ replies: [expiry] }]],
  ['a message that overtakes another', [{ receipt: 2 }, { receipt: 1 }]],
])('%s is wrong', (_what, parts) => {
  expect(messagesWith(...parts).messages.wrong()).toBeDefined();
});

test.each<[string, Partial<HubMessage>]>([
  ['has not arrived', { asks: false }],
  ['has no reply', { ttlMs: 0 }],
  ['its sender lacks the answer', { ttlMs: 0, receipt: 1, acknowledgedMs: 1, replies: [expiry] }],
])('a message is waited for, unless a state is lost: %s', (what, part) => {
  const { messages } = messagesWith({ postedMs: -1, ...part });
  expect(messages.missing(() => false)).toContain(what);
  expect(messages.missing(() => true)).toBeUndefined();
});

test('a clock that was set forward for a while explains an early expiry', () => {
  const { world, messages } = messagesWith({ replies: [expiry] });
  for (const byMs of [hubLimits.ttlMsMax, -hubLimits.ttlMsMax]) {
    world.act('fault', 'n1', 'its wall clock steps');
    world.host('n1').clock.step(byMs);
  }
  expect(messages.wrong()).toBeUndefined();
});
