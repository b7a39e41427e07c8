import { describe, expect, test } from 'vitest';
import { checkedTransport } from '../../node/cli/local-cluster/http-request.ts';
import { Connection, requestOf } from '../../sdk/client/connection.ts';
import { OutsideLedger } from './harness/outside-ledger.ts';
import { settled } from './harness/storm.ts';
import { Testbed } from './harness/testbed.ts';

/** Counts its tasks; each reports progress before and after a gate. */
const source = `
export default {
  init: () => ({ count: 0 }),
  async handle(state, { ledger }, { agent, epoch, taskId: task, progress }) {
    for (const step of [1, 2, 3]) progress(step);
    const body = JSON.stringify({ agent, epoch, task });
    await (await fetch(ledger + '/gate', { method: 'POST', body })).arrayBuffer();
    for (const step of [4, 5]) progress(step);
    state.count += 1;
    return { state, result: state.count };
  },
};`;

const agent = 'walker';

interface Stage {
  testbed: Testbed;
  ledger: OutsideLedger;
}

/** A task whose progress is followed through one node, as a list of events. */
class Followed {
  readonly events: string[] = [];
  readonly over: Promise<void>;

  constructor(stage: Stage, at: string, id: string) {
    this.over = this.#read(stage, at, id);
    // A failure reaches everyone who waits.
    this.over.catch(() => {});
  }

  async #read({ testbed, ledger }: Stage, at: string, id: string): Promise<void> {
    const payload = { ledger: `http://127.0.0.1:${ledger.port}` };
    const connection = new Connection(nodeOf(testbed, at), 130_000, AbortSignal.timeout(130_000));
    const request = requestOf({ method: 'POST', body: { id, payload, ttl_ms: 120_000 } }, testbed.token);
    request.headers['accept'] = 'text/event-stream';
    await connection.open(checkedTransport(), `/api/v1/cluster/agents/${agent}/tasks`, request);
    for await (const { event, data } of connection.events()) {
      if (data === '') continue;
      const { result, count } = JSON.parse(data) as { result?: number; count?: number };
      this.events.push(`${event} ${result ?? count ?? data}`);
    }
  }
}

const steps = (...numbers: number[]): string[] => numbers.map((step) => `progress ${step}`);

async function waitingIn({ testbed, ledger }: Stage, after: number): Promise<number> {
  let epoch = 0;
  await testbed.until(`${agent} is in the middle of a task in an epoch after ${after}`, async () => {
    epoch = ledger.waiting(agent).find((one) => one > after) ?? 0;
    return epoch > 0;
  });
  return epoch;
}

const nodeOf = (testbed: Testbed, name: string): string =>
  testbed.nodes.find((node) => node.name === name)?.admin ?? '';

/** Moves the agent while one task runs and others wait. */
async function moveInTheMidst(stage: Stage, host: string, target: string, third: string): Promise<void> {
  const { testbed, ledger } = stage;
  const running = new Followed(stage, third, 'running');
  const before = await waitingIn(stage, 0);
  // Of the waiting tasks, one arrived through the target of the move, one through another node.
  const waiting = [new Followed(stage, target, 'waits-1')];
  await testbed.until('the first waits', async () => {
    const { body } = await testbed.call(nodeOf(testbed, host), `/agents/${agent}/tasks`);
    return JSON.stringify(body).includes('waits-1');
  });
  waiting.push(new Followed(stage, third, 'waits-2'));
  await testbed.ask('POST', `/agents/${agent}/migrate`, { target, wait: false });
  await testbed.until('the move waits for the task', async () => {
    const { agents } = await testbed.status();
    return agents[0]?.migration?.waits_for_task === 'running';
  });
  await testbed.until('what it said is here', async () => running.events.length === 3);
  ledger.open(agent, before);
  await running.over;
  expect(running.events).toEqual([...steps(1, 2, 3, 4, 5), 'result 1']);

  // The tasks reach the new host through two nodes, so either may be first.
  for (const _ of waiting) ledger.open(agent, await waitingIn(stage, before));
  await Promise.all(waiting.map(({ over }) => over));
  const results = waiting.map(({ events }) => events.pop());
  expect(results.toSorted()).toEqual(['result 2', 'result 3']);
  for (const { events } of waiting) expect(events).toEqual(steps(1, 2, 3, 4, 5));
}

describe('a task that is followed through another node than its host', () => {
  test('progress continues while the agent moves, and the answer comes once', { timeout: 300_000 }, async () => {
    const ledger = await OutsideLedger.open();
    try {
      await Testbed.with('processes', async (testbed) => {
        const stage = { testbed, ledger };
        await testbed.up(3);
        await testbed.tolerateStalls();
        await testbed.ask('POST', '/agents/deploy', { agent_type: agent, name: agent, source });
        const host = (await settled(testbed, 1)).agents[0]?.host_name ?? '';
        const [target = '', third = ''] = testbed.nodes.map(({ name }) => name).filter((name) => name !== host);
        await moveInTheMidst(stage, host, target, third);
        const moved = (await settled(testbed, 1)).agents[0];
        expect(moved?.host_name).toBe(target);

        // The host dies: another host begins the task again and repeats its progress.
        const task = new Followed(stage, third, 'outlives');
        const epoch = await waitingIn(stage, 0);
        await testbed.until('its progress is here', async () => task.events.length === 3);
        await testbed.fleet.kill(target);
        ledger.open(agent, await waitingIn(stage, epoch));
        await task.over;
        expect(task.events).toEqual([...steps(1, 2, 3, 1, 2, 3, 4, 5), 'result 4']);
      });
    } finally {
      await ledger.close();
    }
  });
});
