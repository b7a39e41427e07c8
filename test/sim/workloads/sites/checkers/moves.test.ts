import { describe, expect, test } from 'vitest';
import type { Event } from '../../../../../node/kernel/interface/event.ts';
import {
  type EndedMove,
  judgeMove,
  OnePlace,
  type Picture,
  SealedSource,
  whatIsOpen,
} from '../../../../../sim/workloads/sites/checkers/moves.ts';
import { siteView } from '../../../../fixtures/views.ts';
import { changeOf, report, resultOf } from '../../../invariants/planted.ts';

describe('anytime-one-place', () => {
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
        cluster.replicaChanged?.(node, changeOf('a', epoch, epoch, nowMs, { results: [resultOf(task, nowMs)] }));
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
});

describe('anytime-sealed-source', () => {
  /** Commits a move between home and eu-1 while one cluster runs the agent's code. The active epoch is 5. */
  function commit(direction: 'out' | 'in', runsAt: string, epoch: number): void {
    const checker = new SealedSource({
      activeEpoch: () => 5,
      instances: (cluster) => (cluster === runsAt ? [{ node: 'n2', agent: 'a', epoch }] : []),
    });
    checker.at('home').reported?.('n1', report(9, 'siteMoveCommitted', { agent: 'a', site: 'eu-1', direction }));
  }

  describe('anytime-sealed-source', () => {
    test('code that runs at the source of a committed move is found, in both directions', () => {
      expect(() => commit('out', 'home', 5)).toThrow('n2 of home runs the code of a in epoch 5');
      expect(() => commit('in', 'eu-1', 7)).toThrow('n2 of eu-1 runs the code of a in epoch 7');
    });

    test('a fenced host may still run the code', () => {
      expect(() => commit('out', 'home', 4)).not.toThrow();
    });

    test('the target may start the code at the commit', () => {
      expect(() => commit('in', 'home', 5)).not.toThrow();
    });
  });
});

describe('eventually-moved', () => {
  const refused: EndedMove = {
    agent: 'roamer',
    target: 'eu-1',
    hadCapacity: false,
    keptCapacity: false,
    hasArrived: false,
    wasSealed: false,
    reason: 'no node of the site can take the agent',
  };
  const overdue = { wasSealed: true, reason: 'its copy did not become durable at the target in time' };

  test.each<[string, Partial<EndedMove>]>([
    ['is refused without room', {}],
    ['takes the last room', { hadCapacity: true, hasArrived: true, wasSealed: true, reason: undefined }],
    ['loses its room before the target is asked', { hadCapacity: true }],
    ['loses its room afterwards', { hadCapacity: true, ...overdue }],
  ])('accepts a move that %s', (_, changes) => {
    expect(judgeMove({ ...refused, ...changes })).toBeUndefined();
  });

  test.each<[string, Partial<EndedMove>]>([
    ['succeeded, though no node could', { hasArrived: true }],
    ['failed, though a node could', { hadCapacity: true, keptCapacity: true }],
    ['stopped the agent', overdue],
    ['failed for another reason', { reason: 'the site did not answer' }],
  ])('reports a move that %s', (words, changes) => {
    expect(judgeMove({ ...refused, ...changes })?.message).toContain(words);
  });
});

describe('eventually-agreed', () => {
  const [agent = ''] = siteView().status?.agents.map(({ id }) => id) ?? [];
  const home = { name: 'home', logged: ['counter'], running: ['counter'] };
  const site = { name: 'eu-1', logged: ['counter', agent], running: ['counter', agent] };
  const agreed: Picture = { clusters: [home, site], wanted: [agent], underWay: [], views: [siteView()] };

  describe('eventually-agreed', () => {
    test('nothing is open when home shows a site as it is', () => {
      expect(whatIsOpen(agreed)).toBeUndefined();
    });

    test('an excused agent need not run', () => {
      const clusters = [home, { ...site, running: ['counter'] }];
      expect(whatIsOpen({ ...agreed, clusters })).toContain('runs at []');
      expect(whatIsOpen({ ...agreed, clusters, excused: [agent] })).toBeUndefined();
    });

    test.each<[Partial<Picture>, string]>([
      [{ underWay: ['intent x has no outcome'] }, 'intent x has no outcome'],
      [{ wanted: ['lost'] }, 'lost is in the log of []'],
      [{ clusters: [{ ...home, logged: [agent] }, site] }, 'is in the log of [home, eu-1]'],
      [{ clusters: [{ ...home, running: [agent] }, site] }, 'runs at [home, eu-1]'],
      [{ views: [siteView({ state: 'autonomous' })] }, 'home has eu-1 as autonomous'],
      [{ views: [] }, 'home has eu-1 as unknown'],
      [{ parted: new Map([['eu-1', 'removed']]) }, 'home has eu-1 as connected'],
      [{ views: [siteView({ status: undefined })] }, 'home sees [] at eu-1'],
    ])('case %# is open', (changes, what) => {
      expect(whatIsOpen({ ...agreed, ...changes })).toContain(what);
    });
  });
});
