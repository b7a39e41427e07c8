import { expect, test } from 'vitest';
import type { Report } from '../../../node/kernel/interface/report.ts';
import { Spread } from '../../../sim/checkers/eventually-spread.ts';
import { spreadType } from '../../../sim/clients/spread-agents.ts';
import { activated, joined, ledgerOf, placed, report } from './planted.ts';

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
  const decide = (kind: string, details: Record<string, unknown>): void => see(report(ledger.index + 1, kind, details));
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
