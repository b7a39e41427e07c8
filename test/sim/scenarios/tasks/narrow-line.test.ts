import { expect, test } from 'vitest';
import { backlogBytesMin } from '../../../../node/core/interface/effect.ts';
import type { Operation } from '../../../../node/core/interface/operation.ts';
import { toBytes } from '../../../../node/core/primitives/text.ts';
import { awaitSettled } from '../../../../sim/checkers/eventually-settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { deployment, settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

const stepBytes = 100_000;
const agents = Array.from({ length: 60 }, (_, at) => `grower-${at + 1}`);
const programs = { grower: jsonProgram('', () => ({ state: 'x'.repeat(stepBytes), value: 0 })) };

test('a burst of large steps crosses lines of 10 Mbit/s once, and no node is suspected meanwhile', () => {
  const world = new World({ seed: 'narrow line', nodes: 3, programs });
  for (const node of world.nodes) world.network.throttle(node, { bytesPerMs: 1_250, backlogBytesMin });
  awaitSettled(world, [], settleWithinMs);
  const what = { agentType: 'grower', source: 'simulated', strategy: 'round_robin', count: agents.length };
  world.request('n1', deployment('grower', what) as Operation);
  awaitSettled(world, agents, settleWithinMs);
  const reported = new Set<string>();
  world.watch({ reported: (_node, { kind }) => void reported.add(kind) });
  const bytesBefore = world.network.traffic.bytes;

  const tasks = agents.map((agent) =>
    world.request('n1', { type: 'task', agent, task: 't', payload: toBytes('1'), ttlMs: 60_000 }),
  );
  world.runUntil(() => tasks.every(({ outcome }) => outcome?.ok), settleWithinMs, 'the answers');
  world.runFor(2_000);

  expect([...reported]).not.toContain('nodeSuspected');
  expect(world.network.traffic.bytes - bytesBefore).toBeLessThan(1.25 * 2 * agents.length * stepBytes);
});
