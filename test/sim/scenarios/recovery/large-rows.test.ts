import { expect, test } from 'vitest';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agent = 'large';

const programOf = (bytes: number): Program => ({
  start: (_context, state = toBytes(`"${'a'.repeat(bytes)}"`)) => ({
    state,
    handle: (payload) => ({ ok: true, value: payload, state }),
  }),
});

/** An agent with a state of that size. By its strategy alone, its next host would be a node without a replica. */
function begin(bytes: number, parts: Partial<Plan> = {}) {
  const large = programOf(bytes);
  const cluster = new Cluster('large rows', { nodes: 7, ...parts }, { agents: 1, clients: 0 }, { large }).begin();
  const { world, simulation } = cluster;
  cluster.ask(cluster.leader, deployment(agent, { agentType: 'large', source: 'simulated', strategy: 'round_robin' }));
  const record = () => simulation.ledger.agents.get(agent);
  const holders = (): readonly string[] => record()?.active?.holders ?? [];
  const isStored = (node: string): boolean => world.host(node).disk.rows.tables().includes(agent);
  world.runUntil(() => holders().length === 3 && holders().every(isStored), 60_000, 'three replicas');
  // Each placement moves the turn on.
  for (const name of ['b', 'c', 'd']) cluster.ask(cluster.leader, deployment(name));
  world.runFor(2_000);
  return { cluster, world, record, holders };
}

test('an agent with many rows fails over to one of its replicas', () => {
  const { cluster, world, record, holders } = begin(17 * 2 ** 20);
  const before = holders();
  const host = cluster.hostOf(agent);
  world.crash(host);
  world.runUntil(() => record()?.active?.host !== host, 30_000, 'another host');
  expect(before).toContain(record()?.active?.host);
});

test('an agent with many rows answers while its only replica gets two others', () => {
  const programs = { large: programOf(17 * 2 ** 20) };
  const cluster = new Cluster('learners', { nodes: 3 }, { agents: 1, clients: 0 }, programs).begin();
  const { world, simulation, leader: host } = cluster;
  const others = world.nodes.filter((node) => node !== host);
  for (const node of others) cluster.ask(host, { type: 'drain', node });
  cluster.ask(host, deployment(agent, { agentType: 'large', source: 'simulated' }));
  const holders = (): readonly string[] => simulation.ledger.agents.get(agent)?.active?.holders ?? [];
  world.runUntil(() => world.host(host).disk.rows.head(agent) !== undefined, 60_000, 'a table');
  expect(holders()).toEqual([host]);
  for (const node of others) world.network.slow(node, host, 30);
  for (const node of others) cluster.ask(host, { type: 'undrain', node });
  let duringCopy = 0;
  const isCopying = (node: string): boolean => world.host(node).disk.replicas.get(agent)?.isComplete === false;
  for (let count = 0; holders().length < 3 && count < 200; count++) {
    const outcome = cluster.ask(host, { type: 'task', agent, task: `t${count}`, payload: toBytes('1'), ttlMs: 30_000 });
    if (outcome.ok && others.every(isCopying)) duringCopy += 1;
    world.runFor(250);
  }
  expect([holders().length, duringCopy > 3]).toEqual([3, true]);
});

test('a new host keeps its placement for as long as its copy gets on', () => {
  const settings = { recoveryTimeoutMs: 6_000, stateChunkBytes: 1_000, copyPieceBytes: 1_000, keptStepsMsMax: 300 };
  const { cluster, world, record, holders } = begin(120_000, { settings: { ...settings, foldBytes: 1 } });
  const before = holders();
  const host = cluster.hostOf(agent);
  world.crash(host);
  world.runUntil(() => record()?.placement?.host !== host, 30_000, 'another host');
  const { epoch, host: next = '' } = record()?.placement ?? {};
  expect(before).not.toContain(next);
  for (const source of before) world.network.slow(next, source, 150);
  const tookMs = world.runUntil(() => record()?.active?.host !== host, 120_000, 'an active epoch');
  expect([record()?.active?.epoch, tookMs > 2 * settings.recoveryTimeoutMs]).toEqual([epoch, true]);
});
