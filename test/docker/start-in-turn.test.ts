import { afterEach, expect, it, vi } from 'vitest';
import type { FindLeader, FleetNode } from '../../docker/fleet.ts';
import { leaderOfMassJoin, startInTurn } from '../../docker/start-in-turn.ts';

afterEach(() => void vi.restoreAllMocks());

/** Starts nodes 1 to 7 with two founders on one core; a node settles when the test says so. */
function startSeven(start: (node: number) => Promise<void> = async () => {}) {
  const started: number[] = [];
  const settled = new Set<number>();
  const exited = new Set<number>();
  const ended = startInTurn([1, 2, 3, 4, 5, 6, 7], {
    founders: 2,
    cores: 1,
    start: async (node) => {
      await start(node);
      started.push(node);
    },
    look: async (node) => ({ state: exited.has(node) ? 'exited' : 'running', admin: `${node}` }),
    hasSettled: async (admin) => settled.has(Number(admin)),
  });
  ended.catch(() => {});
  return { started, settled, exited, ended };
}

it('the founders start together, and each later node when an earlier one has settled', async () => {
  const { started, settled, ended } = startSeven();
  await expect.poll(() => started).toEqual([1, 2]);
  settled.add(1).add(2);
  await expect.poll(() => started).toEqual([1, 2, 3, 4]);
  settled.add(4);
  await expect.poll(() => started).toEqual([1, 2, 3, 4, 5]);
  settled.add(3).add(5);
  await ended;
  expect(started).toEqual([1, 2, 3, 4, 5, 6, 7]);
});

it('a node that has exited holds up no other', async () => {
  const { started, exited, ended } = startSeven();
  for (const node of [1, 2, 3, 4, 5, 6]) exited.add(node);
  await ended;
  expect(started).toHaveLength(7);
});

it('the others start without waiting once a node takes too long to settle', async () => {
  const { started, ended } = startSeven();
  await expect.poll(() => started).toEqual([1, 2]);
  const nowMs = performance.now();
  vi.spyOn(performance, 'now').mockReturnValue(nowMs + 60_000);
  await ended;
  expect(started).toHaveLength(7);
});

it('a start that fails ends the waits and all later starts', async () => {
  const { started, ended } = startSeven(async (node) => {
    if (node === 2) throw new Error('no start of 2');
  });
  await expect(ended).rejects.toThrow('no start of 2');
  expect(started).toEqual([1]);
});

it.each([
  [40, [undefined, undefined, 'node-3', 'node-3'], 2],
  [9, [undefined, undefined, undefined, undefined], 0],
])('of %i new nodes, those after the founders learn the leader only in a mass join', async (count, leaders, asks) => {
  const findLeader = vi.fn<FindLeader>().mockResolvedValueOnce(undefined).mockResolvedValue('node-3');
  const numbers = Array.from({ length: count }, (_, at) => at + 1);
  const leaderFor = leaderOfMassJoin(numbers, 5, async () => ({}) as FleetNode, findLeader);
  expect([await leaderFor(5), await leaderFor(6), await leaderFor(7), await leaderFor(8)]).toEqual(leaders);
  expect(findLeader).toHaveBeenCalledTimes(asks);
});
