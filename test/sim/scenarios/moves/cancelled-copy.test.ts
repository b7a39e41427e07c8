import { expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

const settings = { stateChangesMax: 4, statePartBytes: 100, stateInlineBytes: 100, stateChunkBytes: 1_000 };
const first = Array.from({ length: 150 }, (_, at) => at).join();
const programs = {
  growing: jsonProgram(first, (state) => ({ state: `${state},${Math.sqrt(state.length)}`, value: 0 })),
};

test("the copy for a cancelled move does not go on from the host's replica, which may have other parts", () => {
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
  const work = (round: string, count: number): void => {
    for (let at = 0; at < count; at++)
      ask({ type: 'task', agent: 'a', task: `${round}${at}`, payload: toBytes('1'), ttlMs: 60_000 });
  };
  // The host's replica falls behind, gets the whole state, and cuts it anew.
  world.host(host).disk.syncMsLeast = 300;
  work('slow', 10);
  world.host(host).disk.syncMsLeast = 0;
  world.runFor(1_000);
  work('fast', 50);
  const target = world.addNode();
  world.runFor(3_000);
  let fetches = 0;
  world.watch({
    sent: (node, _cluster, { type }) => void (fetches += Number(node === target && type === 'stateFetch')),
  });
  world.network.slow(target, host, 100);
  world.request(host, { type: 'migrate', agent: 'a', target });
  world.runUntil(() => fetches > 0, 20_000, 'the first request for parts');
  expect(ask({ type: 'cancelMigration', agent: 'a' })).toMatchObject({ ok: true });
  world.runFor(5_000);
  expect(world.reports.get(target)?.map(({ kind }) => kind)).not.toContain('stateMismatch');
});
