import { describe, expect, test } from 'vitest';
import { entryKinds } from '../../../../consensus/entry.ts';
import type { Report } from '../../../../node/kernel/interface/report.ts';
import { writeEntry } from '../../../../node/kernel/log/records.ts';
import { AllOrNone, AsDeclared, JustPreemption } from '../../../../sim/workloads/placement/checkers.ts';
import { Spread, spreadType } from '../../../../sim/workloads/placement/spread.ts';
import type { Declared } from '../../../../sim/world/needs.ts';
import {
  activated,
  bytes,
  created,
  eligibilityOf,
  joined,
  ledgerOf,
  placed,
  report,
} from '../../invariants/planted.ts';

describe('eventually-spread', () => {
  /** n1 and n2 share a machine, n3 is at their site, and n4 at another one. */
  const places = { n1: ['a', 'm1'], n2: ['a', 'm1'], n3: ['a', 'm2'], n4: ['b', 'm3'] };

  function cluster(agentsMax = 10) {
    const members = Object.keys(places).map((node, at) => joined(at + 1, node));
    const ledger = ledgerOf(...members, report(5, 'leaderElected', { leader: 'n1', term: 1 }));
    const checker = new Spread(ledger, (node) => {
      const [site = '', machine = ''] = places[node as keyof typeof places];
      return { site, machine, agentsMax };
    });
    const see = (seen: Report): void => {
      for (const observer of [ledger, checker]) observer.reported('n1', seen);
    };
    const decide = (kind: string, details: Record<string, unknown>): void =>
      see(report(ledger.index + 1, kind, details));
    /** Deploys an agent on each of the hosts, and returns the name of the last one. */
    const deploy = (hosts: string[], type = spreadType): string => {
      let agent = '';
      for (const host of hosts) {
        agent = `agent-${ledger.index}`;
        decide('agentsCreated', { agents: [agent], type });
        const epoch = ledger.index + 1;
        see(placed(epoch, agent, host, epoch, [host]));
        see(activated(epoch + 1, agent, epoch));
      }
      return agent;
    };
    return { see, decide, deploy };
  }

  test('agents that go to the least crowded node, machine and site are no violation', () => {
    expect(() => cluster().deploy(['n1', 'n4', 'n3', 'n2', 'n4'])).not.toThrow();
  });

  test.each([
    ['node', ['n1', 'n1'], '1, 1, 1; n2 has 0, 1, 1'],
    ['machine', ['n1', 'n4', 'n2'], '0, 1, 1; n3 has 0, 0, 1'],
    ['site', ['n1', 'n3'], '0, 0, 1; n4 has 0, 0, 0'],
  ])('a more crowded %s is a violation', (_, hosts, counts) => {
    expect(() => cluster().deploy(hosts)).toThrow(counts);
  });

  test('a node that is full, draining or degraded may be passed over', () => {
    const full = cluster(1);
    full.deploy(['n4'], 'other');
    expect(() => full.deploy(['n1', 'n3'])).not.toThrow();
    const draining = cluster();
    draining.decide('drainBegun', { node: 'n4' });
    expect(() => draining.deploy(['n1', 'n3'])).not.toThrow();
    const degraded = cluster();
    degraded.see(report(0, 'nodeDegraded', { node: 'n4' }));
    expect(() => degraded.deploy(['n1', 'n3'])).not.toThrow();
    degraded.see(report(0, 'nodeWell', { node: 'n4' }));
    expect(() => degraded.deploy(['n2'])).toThrow('n4 has 0, 0, 0');
  });

  test('no placement is judged while an agent moves', () => {
    const { decide, deploy } = cluster();
    const agent = deploy(['n1']);
    decide('migrationBegun', { agent });
    expect(() => deploy(['n1'])).not.toThrow();
    decide('migrationFailed', { agent });
    expect(() => deploy(['n1'])).toThrow('eventually-spread');
  });
});

describe('anytime-all-or-none', () => {
  function placeOneOf(gang: number): void {
    const ledger = ledgerOf(joined(1, 'n1'), joined(2, 'n2'), created(3, 'a'));
    const checker = new AllOrNone(ledger, eligibilityOf(ledger, { a: { gang, resources: { memory: 400 } } }));
    checker.reported('n1', placed(4, 'a', 'n1', 4, ['n1']));
  }

  test('the placement of an agent whose gang is too large for the nodes is a violation', () => {
    placeOneOf(4);
    expect(() => placeOneOf(5)).toThrow('entry 4 places a, but only 4 of its gang of 5 fit');
  });
});

