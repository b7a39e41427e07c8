import { expect, test } from 'vitest';
import { readSurvivor, redeployedOf } from '../../../../node/features/backup/host/recover/survivor.ts';
import { noBytes, toBytes } from '../../../../node/lib/text.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { inspect, recover } from '../../../../sim/workloads/recovery/command.ts';
import { interruptCatchUp } from '../../../../sim/workloads/recovery/faults.ts';
import { LostHistory, Promises } from '../../../../sim/workloads/recovery/promises.ts';
import { World } from '../../../../sim/world/world.ts';
import { Cluster, deployment } from '../../cluster.ts';

const withinMs = 30_000;

/** Writes keys through a node, and waits for the answers. */
function put(world: World, node: string, keys: readonly string[]): void {
  const asked = keys.map((key) => world.request(node, { type: 'kvPut', key, value: noBytes }));
  world.runUntil(() => asked.every(({ outcome }) => outcome?.ok), withinMs, 'the writes');
}

test('a survivor that was once the only voter does not lead the recovered cluster with a part of its log', () => {
  const world = new World({ seed: 'once alone', nodes: 1, expect: 1 });
  awaitSettled(world, [], withinMs);
  // More entries than one message carries.
  put(
    world,
    'n1',
    Array.from({ length: 300 }, (_, at) => `early-${at}`),
  );
  for (let added = 0; added < 4; added++) world.addNode();
  world.runFor(1_000);
  awaitSettled(world, { wanted: [], votersMax: 5 }, withinMs);
  world.crash('n1');
  put(world, 'n2', ['late']);
  for (const node of world.nodes) world.crash(node);
  world.runFor(1_000);

  const { best, command = [] } = inspect(world, ['n1', 'n2']);
  expect(best?.node).toBe('n2');
  recover(world, command, false);
  interruptCatchUp(world, 'n2', 3_000);
  for (const node of ['n1', 'n2']) world.restart(node);
  world.runFor(5_000);
  awaitSettled(world, [], withinMs);

  const read = world.request('n1', { type: 'kvGet', key: 'late', consistency: 'linearizable' });
  world.runUntil(() => read.state !== 'waiting', withinMs);
  expect(read.outcome).toMatchObject({ ok: true });
});

/** Loses all nodes but one, which has a replica of the second agent `x`, and a log that ends with the first. */
function loseRedeployment(settings = {}) {
  const cluster = new Cluster('redeployed', { nodes: 3, settings }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const { ledger } = cluster.simulation.losses;
  cluster.ask(leader, deployment('x'));
  world.runFor(300);
  const history = new LostHistory(ledger);
  world.dismissObservers();
  world.watch(history);
  // The survivor gets replicas, but no more of the log.
  const [survivor = ''] = world.nodes.filter((node) => node !== leader && node !== cluster.hostOf('x'));
  const send = world.network.send.bind(world.network);
  world.network.send = (from, to, bytes, type, ...rest) => {
    if (to !== survivor || type !== 'appendRequest') send(from, to, bytes, type, ...rest);
  };
  cluster.ask(leader, { type: 'delete', agent: 'x' });
  cluster.ask(leader, deployment('x'));
  const task = { type: 'task', agent: 'x', task: 't', payload: toBytes('{"serial":777}'), ttlMs: 20_000 } as const;
  expect(cluster.ask(leader, task).ok).toBe(true);
  world.runFor(100);
  for (const node of world.nodes) world.crash(node);
  world.runFor(1_000);
  world.network.send = send;
  return { cluster, world, history, survivor, task };
}

test.each([
  ['in one message', {}],
  ['in parts', { stateChunkBytes: 2 }],
])('an agent does not continue with the state of its successor, which was copied %s', (_, settings) => {
  const { cluster, world, history, survivor } = loseRedeployment(settings);
  const remains = { history, best: survivor, survivors: [survivor], counters: [], acceptsOlderState: true };
  const promises = new Promises(world, remains);
  const { command = [] } = inspect(world, [survivor]);
  expect(() => recover(world, command, true)).toThrow(/created x again/);
  const { index } = recover(world, [...command, '--redeployed', 'delete'], true);
  // Without the deletion, the checker would not let the agent be placed.
  const placed = { index, atMs: 0, kind: 'agentPlaced', text: '', details: { agent: 'x' } };
  expect(() => promises.reported(survivor, placed)).toThrow("its successor's state");
  world.watch(promises);
  world.restart(survivor);
  awaitSettled(world, cluster.agents, withinMs);
  expect(promises.fates.get('x')).toBe('is deleted');
  // The deletion waits for the lost replicas to count as sealed.
  world.runFor(9_000);
  expect(cluster.ask(survivor, deployment('x'))).toMatchObject({ ok: true });
});

test('a redeployed agent that is kept continues with the newer state, and a second recovery takes that for its own', () => {
  const { cluster, world, history, survivor, task } = loseRedeployment();
  const remains = { history, best: survivor, survivors: [survivor], counters: ['x'], acceptsOlderState: true };
  // The checker would not accept an empty state, or that of the first `x`.
  const promises = new Promises(world, { ...remains, keepsRedeployed: true });
  expect(promises.whatIsWrongWith('x', {})).toContain('such as 777');
  recover(world, [...(inspect(world, [survivor]).command ?? []), '--redeployed', 'keep'], true);
  world.restart(survivor);
  awaitSettled(world, [...cluster.agents, 'x'], withinMs);
  const next = { ...task, task: 'next', payload: toBytes('{"serial":778}') };
  expect(cluster.ask(survivor, next)).toMatchObject({ result: { value: toBytes('{"total":2}') } });
  world.crash(survivor);
  const stored = readSurvivor('', survivor, world.host(survivor).disk.load());
  expect(redeployedOf(stored, [stored])).toEqual([]);
});
