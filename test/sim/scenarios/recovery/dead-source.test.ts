import { expect, test } from 'vitest';
import type { Operation, Results } from '../../../../node/kernel/interface/operation.ts';
import { defaultSettings, type Settings } from '../../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

/** Some 400 kB, of which no two parts are equal. */
const state = Array.from({ length: 70_000 }, (_, at) => at).join();
const programs = { large: jsonProgram(state, (same) => ({ state: same, value: 0 })) };

/** With these the state fits into no message, and the log soon lacks it. */
const inPieces = { stateChunkBytes: 16_384, copyPieceBytes: 16_384, keptStepsMsMax: 500 };

/** Moves all agents of a follower to a new node, and kills the follower when the first pieces are under way. */
function killHostDuringMoves(holders: number, settings: Partial<Settings> = {}) {
  const world = new World({
    seed: 'dead source',
    nodes: 3,
    programs,
    createNode: (init) => new Node({ ...init, settings: { ...inPieces, ...settings } }),
  });
  awaitSettled(world, [], settleWithinMs);
  const ask = (operation: Operation): unknown => {
    const asked = world.request(world.running[0] ?? '', operation);
    world.runUntil(() => asked.state !== 'waiting', 20_000, `an answer to ${operation.type}`);
    return asked.outcome?.ok && asked.outcome.result;
  };
  const what = { agentType: 'large', source: 'simulated', name: 'large', count: 12, holders };
  ask({ type: 'deploy', strategy: 'round_robin', capabilities: [], ...what } as Operation);
  world.runFor(2_000);
  const status = ask({ type: 'status', consistency: 'leader' }) as Results['status'];
  const leader = status.leader?.id ?? '';
  const host = world.nodes.find((node) => node !== leader) ?? '';
  const agentsOn = (node: string): string[] => status.agents.filter((agent) => agent.host === node).map(({ id }) => id);
  const target = world.addNode();
  world.runFor(1_500);
  let fetches = 0;
  world.watch({
    sent: (node, _cluster, { type }) => void (fetches += Number(node === target && type === 'stateFetch')),
  });
  for (const agent of agentsOn(host)) world.request(leader, { type: 'migrate', agent, target });
  world.runUntil(() => fetches > 2, 20_000, 'the first pieces of the moves');
  world.crash(host, 'noticed');
  return { world, leader, host, target, agentsOn };
}

test('the copies of moves whose host has died do not hold up the recovery of its agents', () => {
  const { world, leader, host, agentsOn } = killHostDuringMoves(3);
  const tasks = agentsOn(host).map((agent) =>
    world.request(leader, { type: 'task', agent, task: 't', payload: toBytes('1'), ttlMs: 60_000 }),
  );
  world.runUntil(
    () => tasks.every(({ state }) => state !== 'waiting'),
    2 * defaultSettings.holderRetryMs,
    'the answers',
  );
  expect(tasks.map(({ outcome }) => outcome?.ok)).toEqual([true, true, true, true]);
});

test("the copy of a move whose host has died leaves its capacity to a living host's copy", () => {
  // With more replicas, the target would become one, and the next epoch's copy would replace the dead one.
  const { world, leader, target, agentsOn } = killHostDuringMoves(1, { copiesMax: 1 });
  const [agent = ''] = agentsOn(leader);
  world.request(leader, { type: 'migrate', agent, target });
  const hostOf = (): string | undefined => world.instances().find((one) => one.agent === agent)?.node;
  world.runFor(defaultSettings.copyIdleMs / 4);
  expect(hostOf()).toBe(target);
});
