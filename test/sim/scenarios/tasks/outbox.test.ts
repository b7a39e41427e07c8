import { expect, test } from 'vitest';
import type { AgentOutputs } from '../../../../node/agents/tasks/agent-outputs.ts';
import { readMailPage } from '../../../../node/agents/tasks/mail-view.ts';
import type { Operation, Results } from '../../../../node/kernel/interface/operation.ts';
import { limits, type Settings } from '../../../../node/kernel/model/settings.ts';
import { fromBytes, noBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

type Order = Partial<AgentOutputs> & { note?: string };
const minuteMs = 60_000;
const ttlMs = 10_000;

/** Returns the messages and timers of a task, and lists its note in the state. */
const clerk = (ran: string[]): Program => ({
  start(_context, stored) {
    const notes = stored === undefined ? [] : (JSON.parse(fromBytes(stored)) as string[]);
    return {
      state: toBytes(JSON.stringify(notes)),
      endures: true,
      handle(payload) {
        const { note, ...outputs } = JSON.parse(fromBytes(payload)) as Order;
        for (const list of note === undefined ? [] : [notes, ran]) list.push(note ?? '');
        const state = toBytes(JSON.stringify(notes));
        return { ok: true, value: toBytes('null'), state, outputs: toBytes(JSON.stringify(outputs)) };
      },
    };
  },
});

/** The agent `sender`, and `receiver`, which is away until `bringBack`: it may run only on a node that is down. */
function begin(seed: string, settings: Partial<Settings> = {}) {
  const ran: string[] = [];
  const cluster = new Cluster(seed, { nodes: 3, settings }, { agents: 1, clients: 0 }, { clerk: clerk(ran) }).begin();
  const { world, leader } = cluster;
  const [away = ''] = world.nodes.filter((node) => node !== leader);
  const must = <O extends Operation>(operation: O): Results[O['type']] => {
    const outcome = cluster.ask(leader, operation);
    if (!outcome.ok) throw world.failure(outcome.error.message);
    return outcome.result as Results[O['type']];
  };
  const deploy = (name: string, node: string): void => {
    const constraints = { affinities: [{ kind: 'node' as const, to: node, weight: 100, required: true }] };
    must(deployment(name, { agentType: 'clerk', source: 'simulated', constraints }));
    must({ type: 'state', agent: name, ttlMs });
  };
  const order = (task: string, content: Order, agent = 'sender'): Operation => {
    return { type: 'task', agent, task, payload: toBytes(JSON.stringify(content)), ttlMs };
  };
  deploy('sender', leader);
  deploy('receiver', away);
  world.crash(away);
  const notesOf = (agent: string): string[] => JSON.parse(fromBytes(must({ type: 'state', agent, ttlMs }).state));
  return {
    cluster,
    world,
    ran,
    must,
    order,
    notesOf,
    mailbox: () => readMailPage(must({ type: 'mailbox', agent: 'sender', ttlMs }).page),
    bringBack: () => world.restart(away),
    untilRan: (note: string) => world.runUntil(() => ran.includes(note), minuteMs, `the task "${note}"`),
    replaceReceiver(): void {
      must({ type: 'delete', agent: 'receiver', force: true });
      deploy('receiver', leader);
    },
  };
}

const message = (note: string, options: object = {}) => ({ to: 'receiver', task: { note }, ...options });

test('a message of an acknowledged step arrives after its receiver was away for more than ten minutes', () => {
  const { world, must, order, notesOf, mailbox, bringBack, untilRan } = begin('away');
  must(order('pay', { send: [message('first'), message('second')] }));
  world.runFor(11 * minuteMs);
  expect(mailbox().messages).toMatchObject([{ task: { note: 'first' } }, { task: { note: 'second' } }]);
  bringBack();
  untilRan('second');
  expect(notesOf('receiver')).toEqual(['first', 'second']);
});

test('an expired message is a dead letter of its sender, which an operator retries or cancels', () => {
  const { world, must, order, notesOf, mailbox, bringBack, untilRan } = begin('expiry');
  must(order('pay', { send: ['kept', 'given up'].map((note) => message(note, { ttlMs: 2_000 })) }));
  world.runFor(3_000);
  const { setAside, setAsideCount } = must({ type: 'tasks', agent: 'sender', ttlMs });
  expect([setAside, setAsideCount]).toMatchObject([[{ to: 'receiver' }, { to: 'receiver' }], 2]);
  expect(mailbox().deadLetters).toMatchObject([{ task: { note: 'kept' } }, { task: { note: 'given up' } }]);
  expect(must({ type: 'unfinishedWork', agent: 'sender', ttlMs })).toMatchObject({ messages: 2 });
  bringBack();
  // This message must not make the receiver take the earlier ones for settled.
  must(order('later', { send: [message('later')] }));
  untilRan('later');
  const [kept = '', givenUp = ''] = setAside.map(({ task }) => task);
  const cancel = { type: 'taskCancel', agent: 'sender', task: givenUp, ttlMs } as const;
  expect([must(cancel).was, must(cancel).was]).toEqual(['setAside', 'cancelled']);
  const retry = { type: 'task', agent: 'sender', task: kept, payload: noBytes, retry: 'wish', ttlMs } as const;
  must(retry);
  untilRan('kept');
  must(retry);
  world.runFor(1_000);
  expect(notesOf('receiver')).toEqual(['later', 'kept']);
  expect(mailbox().counts).toMatchObject({ messages: 0, deadLetters: 0 });
});

test('a full outbox refuses clients before the code runs, and timers and messages go on', () => {
  const scene = begin('full', { quotas: { ...limits, outboxMax: 3 } });
  const { cluster, ran, must, order, notesOf, bringBack, untilRan } = scene;
  const send = [message('4'), { to: 'sender', task: { note: 'to itself' } }];
  const fills = order('fills', {
    send: ['1', '2', '3'].map((note) => message(note)),
    timers: [{ name: 'later', afterMs: 500, task: { send } }],
  });
  must(fills);
  const next = order('next', { note: 'next' });
  const details = { what: 'undelivered messages of agent sender', max: 3 };
  expect(cluster.ask(cluster.leader, next)).toMatchObject({ error: { code: 'backlogFull', details } });
  // A task that was done keeps its answer.
  must(fills);
  untilRan('to itself');
  expect(ran).toEqual(['to itself']);
  bringBack();
  untilRan('4');
  while (scene.mailbox().counts.messages > 0) scene.world.runFor(100);
  must(next);
  expect([notesOf('receiver'), notesOf('sender')]).toEqual([
    ['1', '2', '3', '4'],
    ['to itself', 'next'],
  ]);
});

test('messages and waiting tasks for a deleted agent do not reach the next one of its name', () => {
  const { cluster, world, must, order, notesOf, replaceReceiver, untilRan } = begin('namesake');
  must(order('old', { send: ['old 1', 'old 2', 'old 3'].map((note) => message(note)) }));
  const tasks = ['task 1', 'task 2'].map((note, at) =>
    world.request(cluster.leader, { ...order(`t${at}`, { note }, 'receiver'), key: 'k', ttlMs: minuteMs } as Operation),
  );
  world.runFor(1_000);
  replaceReceiver();
  must(order('new', { send: [message('new')] }));
  untilRan('new');
  world.runUntil(() => tasks.every(({ state }) => state !== 'waiting'), minuteMs, 'the answers');
  expect(tasks.map(({ outcome }) => outcome?.ok)).toEqual([false, false]);
  expect(notesOf('receiver')).toEqual(['new']);
});