describe('anytime-just-preemption', () => {
  function preempt(a: Partial<Declared>, agentsMax = 2): void {
    const ledger = ledgerOf();
    ledger.reported('n1', report(ledger.index + 1, 'agentsCreated', { agents: ['a', 'b'], type: 't' }));
    const b = { priority: 5, ports: [80], resources: { memory: 600 } };
    const eligibility = eligibilityOf(ledger, { a, b }, () => ({ agentsMax }));
    const placed = report(4, 'agentPlaced', { agent: 'a', host: 'n1', gaveWay: ['b'] });
    new JustPreemption(ledger, eligibility).reported('n1', placed);
  }

  test('a preemption without permission or without a higher priority is a violation', () => {
    preempt({ priority: 6, preempts: true, ports: [80] });
    expect(() => preempt({ priority: 6 })).toThrow('lets a preempt b, but it may not preempt');
    expect(() => preempt({ priority: 5, preempts: true })).toThrow('their priorities are 5 and 5');
  });

  test('the preemption of an agent that cannot be in the way is a violation', () => {
    const important = { priority: 6, preempts: true };
    preempt(important, 1);
    preempt({ ...important, resources: { memory: 600 } });
    preempt({ ...important, perNodeMax: 1 });
    preempt({ ...important, affinities: [{ kind: 'agent', to: 'b', weight: -100, required: true }] });
    expect(() => preempt({ ...important, ports: [81], resources: { licence: 1 } })).toThrow(
      'compete for nothing on n1',
    );
  });
});

describe('anytime-as-declared', () => {
  /** A log in which the group `g` has three agents and requires a GPU, which only n2 has. */
  function logOf(partition?: string, clock = { nowMs: 0 }) {
    const nodes = eligibilityOf(ledgerOf(), {}, (node) => ({ capabilities: node === 'n2' ? ['gpu'] : [] }));
    const checker = new AsDeclared({
      group: 'g',
      offered: (node) => nodes.offered(node),
      raftIndexOf: (index) => index,
      nowMs: () => clock.nowMs,
    });
    let index = 0;
    const apply = (command: object, kind: string, details: Record<string, unknown>): void => {
      const data = bytes(JSON.stringify({ ...command, atMs: 1 }));
      index += 1;
      checker.durable('n1', [writeEntry({ index, term: 1, kind: entryKinds.command, data })]);
      checker.queued('n1', { type: 'report', report: report(index, kind, details) });
    };
    apply({ kind: 'groupSet', capabilities: ['gpu'] }, 'groupSet', { group: 'g', replicas: 3 });
    apply({ kind: 'agentsCreate', partition }, 'agentsCreated', { agents: ['g-1', 'g-2', 'g-3'] });
    return Object.assign(apply, { checker });
  }

  test('an agent with another partition policy than its group is a violation', () => {
    logOf('fenced');
    expect(() => logOf('autonomous')).toThrow('leaves g-1 autonomous, though its group is fenced');
  });

  test('the deletion of an older agent as surplus is a violation, unless a restore has hidden the ages', () => {
    const remove = (agent: string, surplusOf?: string, isRestored = false): void => {
      const apply = logOf();
      if (isRestored) apply({}, 'agentsRestoring', { agents: ['g-2'] });
      apply({ kind: 'groupScale' }, 'groupSet', { group: 'g', replicas: 2 });
      apply({ kind: 'agentDelete', surplusOf }, 'agentDeleted', { agent });
    };
    remove('g-3', 'g');
    remove('g-2');
    remove('g-2', 'g', true);
    expect(() => remove('g-2', 'g')).toThrow('deletes g-2 as surplus, though it is among the oldest 2');
  });

  test('a move against the requirements is a violation if it is for the group, or a drain had a suitable node', () => {
    const move = (target: string, why: object): void =>
      logOf()({ kind: 'migrationBegin', agent: 'g-1', target, ...why }, 'migrationBegun', { agent: 'g-1' });
    const drain = (reason: string) => ({ drains: true, decision: { ranked: [], rejected: [{ node: 'n2', reason }] } });
    move('n3', {});
    move('n2', drain('lacks npu'));
    move('n3', drain('is degraded'));
    expect(() => move('n3', drain('lacks npu'))).toThrow('drains g-1 to n3, which lacks gpu, though n2 suits');
    expect(() => move('n3', { group: 1 })).toThrow('moves g-1 for its group to n3, which lacks gpu');
  });

  test('a drain may pass over a suitable node that has lately suspected the host', () => {
    const drain = (accuser: string, afterMs: number): void => {
      const clock = { nowMs: 0 };
      const apply = logOf(undefined, clock);
      const body = { accuser, subject: 'n1', boot: 1, incarnation: 0, suspect: true, ttlMs: 5_000 };
      apply.checker.sent(accuser, 'c', { type: 'rumor', body });
      clock.nowMs = afterMs;
      const move = { agent: 'g-1', target: 'n3', drains: true, decision: { ranked: [{ node: 'n2' }], rejected: [] } };
      apply({ kind: 'migrationBegin', ...move }, 'migrationBegun', { agent: 'g-1', host: 'n1' });
    };
    drain('n2', 5_000);
    expect(() => drain('n2', 20_000)).toThrow('though n2 suits');
    expect(() => drain('n3', 5_000)).toThrow('though n2 suits');
  });
});
