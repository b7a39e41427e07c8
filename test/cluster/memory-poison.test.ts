import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import type { AnswerOf } from '../../node/http/json/route-types.ts';
import { Testbed } from './harness/testbed.ts';

/** Counts its tasks. One kind of task fills memory in a way that no limit of a thread stops. */
const source = `
export default {
  init: () => ({ total: 0 }),
  handle(state, task) {
    if (task.fill) {
      const all = new Map();
      for (let n = 0; ; n++) all.set(n, n);
    }
    state.total += task.add;
    return { state, result: state.total };
  },
};`;

type Answer = { status: number; body: { result?: number; error?: { code: string } } };

/** The task is tried three times, and a slow machine takes half a minute to fill the memory once. */
const answerWithinMs = 180_000;

/** Enough agents that some share a host with it. */
const beside = ['beside-1', 'beside-2', 'beside-3', 'beside-4', 'beside-5'];

/** Sends a task under its id until it is answered. */
async function answerTo(testbed: Testbed, agent: string, id: string, payload: object): Promise<Answer> {
  let answer: Answer | undefined;
  const { admin } = testbed.nodes[0] as { admin: string };
  await testbed.until(
    `task ${id} is answered`,
    async () => {
      const body = { id, payload, ttl_ms: 3_000 };
      // On a busy machine a request may time out. The task is sent again under its id.
      answer = (await testbed.call(admin, `/agents/${agent}/tasks`, body).catch(() => undefined)) as Answer | undefined;
      return answer !== undefined && ![503, 504].includes(answer.status);
    },
    answerWithinMs,
  );
  return answer as Answer;
}

describe('a task that fills the memory of its process', () => {
  test('the task is dead-lettered, no node ends, and other agents continue', { timeout: 240_000 }, async () => {
    await Testbed.with('processes', async (testbed) => {
      await testbed.up(3);
      await testbed.tolerateStalls();
      const { admin } = testbed.nodes[0] as { admin: string };
      for (const name of ['greedy', ...beside])
        await testbed.ask('POST', '/agents/deploy', { agent_type: 'fragile', name, source });
      const processes = async () =>
        (await testbed.fleet.list()).map(({ name, state, handle }) => [name, state, handle]);
      const before = await processes();
      for (const agent of ['greedy', ...beside]) {
        expect((await answerTo(testbed, agent, `before-${agent}`, { add: 1 })).body.result).toBe(1);
      }

      const { body: placed } = await testbed.call(admin, '/agents');
      const { agents } = placed as { agents: { name: string; host_name: string }[] };
      const hostOf = (agent: string) => agents.find(({ name }) => name === agent)?.host_name;
      expect(beside.map(hostOf)).toContain(hostOf('greedy'));

      let isOver = false;
      const goOn = async (agent: string): Promise<number> => {
        let tasks = 0;
        for (; !isOver; tasks++, await delay(100)) {
          const { body } = await answerTo(testbed, agent, `${agent}-${tasks}`, { add: 1 });
          expect(body.result).toBe(tasks + 2);
        }
        return tasks;
      };
      const [poison, ...done] = await Promise.all([
        answerTo(testbed, 'greedy', 'poison', { fill: true }).finally(() => {
          isOver = true;
        }),
        ...beside.map(goOn),
      ]);
      expect([poison.status, poison.body.error?.code]).toEqual([422, 'taskSetAside']);
      expect(Math.min(...done)).toBeGreaterThan(10);

      expect(await processes()).toEqual(before);
      expect((await answerTo(testbed, 'greedy', 'after', { add: 1 })).body.result).toBe(2);
      for (const [at, agent] of beside.entries()) {
        const { body } = await answerTo(testbed, agent, `after-${agent}`, { add: 1 });
        expect(body.result).toBe((done[at] ?? 0) + 2);
        const { body: tasks } = await testbed.call(admin, `/agents/${agent}/tasks`);
        expect((tasks as AnswerOf<'GET /api/v1/cluster/agents/:agent/tasks'>).set_aside).toEqual([]);
      }
      const { body } = await testbed.call(admin, '/agents/greedy/tasks');
      expect((body as AnswerOf<'GET /api/v1/cluster/agents/:agent/tasks'>).set_aside).toMatchObject([
        { task: 'poison' },
      ]);
    });
  });
});
