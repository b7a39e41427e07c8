import { expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

const settings = { stateChunkBytes: 200, copyPieceBytes: 200, foldBytes: 1, keptStepsMsMax: 300 };
const first = Array.from({ length: 150 }, (_, at) => at).join();
const programs = {
  growing: jsonProgram(first, (state) => ({ state: `${state},${Math.sqrt(state.length)}`, value: 0 })),
};

test('the target of a cancelled move deletes what it has copied', () => {
  const createNode: ConstructorParameters<typeof World>[0]['createNode'] = (init) => new Node({ ...init, settings });
  const world = new World({ seed: 'cancelled copy', nodes: 3, programs, createNode });
  awaitSettled(world, [], settleWithinMs);
  const ask = (operation: Operation): Outcome | undefined => {
    const asked = world.request(world.running[0] ?? '', operation);
    world.runUntil(() => asked.state !== 'waiting', 20_000, `an answer to ${operation.type}`);
    return asked.outcome;
  };
  const what = { agentType: 'growing', source: 'simulated', name: 'a', count: 1, holders: 3 };
  ask({ type: 'deploy', strategy: 'round_robin', capabilities: [], ...what } as Operation);
  world.runFor(1_000);
  const host = world.instances()[0]?.node ?? '';
  for (let at = 0; at < 50; at++)
    ask({ type: 'task', agent: 'a', task: `task-${at}`, payload: toBytes('1'), ttlMs: 60_000 });
  const target = world.addNode();
  world.runFor(3_000);
  let fetches = 0;
  world.watch({
    sent: (node, _cluster, { type }) => void (fetches += Number(node === target && type === 'stateFetch')),
  });
  world.network.slow(target, host, 100);
  world.request(host, { type: 'migrate', agent: 'a', target });
  world.runUntil(() => fetches > 2, 20_000, 'the first pieces');
  const { rows } = world.host(target).disk;
  expect(rows.tables()).toEqual(['a']);
  expect(ask({ type: 'cancelMigration', agent: 'a' })).toMatchObject({ ok: true });
  world.runUntil(() => rows.tables().length === 0, 60_000, 'that the target deletes the rows');
});
