import { expect, test, vi } from 'vitest';
import type { OnReport, Runner, StartedInstance } from '../../node/host/runner/ports.ts';
import { createRunnerByKind, type Runners } from '../../node/host/runner-by-kind.ts';
import { ordering } from './runner-stage.ts';

const bytes = new Uint8Array(0);
const thread: StartedInstance = { agent: 'a', agentType: 'counter', epoch: 1, state: undefined, source: '' };
const program: StartedInstance = { ...thread, interpreter: 'python3' };
const container: StartedInstance = { ...thread, container: { image: 'counter', memoryMb: 64, cpus: 1, pids: 16 } };

type Kind = keyof Runners;

/** Three runners that note their orders, and what a node sees of them. */
function stage({ hasContainers = true } = {}) {
  const calls: string[] = [];
  const reported = vi.fn<OnReport>();
  let report: OnReport = reported;
  const noted = (kind: Kind): Runner => ({
    send(order) {
      const { type, agent, from, epoch, task } = order as Record<string, unknown>;
      calls.push([kind, type, agent, from, epoch, task].filter((value) => value !== undefined).join(' '));
    },
    stopAll: () => Promise.resolve(),
  });
  const runner = createRunnerByKind(reported, (onReport) => {
    report = onReport;
    return {
      workers: noted('workers'),
      processes: noted('processes'),
      containers: hasContainers ? noted('containers') : undefined,
    };
  });
  return { runner: ordering(runner), calls, reported, report };
}

test.each([
  ['workers', thread],
  ['processes', program],
  ['containers', container],
] as const)('an instance is started, used and stopped by the %s alone', (kind, instance) => {
  const { runner, calls } = stage();
  runner.start(instance);
  runner.run('a', 1, 't1', bytes);
  runner.cancel('a', 1, 't1');
  runner.recall('a', 1);
  runner.renew('a', 1, 2);
  runner.run('a', 2, 't2', bytes);
  runner.stop('a', 2);
  expect(calls).toEqual(
    [
      'startAgent a 1',
      'runTask a 1 t1',
      'cancelTask a 1 t1',
      'recallTasks a 1',
      'renewAgent a 1 2',
      'runTask a 2 t2',
      'stopAgent a 2',
    ].map((call) => `${kind} ${call}`),
  );
});

test('an instance that was stopped, renewed or has failed gets no calls under its old epoch', () => {
  const { runner, calls, report, reported } = stage();
  runner.start(thread);
  runner.renew('a', 1, 2);
  runner.start({ ...program, agent: 'b' });
  runner.start({ ...container, agent: 'c' });
  runner.stop('b', 1);
  const failure = {
    type: 'agentFailed',
    agent: 'c',
    epoch: 1,
    reason: 'its container has ended',
    innocent: true,
  } as const;
  report(failure);
  calls.length = 0;
  for (const agent of ['a', 'b', 'c']) {
    runner.run(agent, 1, 't1', bytes);
    runner.renew(agent, 1, 3);
    runner.stop(agent, 1);
  }
  expect(calls).toEqual([]);
  expect(reported.mock.calls).toEqual([[failure]]);
});

test('an instance that starts again in another runtime is stopped in the first', () => {
  const { runner, calls } = stage();
  runner.start(thread);
  runner.start(program);
  runner.run('a', 1, 't1', bytes);
  expect(calls).toEqual([
    'workers startAgent a 1',
    'workers stopAgent a 1',
    'processes startAgent a 1',
    'processes runTask a 1 t1',
  ]);
});

test('an agent in a container fails on a node without containers', async () => {
  const { runner, calls, reported } = stage({ hasContainers: false });
  runner.start(container);
  await vi.waitFor(() => expect(reported).toHaveBeenCalledTimes(1), 60_000);
  expect(reported.mock.calls[0]?.[0]).toMatchObject({
    reason: expect.stringContaining('this node runs no containers'),
  });
  expect(calls).toEqual([]);
});
