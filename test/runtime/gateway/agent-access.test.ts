import { expect, test } from 'vitest';
import { AgentAccess } from '../../../node/runtime/gateway/agent-access.ts';
import type { Runner, RunnerEvents, StartedInstance } from '../../../node/runtime/runner/ports.ts';

const order: StartedInstance = { agent: 'a-1', agentType: 'a', epoch: 1, source: '', state: undefined };
const caller = { agent: 'a-1', type: 'a' };

function stage() {
  const calls: unknown[][] = [];
  const access = new AgentAccess(async ({ agent }) => ({ KEY: `of ${agent || 'the type'}` }), String);
  let events = {} as RunnerEvents;
  const runner = access.around({ failed() {} } as unknown as RunnerEvents, (given) => {
    events = given;
    return {
      start: ({ epoch, variables }: StartedInstance) => calls.push(['start', epoch, variables?.['KEY']]),
      prepare: ({ variables }: StartedInstance) => calls.push(['prepare', variables?.['KEY']]),
      run: (_: string, epoch: number) => calls.push(['run', epoch]),
      renew: (_: string, from: number, to: number) => calls.push(['renew', from, to]),
      stop() {},
      release() {},
    } as unknown as Runner;
  });
  return { calls, access, runner, events };
}

test('calls for an agent that waits for its variables follow its start in their order', async () => {
  const { calls, runner } = stage();
  runner.start(order);
  runner.run('a-1', 1, 'first', new Uint8Array());
  runner.renew('a-1', 1, 2);
  runner.run('a-1', 2, 'second', new Uint8Array());
  await Promise.resolve();
  expect(calls).toEqual([
    ['start', 1, 'of a-1'],
    ['run', 1],
    ['renew', 1, 2],
    ['run', 2],
  ]);
});

test('an agent whose secret this node cannot read is neither started nor prepared, and the node is told why', async () => {
  const told: unknown[][] = [];
  const tell = (...event: unknown[]): number => told.push(event);
  const access = new AgentAccess(() => Promise.reject(new Error('no key')), String);
  const inner = { start: tell, prepare: tell, stop() {} } as unknown as Runner;
  const runner = access.around({ failed: tell, prepared: tell } as unknown as RunnerEvents, () => inner);
  runner.start(order);
  runner.prepare({ ...order, migration: 5 });
  await Promise.resolve();
  expect(told).toEqual([
    ['a-1', 1, 'no key', false, true],
    ['a-1', 5, 'no key'],
  ]);
});

test('an agent that was stopped or released meanwhile does not start', async () => {
  const { calls, runner } = stage();
  runner.start(order);
  runner.stop('a-1', 1);
  for (const migration of [1, 2]) runner.prepare({ ...order, migration });
  runner.release('a-1', 1);
  await Promise.resolve();
  expect(calls).toEqual([['prepare', 'of a-1']]);
});

test('agents in a shared thread have the key of their type, and a container has none', async () => {
  const { calls, runner } = stage();
  runner.start({ ...order, isolation: 'type' });
  runner.start({ ...order, epoch: 2, container: { image: 'a' } } as StartedInstance);
  await Promise.resolve();
  expect(calls).toEqual([
    ['start', 2, undefined],
    ['start', 1, 'of the type'],
  ]);
});

test('an agent runs here until its last instance has stopped or failed', () => {
  const { access, runner, events } = stage();
  const seen = () => [caller, { ...caller, agent: '' }, { ...caller, type: 'b' }].map((one) => access.runsHere(one));
  for (const epoch of [1, 2]) runner.start({ ...order, epoch });
  runner.renew('a-1', 2, 3);
  runner.stop('a-1', 1);
  expect(seen()).toEqual([true, true, false]);
  events.failed('a-1', 3, 'crashed', false, false);
  expect(seen()).toEqual([false, false, false]);
});
