import { describe, expect, test } from 'vitest';
import type { Event } from '../../../../../node/kernel/interface/event.ts';
import { OnePlace } from '../../../../../sim/checkers/anytime/sites/one-place.ts';
import { putHolder, putResult, report } from '../../planted.ts';

/** An agent that has taken a step at home, and then one at eu-1. */
function moved() {
  let nowMs = 0;
  const holders = ['n1', 'n2', 'n3'];
  const ledger = { placement: (_agent: string, epoch: number) => ({ epoch, host: 'n1', holders }) };
  const checker = new OnePlace({ nowMs: () => nowMs, ledgerOf: () => ledger });
  const [home, site] = [checker.at('home'), checker.at('eu-1')];
  const step = (cluster: typeof home, epoch: number, disks = holders): void => {
    const task = `task-${++nowMs}`;
    cluster.happened?.('n1', { type: 'taskRan', agent: 'a', epoch, task } as Event);
    for (const node of disks)
      cluster.durable?.(node, [putResult('a', task, nowMs), putHolder('a', epoch, epoch, nowMs)], () => undefined);
  };
  step(home, 5);
  step(site, 9);
  return { home, step };
}

describe('anytime-one-place', () => {
  test('a step at home after the agent has worked at a site is found, also in a later epoch', () => {
    const { home, step } = moved();
    expect(() => step(home, 7)).toThrow('a worked at home from 1 to 3 ms, and at eu-1 from 2 to 2 ms');
  });

  test('a fenced instance may run a task that reaches no majority', () => {
    const { home, step } = moved();
    expect(() => step(home, 5, ['n1'])).not.toThrow();
  });

  test('an agent may come back after its copy at home was deleted', () => {
    const { home, step } = moved();
    home.reported?.('n1', report(8, 'agentDeleted', { agent: 'a' }));
    expect(() => step(home, 12)).not.toThrow();
  });
});
