import { expect, test } from 'vitest';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { backlogBytesMin } from '../../../../node/kernel/wire/flow-control.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

const agents = Array.from({ length: 10 }, (_, at) => `a-${at + 1}`);
const resultBytes = 60_000;

/**
 * One of five nodes crashes, and the others send at 5 Mbit/s. Returns how often a message of this type with results
 * is sent, on average, until the line has been quiet for some seconds.
 */
function copiesSent(type: 'replicate' | 'statePiece', results: number): number {
  const programs = { a: jsonProgram(0, (same) => ({ state: same, value: 'r'.repeat(resultBytes) })) };
  const world = new World({ seed: 'slow line', nodes: 5, programs });
  awaitSettled(world, [], settleWithinMs);
  const what = { agentType: 'a', source: 'simulated', name: 'a', count: agents.length, holders: 3 };
  world.request('n1', { type: 'deploy', strategy: 'round_robin', capabilities: [], ...what });
  awaitSettled(world, agents, settleWithinMs);
  const askAll = (task: string): void => {
    const what = { task, payload: toBytes('0'), ttlMs: 30_000 };
    const asked = agents.map((agent) => world.request('n1', { type: 'task', agent, ...what }));
    world.runUntil(() => asked.every(({ outcome }) => outcome?.ok), 30_000, 'all answers');
  };
  for (let at = 0; at < results; at++) askAll(`task-${at}`);

  // The logs no longer have all steps.
  world.runFor(defaultSettings.foldAfterMs + defaultSettings.keptStepsMsMax);
  for (const node of world.nodes) world.network.throttle(node, { bytesPerMs: 625, backlogBytesMin });
  const sent: string[] = [];
  let lastMs = world.nowMs;
  world.watch({
    sent: (node, _cluster, message, to) => {
      if (message.type !== type) return;
      const { body } = message;
      const batches = 'entries' in body ? body.entries : [body];
      if (batches.reduce((sum, { writes }) => sum + writes.length, 0) < resultBytes) return;
      sent.push(`${'agent' in body ? `${body.agent} ${body.epoch}` : ''} ${body.round} ${node} ${to}`);
      lastMs = world.nowMs;
    },
  });
  world.crash('n3');
  world.runUntil(() => world.nowMs - lastMs > 5_000, 60_000, 'a quiet line');
  const copies = sent.length / new Set(sent).size;
  awaitSettled(world, agents, settleWithinMs);
  return copies;
}

test('a step that takes longer than the retry interval on the connection is seldom repeated', () => {
  expect(copiesSent('replicate', 6)).toBeLessThan(1.6);
});

test('the pieces of a copy are seldom repeated', () => {
  expect(copiesSent('statePiece', 12)).toBeLessThan(1.6);
});
