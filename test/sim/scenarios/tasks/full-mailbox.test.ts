import { expect, test } from 'vitest';
import { taskLimits } from '../../../../node/agents/model/task.ts';
import type { AgentOutputs } from '../../../../node/agents/tasks/agent-outputs.ts';
import type { Operation, Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster } from '../../cluster.ts';

/** Sends the requested number of tasks, sets the timers, and counts its tasks. */
const relay: Program = {
  start: (_context, from) => {
    let did = from === undefined ? {} : (JSON.parse(fromBytes(from)) as Record<string, number>);
    const running = {
      state: toBytes(JSON.stringify(did)),
      handle(payload: Uint8Array) {
        const { name, messages = 0, timers = [] } = JSON.parse(fromBytes(payload)) as RelayTask;
        did = { ...did, [name]: (did[name] ?? 0) + 1 };
        running.state = toBytes(JSON.stringify(did));
        const send = Array.from({ length: messages }, () => ({ to: 'mute', task: 1 }));
        const outputs = toBytes(JSON.stringify({ send, timers } satisfies AgentOutputs));
        return { ok: true, value: toBytes(JSON.stringify(did)), state: running.state, outputs };
      },
    };
    return running;
  },
};

interface RelayTask {
  name: string;
  messages?: number;
  timers?: AgentOutputs['timers'];
}

/** Accepts no task, so that those for it stay pending. */
const mute: Program = {
  start: () => {
    throw new Error('it never starts');
  },
};

function deploy(type: string): Operation {
  const base = { type: 'deploy', request: `deploy-${type}`, agentType: type, source: 'simulated', name: type } as const;
  return { ...base, count: 1, strategy: 'least_loaded', capabilities: [], holders: 3 };
}

test('an agent with a full mailbox refuses clients for now, and its timers continue', () => {
  const cluster = new Cluster('full mailbox', {}, { agents: 1 }, { relay, mute }).begin();
  const { world } = cluster;
  const [entryNode = ''] = world.nodes;
  for (const type of ['relay', 'mute']) expect(cluster.ask(entryNode, deploy(type))).toMatchObject({ ok: true });
  const give = (task: string, content: Omit<RelayTask, 'name'> = {}): unknown => {
    const payload = toBytes(JSON.stringify({ name: task, ...content }));
    const outcome = cluster.ask(entryNode, { type: 'task', agent: 'relay', task, payload, ttlMs: 10_000 });
    return outcome.ok ? JSON.parse(fromBytes((outcome.result as Results['task']).value)) : outcome.error;
  };
  const timers = [{ name: 'later', afterMs: 1_000, task: { name: 'later', messages: 1 } }];
  expect(give('too-many', { messages: taskLimits.messagesMax + 1 })).toMatchObject({ code: 'taskFailed' });
  expect(give('fills', { messages: taskLimits.messagesMax, timers })).toEqual({ fills: 1 });
  const refused = {
    code: 'backlogFull',
    details: { what: 'messages to other agents', max: taskLimits.messagesMax },
  };
  expect(give('order', { messages: 1 })).toMatchObject(refused);
  world.runFor(3_000);
  // Tasks that send nothing are done as usual.
  expect(give('asks')).toEqual({ fills: 1, later: 1, asks: 1 });
  expect(cluster.ask(entryNode, { type: 'delete', agent: 'mute' })).toMatchObject({ ok: true });
  world.runFor(3_000);
  expect(give('order', { messages: 1 })).toEqual({ fills: 1, later: 1, asks: 1, order: 1 });
});
