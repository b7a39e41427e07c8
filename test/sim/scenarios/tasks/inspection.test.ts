import { expect, test } from 'vitest';
import type { AgentOutputs } from '../../../../node/agents/tasks/agent-outputs.ts';
import { readMailPage } from '../../../../node/agents/tasks/mail-view.ts';
import type { Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

type Order = Partial<AgentOutputs> & { text?: string; times?: number };

/** Its state is the text of the last task that had one, repeated `times` times. */
const slate: Program = {
  start: (_context, from) => {
    const running = {
      state: from ?? toBytes('new'),
      handle(payload: Uint8Array) {
        const { text, times = 1, ...outputs } = JSON.parse(fromBytes(payload)) as Order;
        if (text !== undefined) running.state = toBytes(text.repeat(times));
        return { ok: true, value: toBytes('null'), state: running.state, outputs: toBytes(JSON.stringify(outputs)) };
      },
    };
    return running;
  },
};

/** Never starts, so that messages for it stay pending. */
const mute: Program = {
  start: () => {
    throw new Error('it never starts');
  },
};

/** A cluster with the agent `slate`, which the test asks through a node that is not its host. */
function begin(seed: string) {
  const cluster = new Cluster(seed, {}, { agents: 1 }, { slate, mute }).begin();
  const { world } = cluster;
  const deploy = (type: string) =>
    cluster.ask(cluster.leader, deployment(type, { agentType: type, source: 'simulated' }));
  deploy('slate');
  const other = () => world.running.find((node) => node !== cluster.hostOf('slate')) as string;
  const taskOf = (task: string, order: Order) =>
    ({ type: 'task', agent: 'slate', task, payload: toBytes(JSON.stringify(order)), ttlMs: 20_000 }) as const;
  const give = (task: string, order: Order) => expect(cluster.ask(other(), taskOf(task, order)).ok).toBe(true);
  function read<T extends 'history' | 'mailbox'>(type: T, node = other()): Results[T] {
    const outcome = cluster.ask(node, { type, agent: 'slate', ttlMs: 20_000 }) as Outcome<T>;
    if (!outcome.ok) throw new Error(outcome.error.message);
    return outcome.result;
  }
  return { cluster, world, deploy, other, taskOf, give, read };
}

const textsOf = ({ steps }: Results['history']) => steps.map(({ state }) => state && fromBytes(state));

test('the history has the latest steps that changed the state, within its limits', () => {
  const { give, read } = begin('history');
  give('first', { text: 'one' });
  give('unchanged', {});
  expect(read('history')).toMatchObject({
    begins: 'creation',
    steps: [
      { sequence: 1, task: 'first', state: toBytes('one') },
      { sequence: 0, task: '', state: toBytes('new') },
    ],
  });
  for (let i = 0; i < limits.historyStepsMax; i++) give(`t${i}`, { text: `${i}` });
  expect(read('history').begins).toBe('limit');
  expect(textsOf(read('history'))).toEqual(Array.from({ length: limits.historyStepsMax }, (_, i) => `${i}`).reverse());

  const large = 'x'.repeat(200_000);
  for (let i = 0; i < 8; i++) give(`large${i}`, { text: `${large}${i}` });
  const [, ...earlier] = read('history').steps;
  expect(earlier).toHaveLength(Math.floor(limits.historyBytesMax / large.length));

  const bytes = limits.historyStateBytesMax + 1;
  give('too-large', { text: 'x', times: bytes });
  give('small', { text: 'small' });
  const history = read('history');
  expect([textsOf(history).slice(0, 2), history.steps[1]?.bytes]).toEqual([['small', undefined], bytes]);
});

test('a host without its replicas shows no unacknowledged step, and the next host says where its history begins', () => {
  const { cluster, world, other, taskOf, give, read } = begin('history cut off');
  give('kept', { text: 'kept' });
  const host = cluster.hostOf('slate');
  const entryNode = other();
  world.partition([[host], world.nodes.filter((node) => node !== host)]);
  const lost = { text: 'lost', timers: [{ name: 'lost', afterMs: 60_000, task: 1 }] };
  world.request(host, { ...taskOf('lost', lost), ttlMs: 1_000 });
  world.runFor(100);
  const asked = (['history', 'mailbox'] as const).map((type) =>
    world.request(host, { type, agent: 'slate', ttlMs: 1_000 }),
  );
  world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 5_000, 'both answers');
  for (const { outcome } of asked) expect(outcome).toMatchObject({ ok: false, error: { code: 'agentNotReady' } });

  const history = read('history', entryNode);
  expect([history.begins, textsOf(history)]).toEqual(['arrival', ['kept']]);
  world.heal();
  expect(textsOf(read('history', host))).toEqual(['kept']);
});

test('messages and timers are listed with their progress, also after the host has crashed', () => {
  const { cluster, world, deploy, other, give, read } = begin('mailbox');
  deploy('mute');
  const send = [1, 2].map((task) => ({ to: 'mute', task }));
  give('send', { send, timers: [{ name: 'later', afterMs: 600_000, task: 3 }] });
  const entryNode = other();
  const expectAll = () => {
    const { messages, timers } = readMailPage(read('mailbox', entryNode).page);
    expect({ messages, timers }).toMatchObject({ messages: send, timers: [{ name: 'later', task: 3 }] });
    expect(messages.map(({ status }) => status)).toEqual(['sent', 'waiting']);
  };
  expectAll();
  world.crash(cluster.hostOf('slate'));
  expectAll();
});
