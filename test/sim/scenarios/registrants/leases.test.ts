import { describe, expect, test } from 'vitest';
import { type RegistrantView, registrantLimits } from '../../../../node/features/registrants/registrant.ts';
import type { Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { RegistrantProgram } from '../../../../sim/workloads/registrants/program.ts';
import type { RegistrantPrograms, RegistrantSettings } from '../../../../sim/workloads/registrants/programs.ts';
import { registrantsWorkload } from '../../../../sim/workloads/registrants/workload.ts';
import { Cluster } from '../../cluster.ts';

const leaseMs = 3_000;

/** A cluster with one active registrant, and no tasks, so that only the registrant can cause entries of the log. */
function registered(seed: string, nodes: number, reach: RegistrantSettings['reach'] = 'all') {
  const registrants = { programs: 1, leaseMs, reach, areFickle: false };
  const cluster = new Cluster(seed, { nodes, registrants, faultsMs: 0 }).begin();
  cluster.workload.stop();
  const programs = cluster.simulation.of(registrantsWorkload)?.registrants as RegistrantPrograms;
  programs.awaitActive(10_000);
  const kinds: string[] = [];
  cluster.world.watch({ reported: (_node, { kind }) => kinds.push(kind) });
  const read = (): Outcome<'registrants'> =>
    cluster.ask(cluster.world.running[0] ?? '', {
      type: 'registrants',
      consistency: 'leader',
    }) as Outcome<'registrants'>;
  const listed = (): RegistrantView[] => (read() as { result: RegistrantView[] }).result;
  return {
    cluster,
    world: cluster.world,
    programs,
    program: programs.programs[0] as RegistrantProgram,
    kinds,
    read,
    listed,
  };
}

describe('leases of registrants', () => {
  test('heartbeats bring the load to the leader, and write nothing into the log', () => {
    const { world, read } = registered('beats', 3);
    const before = read();
    world.runFor(4 * leaseMs);
    expect(read()).toMatchObject({
      asOf: { index: before.ok && before.asOf?.index },
      result: [{ state: 'active', score: 100, load: { cpu_usage_percent: expect.any(Number) } }],
    });
  });

  test('a silent registrant becomes inactive, and is active under its id once it beats again', () => {
    const { world, program, programs, kinds, listed } = registered('silent', 3);
    const { id } = program;
    program.isUp = false;
    world.runUntil(() => kinds.includes('registrantInactive'), leaseMs + 500);
    expect(listed()).toMatchObject([{ state: 'inactive', via: [], reason: expect.stringContaining('no heartbeat') }]);
    program.view = undefined;
    program.isUp = true;
    programs.awaitActive(leaseMs);
    expect(listed()).toMatchObject([{ id, state: 'active', reason: '' }]);
  });

  test('a new leader grants a full lease, and then lets it expire', () => {
    const { cluster, world, program, kinds } = registered('failover', 3);
    program.end();
    world.runFor(leaseMs / 2);
    world.crash(cluster.leader);
    world.runUntil(() => kinds.includes('leaderElected'), 5_000);
    const tookMs = world.runUntil(() => kinds.includes('registrantInactive'), leaseMs + 500);
    expect(tookMs).toBeGreaterThan(leaseMs - 100);
  });

  test('a cluster without a majority for longer than a lease lets none expire', () => {
    const { cluster, world, kinds, listed } = registered('outage', 3);
    world.partition(world.nodes.map((node) => [node]));
    world.runFor(3 * leaseMs);
    world.heal();
    cluster.settle();
    world.runFor(2 * leaseMs);
    expect(kinds).not.toContain('registrantInactive');
    expect(listed()).toMatchObject([{ state: 'active' }]);
  });

  test('a single node that stood still does not count that time against a lease', () => {
    const { world, program, kinds } = registered('stall', 1);
    program.isUp = false;
    world.pause('n1');
    world.runFor(3 * leaseMs);
    world.resume('n1');
    program.isUp = true;
    world.runFor(leaseMs);
    expect(kinds).not.toContain('registrantInactive');
  });

  test('a registrant that is inactive for an hour is forgotten', () => {
    const { world, program, kinds, listed } = registered('forgotten', 1);
    program.end();
    world.runFor(registrantLimits.forgottenAfterMs - leaseMs);
    expect(listed()).toHaveLength(1);
    world.runUntil(() => kinds.includes('registrantRemoved'), 3 * leaseMs);
    expect(listed()).toEqual([]);
  });
});

describe('the nodes that reach a registrant', () => {
  test.each(['someAllowed', 'someRouted'] as const)('via follows deaths and joins when the reach is %s', (reach) => {
    const { cluster, world, programs, listed } = registered(reach, 5, reach);
    expect(listed()[0]?.via.toSorted()).toEqual(['n1', 'n3', 'n5']);
    world.crash('n3');
    programs.awaitActive(15_000);
    expect(listed()[0]?.via.toSorted()).toEqual(['n1', 'n5']);
    for (let added = 0; added < 2; added++) world.addNode();
    world.runFor(10);
    programs.awaitActive(15_000);
    expect(listed()[0]?.via.toSorted()).toEqual(['n1', 'n5', 'n7']);
    expect(cluster.ask('n2', { type: 'registrantNetworks', consistency: 'leader' })).toMatchObject({
      result: ['10.99.0.0/24'],
    });
  });

  test('a registrant whose last node dies is registering until that node is back', () => {
    const { cluster, world, programs, program, listed } = registered('last', 3, 'someAllowed');
    cluster.ask(cluster.leader, { type: 'lead', node: 'n2' });
    world
      .host('n1')
      .allowRegistrants({ networks: ['10.0.0.0/8'], probe: () => ({ afterMs: 1, failure: { reason: 'no route' } }) });
    world.runUntil(() => program.view?.via.join() === 'n3', 15_000);
    world.crash('n3');
    world.runUntil(() => program.view?.state === 'registering', 15_000);
    expect(listed()).toMatchObject([{ via: [], reason: expect.stringMatching(/is gone|no route/) }]);
    world.crash('n1');
    world.restart('n3');
    programs.awaitActive(30_000);
  });
});
