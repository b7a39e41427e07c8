import { expect, test } from 'vitest';
import { RegistrantProbes } from '../../../node/features/registrants/probes.ts';
import type { ReachFailure } from '../../../node/features/registrants/registrant.ts';
import { registrantsOf } from '../../../node/features/registrants/state.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Done, Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { Profile } from '../../../node/kernel/wire/message.ts';
import { networks, RemoteLog } from './remote-log.ts';

const old = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7', 'n8'];
const offering = (offer: object) => ({ offer: { labels: [], taints: [], dedicated: [], capacity: [], ...offer } });

/** A registrant whose `via` is full of the old nodes, and two more nodes that may call it. */
function fullVia(ofOld: Partial<Profile> = {}, ofNew: Partial<Profile> = {}) {
  const log = new RemoteLog();
  for (const node of old) log.join(node, ofOld);
  for (const node of ['new1', 'new2']) log.join(node, ofNew);
  const id = log.register('p', old);
  const reports: Operation[] = [];
  const ask = (operation: Operation, done: Done): void => {
    reports.push(operation);
    if (operation.type === 'reportReach') done(log.apply({ ...operation, kind: 'registrantReach' }) as Outcome);
  };
  const nodes = [...old, 'new1', 'new2'].map((self) => {
    const context = { self, boot: 1, nowMs: 0, out: [] as unknown[] };
    const probes = new RegistrantProbes(context as unknown as Context, log.state, ask);
    probes.onNetworks(networks);
    return { context, probes };
  });
  /** Lets all nodes probe for a minute, and returns those that did. The probes of the new nodes end with `failure`. */
  const probe = (failure?: ReachFailure): string[] => {
    const probers = new Set<string>();
    for (let second = 0; second < 60; second++) {
      for (const { context, probes } of nodes) {
        context.nowMs += 1_000;
        probes.tick();
      }
      for (const { context, probes } of nodes.filter((node) => node.context.out.splice(0).length > 0)) {
        probers.add(context.self);
        probes.onProbed(id, old.includes(context.self) ? undefined : failure);
      }
    }
    return [...probers];
  };
  const drainOld = (): void => {
    for (const node of old) log.apply({ kind: 'drainBegin', node, boot: undefined, deadlineMs: undefined });
  };
  const host = (hosts: readonly string[]): void => {
    for (const [at, node] of hosts.entries()) log.run(`a${at}`, id, node);
  };
  const lost = () => [...log.state.agents.values()].flatMap(({ placement }) => (placement?.lost ? placement.host : []));
  return { probe, drainOld, host, lost, reports, via: () => registrantsOf(log.state).get(id)?.via };
}

const replacing = (node: string): string[] => [...old.filter((other) => other !== node), 'new1'];

test('further nodes do not probe a registrant while one of those that reach it takes agents', () => {
  const { probe, host } = fullVia({ agentsMax: 1 });
  host(old.slice(1));
  expect(probe()).toEqual(old);
});

test.each([
  ['full', { agentsMax: 0 }],
  ['tainted', offering({ taints: ['gpu'] })],
  ['dedicated', offering({ dedicated: ['other'] })],
])('one node takes the place of another if all that reach a registrant are %s', (_, profile) => {
  const { probe, via, reports } = fullVia(profile);
  probe();
  expect([via(), reports.length]).toEqual([replacing('n1'), 2]);
});

test('a draining node without agents in the registrant is replaced first', () => {
  const { probe, via, host, drainOld, lost } = fullVia();
  host(old.filter((node) => node !== 'n5'));
  drainOld();
  probe();
  expect([via(), lost()]).toEqual([replacing('n5'), []]);
});

test('if all draining nodes have agents in the registrant, the one with the fewest is replaced', () => {
  const { probe, via, host, drainOld, lost } = fullVia();
  host([...old, ...old.filter((node) => node !== 'n3')]);
  drainOld();
  probe();
  expect([via(), lost()]).toEqual([replacing('n3'), ['n3']]);
});

test.each([
  ['is dedicated to another type', offering({ dedicated: ['gpu'] })],
  ['has too little room', { agentsMax: 1 }],
])('draining nodes keep their agents in the registrant if the node that could enter %s', (_, profile) => {
  const { probe, via, host, drainOld, lost } = fullVia({}, profile);
  host([...old, ...old]);
  drainOld();
  probe();
  expect([via(), lost()]).toEqual([old, []]);
});

test('a full node keeps its agents in the registrant', () => {
  const { probe, host } = fullVia({ agentsMax: 1 });
  host(old);
  expect(probe()).toEqual(old);
});

test('a node that does not reach the registrant replaces none', () => {
  const { probe, drainOld, reports } = fullVia();
  drainOld();
  probe({ reason: 'no route' });
  expect(reports).toEqual([]);
});
