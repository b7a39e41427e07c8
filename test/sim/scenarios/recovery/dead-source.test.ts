import { expect, test } from 'vitest';
import type { Operation, Results } from '../../../../node/core/interface/operation.ts';
import { defaultSettings } from '../../../../node/core/model/settings.ts';
import { toBytes } from '../../../../node/core/primitives/text.ts';
import { awaitSettled } from '../../../../sim/checkers/eventually-settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

/** Some 400 kB, of which no two parts are equal. */
const state = Array.from({ length: 70_000 }, (_, at) => at).join();
const programs = { large: jsonProgram(state, (same) => ({ state: same, value: 0 })) };

test('the copies of moves whose host has died do not hold up the recovery of its agents', () => {
  const world = new World({ seed: 'dead source', nodes: 3, programs });
  awaitSettled(world, [], settleWithinMs);
  const ask = (operation: Operation): unknown => {
    const asked = world.request(world.running[0] ?? '', operation);
    world.runUntil(() => asked.state !== 'waiting', 20_000, `an answer to ${operation.type}`);
    return asked.outcome?.ok && asked.outcome.result;
  };
  const what = { agentType: 'large', source: 'simulated', name: 'large', count: 12, holders: 3 };
  ask({ type: 'deploy', strategy: 'round_robin', capabilities: [], ...what } as Operation);
  world.runFor(2_000);
  const status = ask({ type: 'status', consistency: 'leader' }) as Results['status'];
  const leader = status.leader?.id ?? '';
  const host = world.nodes.find((node) => node !== leader) ?? '';
  const agents = status.agents.filter((agent) => agent.host === host).map(({ id }) => id);
  const target = world.addNode();
  world.runFor(1_500);
  let fetches = 0;
  world.watch({
    sent: (node, _cluster, { type }) => void (fetches += Number(node === target && type === 'stateFetch')),
  });
  for (const agent of agents) world.request(leader, { type: 'migrate', agent, target });
  world.runUntil(() => fetches > 2, 20_000, 'the first parts of the moves');

  world.crash(host, 'noticed');
  const tasks = agents.map((agent) =>
    world.request(leader, { type: 'task', agent, task: 't', payload: toBytes('1'), ttlMs: 60_000 }),
  );
  world.runUntil(
    () => tasks.every(({ state }) => state !== 'waiting'),
    2 * defaultSettings.holderRetryMs,
    'the answers',
  );
  expect(tasks.map(({ outcome }) => outcome?.ok)).toEqual([true, true, true, true]);
});
