import { expect, test } from 'vitest';
import { AgentAccess } from '../../../../node/features/gateway/host/agent-access.ts';
import type {
  CreateRunner,
  OnReport,
  Order,
  RunnerReport,
  StartedInstance,
} from '../../../../node/host/runner/ports.ts';
import { ordering } from '../../../host/runner-stage.ts';

const order: StartedInstance = { agent: 'a-1', agentType: 'a', epoch: 1, source: '', state: undefined };
const caller = { agent: 'a-1', type: 'a' };

function stage() {
  const calls: unknown[][] = [];
  const access = new AgentAccess(async ({ agent }) => ({ KEY: `of ${agent || 'the type'}` }), String);
  let report: OnReport = () => {};
  const send = (order: Order): void => {
    if (order.type === 'startAgent') calls.push(['start', order.epoch, order.variables?.['KEY']]);
    if (order.type === 'prepareAgent') calls.push(['prepare', order.variables?.['KEY']]);
    if (order.type === 'runTask') calls.push(['run', order.epoch]);
    if (order.type === 'renewAgent') calls.push(['renew', order.from, order.epoch]);
  };
  const create: CreateRunner = (onReport) => {
    report = onReport;
    return { send, stopAll: async () => {} };
  };
  const runner = ordering(access.around(create, () => {}));
  return { calls, access, runner, report };
}

test('orders for an agent that waits for its variables follow its start in their order', async () => {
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
  const told: (Order | RunnerReport)[] = [];
  const tell = (one: Order | RunnerReport): void => void (one.type !== 'stopAgent' && told.push(one));
  const access = new AgentAccess(() => Promise.reject(new Error('no key')), String);
  const runner = ordering(access.around(() => ({ send: tell, stopAll: async () => {} }), tell));
  runner.start(order);
  runner.prepare({ ...order, migration: 5 });
  await Promise.resolve();
  expect(told).toEqual([
    { type: 'agentFailed', agent: 'a-1', epoch: 1, reason: 'no key', innocent: false, atRest: true },
    { type: 'agentPrepared', agent: 'a-1', migration: 5, reason: 'no key' },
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
  const { access, runner, report } = stage();
  const seen = () => [caller, { ...caller, agent: '' }, { ...caller, type: 'b' }].map((one) => access.runsHere(one));
  for (const epoch of [1, 2]) runner.start({ ...order, epoch });
  runner.renew('a-1', 2, 3);
  runner.stop('a-1', 1);
  expect(seen()).toEqual([true, true, false]);
  report({ type: 'agentFailed', agent: 'a-1', epoch: 3, reason: 'crashed' });
  expect(seen()).toEqual([false, false, false]);
});
