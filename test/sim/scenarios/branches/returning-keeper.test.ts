import { expect, test } from 'vitest';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { deployment, settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

const agents = ['large-1', 'large-2'];

test('a record that was lost with its connection does not hold up those of other branches', () => {
  const large = jsonProgram('x'.repeat(defaultSettings.stepWindowBytes), (state) => ({ state, value: 0 }));
  const world = new World({ seed: 'returning keeper', nodes: 5, programs: { large } });
  awaitSettled(world, [], settleWithinMs);
  const spec = { agentType: 'large', source: 's', count: agents.length, holders: 5, partition: 'autonomous' } as const;
  world.request('n1', deployment('large', spec));
  awaitSettled(world, agents, settleWithinMs);
  const keeperCounts: number[] = [];
  world.watch({
    reported: (node, { kind, details }) => {
      if (node === 'n4' && kind === 'branchBegan') keeperCounts.push((details['keepers'] as string[]).length);
    },
  });
  world.partition([['n4', 'n5']]);
  world.crash('n5');
  world.runUntil(() => keeperCounts.length === agents.length, 30_000, 'the branches on one node');

  let isAsked = false;
  world.watch({ sent: (_node, _cluster, { type }) => void (isAsked ||= type === 'branchKeep') });
  world.restart('n5');
  world.runUntil(() => isAsked, 30_000, 'the first record for the new keeper');
  world.crash('n5');
  world.restart('n5');
  world.runUntil(() => keeperCounts.includes(2), 10 * defaultSettings.holderRetryMs, 'a branch with both keepers');
  expect(keeperCounts.slice(0, 3)).toEqual([1, 1, 2]);
});
