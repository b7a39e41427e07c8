import { setTimeout as delay } from 'node:timers/promises';
import { Cluster } from '../cluster.ts';
import type { Figure } from '../figure.ts';
import { measureParts, partsLine } from '../floor.ts';
import { sized } from '../size.ts';

const repetitions = sized(20, 1);
const stateBytes = 1024 * 1024;
const pauseMs = 130;

const source = `
import { randomBytes } from 'node:crypto';
export default {
  init: () => randomBytes(${stateBytes}),
  handle: () => ({ state: randomBytes(${stateBytes}) }),
  checkpoint: (state) => state,
  restore: (bytes) => bytes.slice(),
};
`;

/** Time of a task that replaces a large state, which the replicas then fetch in parts. */
export const largeStep: Figure = {
  name: 'large_step_ms',
  unit: 'ms',
  async measure(bench) {
    const parts = await measureParts(bench);
    const cluster = await Cluster.open(bench, 3);
    await cluster.deploy(1, 'large', { agent_type: 'large', source });
    const [node] = (await cluster.settled()).nodes;
    if (node === undefined) throw new Error('there is no node');
    const values: number[] = [];
    // The first task warms the code up.
    for (let i = 0; i <= repetitions; i++) {
      await delay(pauseMs, undefined, { signal: bench.signal });
      const startMs = performance.now();
      const { status, text } = await cluster.send(node, 'POST', '/agents/large/tasks', { payload: null }, 10_000);
      if (status !== 200) throw new Error(`a task was refused: ${text}`);
      values.push(performance.now() - startMs);
    }
    await cluster.close();
    // The offer and the request for parts each have a round trip, and the parts and their list each a write.
    return { values: values.slice(1), floor: 2 * parts.syncMs + 3 * parts.roundTripMs, extra: partsLine(parts) };
  },
};
