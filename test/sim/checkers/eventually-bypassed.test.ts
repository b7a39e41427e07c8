import { expect, test } from 'vitest';
import { expectBypassed } from '../../../sim/checkers/eventually-bypassed.ts';
import { Cluster } from '../cluster.ts';

/** Breaks a link in a cluster whose nodes no longer receive the messages of this type. */
function breakLink(lost?: string, restartsEnd = false): void {
  const cluster = new Cluster('bypassed', { nodes: 5 }, { agents: 10, clients: 0 });
  const { world, simulation } = cluster;
  let hasBegun = false;
  cluster.loseMessages((type) => hasBegun && type === lost);
  const { agents } = cluster.begin();
  hasBegun = true;
  const { ledger } = simulation;
  const leader = () => cluster.leader;
  expectBypassed(world, { ledger, leader, agents, isEligible: () => true, restartsEnd, withinMs: 20_000 });
}

test('a healthy cluster works around a broken link', () => {
  expect(() => breakLink()).not.toThrow();
});

test('a healthy cluster works around a link that was broken before one end started', () => {
  expect(() => breakLink(undefined, true)).not.toThrow();
});

test.each([
  ['routed', /did not hold within 20000 ms: n. reads/],
  ['prepared', /did not hold within 20000 ms: .* leaves n./],
])('a cluster that loses each %s does not, which is a violation', (lost, violation) => {
  expect(() => breakLink(lost)).toThrow(violation);
});
