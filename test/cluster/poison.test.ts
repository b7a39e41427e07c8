import { readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { AnswerOf } from '../../node/http/json/route-types.ts';
import { limits } from '../../node/kernel/model/settings.ts';
import { Testbed } from './harness/testbed.ts';

/**
 * Counts its tasks. One kind of task ends the whole node, as a fault in native code would, and first writes a line to a
 * file, so that the number of its starts is known exactly.
 */
const sourceFor = (begunFile: string): string => `
import { appendFileSync } from 'node:fs';
export default {
  init: () => ({ total: 0 }),
  handle(state, task, { epoch }) {
    if (task.kill) {
      appendFileSync(${JSON.stringify(begunFile)}, epoch + '\\n');
      process.kill(process.ppid, 'SIGKILL');
    }
    state.total += task.add;
    return { state, result: state.total };
  },
};`;

type Answer = { status: number; body: { result?: number; error?: { code: string; details: Record<string, unknown> } } };

/** Sends a task to whichever node answers, repeatedly under its id. */
async function answerTo(testbed: Testbed, id: string, payload: object): Promise<Answer> {
  let answer: Answer | undefined;
  await testbed.until(`task ${id} is answered`, async () => {
    for (const { admin } of testbed.nodes) {
      try {
        const body = { id, payload, ttl_ms: 3_000 };
        const got = (await testbed.call(admin, '/agents/fragile/tasks', body)) as Answer;
        if (![503, 504].includes(got.status)) {
          answer = got;
          return true;
        }
      } catch {
        // This node was just killed.
      }
    }
    return false;
  });
  return answer as Answer;
}

describe('a task that kills the process of every host', () => {
  test('the task is dead-lettered after a few nodes, and nothing else is lost', { timeout: 240_000 }, async () => {
    // A confined agent cannot end its node, and this test needs one that does.
    vi.stubEnv('CONCLAVE_UNSAFE_UNCONFINED', 'on');
    onTestFinished(() => void vi.unstubAllEnvs());
    await Testbed.with('processes', async (testbed) => {
      await testbed.up(3);
      const begunFile = join(tmpdir(), `conclave-poison-${process.pid}`);
      onTestFinished(() => rm(begunFile, { force: true }));
      const deploy = { agent_type: 'fragile', name: 'fragile', source: sourceFor(begunFile) };
      await testbed.ask('POST', '/agents/deploy', deploy);
      expect((await answerTo(testbed, 'before', { add: 1 })).body.result).toBe(1);

      let isOver = false;
      /** Restarts dead nodes, as a container engine would. */
      const doctor = async (): Promise<void> => {
        // Once more at the end, because the last node may have died just before.
        for (let isLast = false; !isLast; await delay(100)) {
          isLast = isOver;
          for (const { name, state } of await testbed.fleet.list()) {
            if (state !== 'running') await testbed.fleet.start(name);
          }
        }
      };
      const [poison] = await Promise.all([
        answerTo(testbed, 'poison', { kill: true }).finally(() => {
          isOver = true;
        }),
        doctor(),
      ]);
      expect([poison.status, poison.body.error?.code]).toEqual([422, 'taskSetAside']);
      const epochs = (await readFile(begunFile, 'utf8')).trim().split('\n');
      // The first try begins without a record; each further one was made durable before.
      expect(epochs.length).toBeLessThanOrEqual(limits.taskAttemptsMax + 1);
      expect(epochs.length).toBeGreaterThanOrEqual(limits.taskAttemptsMax);
      expect(new Set(epochs).size).toBe(epochs.length);

      expect((await answerTo(testbed, 'after', { add: 1 })).body.result).toBe(2);
      const { admin } = testbed.nodes[0] as { admin: string };
      const listed = async () => (await testbed.call(admin, '/agents/fragile/tasks').catch(() => undefined))?.body;
      await testbed.until('the task is listed', async () => {
        const body = (await listed()) as AnswerOf<'GET /api/v1/cluster/agents/:agent/tasks'> | undefined;
        return body?.set_aside?.some(({ task }) => task === 'poison') === true;
      });
    });
  });
});
