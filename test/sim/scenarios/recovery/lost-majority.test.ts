import { expect, test } from 'vitest';
import { noBytes } from '../../../../node/core/primitives/bytes.ts';
import { awaitSettled } from '../../../../sim/checkers/eventually-settled.ts';
import { interruptCatchUp } from '../../../../sim/faults/disaster.ts';
import { inspect, recover } from '../../../../sim/run/disaster/command.ts';
import { World } from '../../../../sim/world/world.ts';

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
