import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { deploymentOf } from '../../../../sim/world/clients.ts';
import { Cluster } from '../../cluster.ts';

const deploy = { ...deploymentOf('tally', 1, 3), request: 'second', name: 'second' };
const { agentType, strategy, capabilities, holders } = deploy;
const code = { source: 'built-in', builtin: true } as const;
const builtinRequests = {
  deployment: { ...deploy, ...code },
  group: { type: 'setGroup', group: 'second', replicas: 1, agentType, strategy, capabilities, holders, ...code },
} satisfies Record<string, Operation>;

const restoreOf = (type: string): Operation => ({
  type: 'restoreAgents',
  id: `restore-${type}`,
  above: 1,
  code: { type, version: 1, source: 'restored' },
  agents: [{ name: type, strategy, capabilities, holders, formerly: [], step: { epoch: 1, sequence: 1 } }],
});

/** Sends both requests to the leader at once. Returns whether each succeeded, and the type's view after them. */
function race(first: Operation, second: Operation) {
  const cluster = new Cluster('built-in').begin();
  const { world, leader } = cluster;
  const asked = [first, second].map((operation) => world.request(leader, operation));
  world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 30_000, 'both answers');
  const type = cluster.ask(leader, { type: 'agentType', agentType, consistency: 'leader' });
  return { areDone: asked.map(({ outcome }) => outcome?.ok), type };
}

describe.each(Object.entries(builtinRequests))('a %s of a built-in type', (_, builtin) => {
  const upload = { ...deploymentOf('tally', 1, 3), source: 'uploaded' };

  test('does not replace code whose first upload is still on its way to the log', () => {
    const { areDone, type } = race(upload, builtin);
    expect(areDone).toEqual([true, true]);
    expect(type).toMatchObject({ result: { version: 1 } });
  });

  test('does not replace the code of a restore that is still on its way to the log', () => {
    const { areDone, type } = race(restoreOf('tally'), builtin);
    expect(areDone).toEqual([true, true]);
    expect(type).toMatchObject({ result: { version: 1 } });
  });

  test('brings its code if the log refuses the upload', () => {
    const { areDone, type } = race({ ...upload, plan: 1 }, builtin);
    expect(areDone).toEqual([false, true]);
    expect(type).toMatchObject({ result: { version: 1 } });
  });
});
