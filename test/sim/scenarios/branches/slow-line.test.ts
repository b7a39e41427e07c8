import { expect, test } from 'vitest';
import { isBranch } from '../../../../node/agents/model/branch.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { backlogBytesMin } from '../../../../node/kernel/wire/flow-control.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { deployment, settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

const agents = Array.from({ length: 5 }, (_, at) => `large-${at + 1}`);
const stateBytes = 140_000;
const minority = ['n4', 'n5'];

/** Autonomous agents with large states, which all five nodes hold. */
function stage() {
  const large = jsonProgram('x'.repeat(stateBytes), (state) => ({ state, value: 0 }));
  const world = new World({ seed: 'slow line', nodes: 5, programs: { large } });
  const ask = (node: string, operations: Operation[]): void => {
    const requests = operations.map((operation) => world.request(node, operation));
    world.runUntil(() => requests.every(({ outcome }) => outcome?.ok), 60_000, 'all answers');
  };
  awaitSettled(world, [], settleWithinMs);
  const spec = { agentType: 'large', source: 's', count: agents.length, holders: 5, partition: 'autonomous' } as const;
  ask('n1', [deployment('large', spec)]);
  awaitSettled(world, agents, settleWithinMs);
  let sentBytes = 0;
  world.watch({
    sent: (node, _cluster, { type, body }) => {
      if (type === 'statePiece' && minority.includes(node)) sentBytes += body.writes.length;
      if (type === 'replicate' && isBranch(body.agent))
        for (const { writes } of body.entries) sentBytes += writes.length;
    },
  });
  return {
    world,
    branch(): void {
      world.partition([minority]);
      ask(
        'n4',
        agents.map((agent) => ({ type: 'task', agent, task: 't', payload: toBytes('0'), ttlMs: 60_000 })),
      );
    },
    throttle(): void {
      sentBytes = 0;
      for (const node of minority) world.network.throttle(node, { bytesPerMs: 400, backlogBytesMin });
    },
    /** How often the minority has sent a branch, which has its base and its end. */
    copiesSent: (): number => sentBytes / (2 * stateBytes),
  };
}

test('new branches do not flood a slow connection', () => {
  const { branch, throttle, copiesSent } = stage();
  throttle();
  branch();
  expect(copiesSent()).toBeGreaterThanOrEqual(agents.length);
  expect(copiesSent()).toBeLessThan(2 * agents.length);
});

test('after a heal the copies of branches do not flood a slow connection', () => {
  const { world, branch, throttle, copiesSent } = stage();
  branch();
  const ended = new Set<unknown>();
  world.watch({ reported: (_node, { kind, details }) => void (kind === 'branchEnded' && ended.add(details['agent'])) });
  throttle();
  world.heal();
  world.runUntil(() => ended.size === agents.length, 60_000, 'the end of all branches');
  expect(copiesSent()).toBeLessThan(2 * agents.length);
});
