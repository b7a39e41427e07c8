import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { Node } from '../../../../node/node.ts';
import { World } from '../../../../sim/world/world.ts';
import { Cluster } from '../../cluster.ts';

const put = (key: string): Operation => ({ type: 'kvPut', key, value: new Uint8Array(1) });

test('a node whose disk is an older copy answers nothing and exits', () => {
  const cluster = new Cluster('older copy').begin();
  const { leader, world } = cluster;
  const node = world.nodes.find((one) => one !== leader) ?? '';
  world.crash(node);
  const copy = world.host(node).disk.copy();
  world.restart(node);
  world.runFor(3_000);
  expect(cluster.ask(node, put('a'))?.ok).toBe(true);

  // The start from the copy has the same boot number as the one before.
  world.crash(node);
  world.host(node).disk.putBack(copy);
  world.restart(node);
  const asked = world.request(node, put('b'));
  world.runUntil(() => !world.running.includes(node), 20_000, 'its end');
  expect(asked.outcome?.ok).not.toBe(true);
  const known = cluster.ask(cluster.leader, { type: 'kvGet', key: 'b', consistency: 'linearizable' });
  expect(known).toMatchObject({ ok: false, error: { code: 'keyUnknown' } });
  expect(world.exits.at(-1)).toMatchObject({ node, code: 65 });
});

test('a node whose disk was copied while it was paused is refused by a node that saw none of the later writes', () => {
  const cluster = new Cluster('copied while it stood still', { nodes: 3 }).begin();
  const { leader, world } = cluster;
  const [copied = '', absent = ''] = world.nodes.filter((one) => one !== leader);
  world.pause(copied);
  const copy = world.host(copied).disk.copy();
  world.runFor(1_000);
  world.resume(copied);
  world.runFor(100);

  world.pause(absent);
  for (let key = 0; key < 20; key++) expect(cluster.ask(leader, put(`key-${key}`)).ok).toBe(true);
  for (const node of world.nodes) world.crash(node);
  world.host(copied).disk.putBack(copy);
  world.restart(copied);
  world.restart(absent);
  world.runUntil(() => !world.running.includes(copied), 20_000, 'its end');
  const reason = expect.stringMatching(`is an older copy.*${absent} knows`);
  expect(world.exits.at(-1)).toMatchObject({ node: copied, code: 65, reason });

  world.restart(leader);
  const found = cluster.ask(absent, { type: 'kvGet', key: 'key-19', consistency: 'linearizable' });
  expect(found.ok).toBe(true);
});

test('a copy of an idle disk is refused by a node that was away for the only write since', () => {
  const world = new World({ seed: 'copied while idle', nodes: 3 });
  const [copied = '', other = '', absent = ''] = world.nodes;
  const ask = (node: string, operation: Operation): boolean | undefined => {
    const asked = world.request(node, operation);
    world.runUntil(() => asked.outcome !== undefined, 20_000, 'an answer');
    return asked.outcome?.ok;
  };
  world.runFor(30_000);
  const copy = world.host(copied).disk.copy();
  // Only the periodic write of an idle node tells its disk from the copy now.
  world.runFor(15_000);
  world.crash(absent);
  world.runFor(3_000);
  expect(ask(other, put('a'))).toBe(true);

  for (const node of [copied, other]) world.crash(node);
  world.host(copied).disk.putBack(copy);
  for (const node of [copied, absent]) world.restart(node);
  world.runUntil(() => !world.running.includes(copied), 20_000, 'its end');
  expect(world.exits.at(-1)).toMatchObject({ node: copied, code: 65 });
  world.restart(other);
  expect(ask(absent, { type: 'kvGet', key: 'a', consistency: 'linearizable' })).toBe(true);
});

test.each(['refused each time', 'cut off'])('an older copy does not catch up by starts that are %s', (how) => {
  const cluster = new Cluster('started again and again', { nodes: 3 }).begin();
  const { leader, world } = cluster;
  const node = world.nodes.find((one) => one !== leader) ?? '';
  const { disk } = world.host(node);
  const copy = disk.copy();
  // The others know a later start than the one that was copied.
  world.crash(node);
  world.restart(node);
  world.runFor(3_000);
  expect(cluster.ask(node, put('a')).ok).toBe(true);
  world.runFor(1_000);
  world.crash(node);
  const { batch } = disk;
  disk.putBack(copy);

  const others = world.nodes.filter((one) => one !== node);
  if (how === 'cut off') for (const other of others) world.pause(other);
  while (disk.batch <= batch) {
    world.restart(node);
    world.runFor(300);
    world.crash(node);
  }
  if (how === 'cut off') for (const other of others) world.resume(other);
  world.restart(node);
  world.runUntil(() => !world.running.includes(node), 20_000, 'its end');
  expect(world.exits.at(-1)).toMatchObject({ node, code: 65, reason: expect.stringContaining(`write ${copy.batch},`) });
});

test('a complete disk is accepted after starts that only a minority has met', () => {
  const cluster = new Cluster('met by a minority', { nodes: 5, settings: { votersMax: 5 } }).begin();
  const { world } = cluster;
  const [node = '', , ...away] = world.nodes;
  for (const other of away) world.crash(other);
  for (let starts = 0; starts < 3; starts++) {
    world.crash(node);
    world.restart(node);
    world.runFor(7_000);
  }
  for (const other of away) world.restart(other);
  world.runFor(5_000);
  expect(cluster.ask(node, put('a')).ok).toBe(true);
  expect(world.exits).toEqual([]);
});

test('a disk that is replaced by an older copy, as in simulator runs, costs nothing that was acknowledged', () => {
  const cluster = new Cluster('older copy as a fault').begin();
  const { world, simulation } = cluster;
  simulation.director.strike({ kind: 'olderCopy', lastsMs: 2_500, draw: 5, atMs: 0 });
  world.runUntil(() => world.exits.length > 0, 10_000, 'the end of a node');
  expect(world.exits).toMatchObject([{ code: 65, reason: expect.stringContaining('older copy') }]);
  world.runUntil(() => world.gone.size === 1, 10_000, 'another machine in its place');
  cluster.finish();
});

test('a restarted non-voter is admitted only after a majority of the voters has compared its disk', () => {
  const cluster = new Cluster('compared by the leader alone', { nodes: 4, settings: { votersMax: 3 } }).begin();
  const { leader, world } = cluster;
  const node = world.nodes.find((one) => !cluster.simulation.ledger.voters.includes(one)) ?? '';
  const admissions = (): number =>
    world.reports.get(leader)?.filter(({ kind, details }) => kind === 'memberJoined' && details.node === node).length ??
    0;
  const before = admissions();
  world.crash(node);
  for (const other of world.nodes.filter((one) => one !== leader && one !== node)) {
    world.cut(node, other);
    world.cut(other, node);
  }
  world.restart(node);
  world.runFor(5_000);
  expect(admissions()).toBe(before);
  expect((world.host(node).node as Node).waitsFor()).toBe('a majority of the voters to check its data directory');

  world.heal();
  world.runUntil(() => admissions() > before, 10_000, 'its admission');
});
