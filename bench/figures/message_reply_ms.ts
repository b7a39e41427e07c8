import { setTimeout as delay } from 'node:timers/promises';
import { Cluster } from '../cluster.ts';
import type { Figure } from '../figure.ts';
import { measureParts, partsLine } from '../floor.ts';
import { sized } from '../size.ts';

const repetitions = sized(5, 1);
const questions = sized(50, 2);
const lookEveryMs = 250;
const looksMax = 240;

const source = `
export default {
  init: () => ({}),
  handle(state, task) {
    if (task === 'question') return { state, result: 'answer' };
    const { to, left, sinceMs = Date.now() } = task.reply ?? task;
    if (left === 0) return { state: { tookMs: Date.now() - sinceMs } };
    return { state: {}, send: [{ to, task: 'question', reply: { to, left: left - 1, sinceMs } }] };
  },
};
`;

/** Time from a question of one agent to its next one, which it asks with the reply of an agent on another node. */
export const messageReply: Figure = {
  name: 'message_reply_ms',
  unit: 'ms',
  async measure(bench) {
    const parts = await measureParts(bench);
    const cluster = await Cluster.open(bench, 3);
    await cluster.deploy(2, 'talker', { agent_type: 'talker', source });
    const { nodes, agents } = await cluster.settled();
    const [node] = nodes;
    const [asking, asked] = agents;
    if (node === undefined || asking === undefined || asked === undefined) throw new Error('there are no two agents');
    const tookMs = async (): Promise<number> => {
      // A task in place of the read would be a step of the agent, which sends its messages, too.
      for (let looks = 0; looks < looksMax; looks++) {
        await delay(lookEveryMs, undefined, { signal: bench.signal });
        const { text } = await cluster.send(node, 'GET', `/agents/${asking.id}/state`, undefined, 5_000);
        const found = JSON.parse(text).state?.tookMs;
        if (found !== undefined) return found;
      }
      throw new Error(`${asking.id} has not got its ${questions} replies`);
    };
    const values: number[] = [];
    // The first run warms the code up.
    for (let i = 0; i <= repetitions; i++) {
      const task = { payload: { to: asked.id, left: questions } };
      await cluster.send(node, 'POST', `/agents/${asking.id}/tasks`, task, 5_000);
      values.push((await tookMs()) / questions);
    }
    await cluster.close();
    // Both agents make a step durable, and the message has a round trip of its own.
    return { values: values.slice(1), floor: 2 * parts.syncMs + 3 * parts.roundTripMs, extra: partsLine(parts) };
  },
};
