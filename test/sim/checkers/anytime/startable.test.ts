import { expect, test } from 'vitest';
import { StateBytes } from '../../../../node/agents/replication/state-bytes.ts';
import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../../node/kernel/log/records.ts';
import { Node } from '../../../../node/node.ts';
import { Startable } from '../../../../sim/checkers/anytime/startable.ts';
import { Random } from '../../../../sim/engine/random.ts';
import { scriptedWorld } from '../../scripted-node.ts';
import { bytes, putEntry, putHolder } from '../planted.ts';

/** A world in which each node has written this batch. */
function written(...writes: Write[]) {
  const { world } = scriptedWorld((event) => (event.type === 'wake' ? [{ type: 'persist', id: 1, writes }] : []));
  const checker = new Startable(world, (init) => new Node(init));
  world.watch(checker);
  world.run(1_000);
  return { world, checker };
}

const term = writeJson(keys.hardState, { term: 1, vote: '' });
const { checksum } = StateBytes.of(bytes('state'), 1_024);
const whole = putHolder('a', 1, 1, 5, 'state', checksum);
const torn = putHolder('a', 1, 1, 5, 'other', checksum);

test('nodes that end with whole records are accepted', () => {
  const { world, checker } = written(term, whole, putEntry(1, 1), putEntry(2, 1));
  world.crash('n1');
  checker.finish();
});

test('a node that ends with records from which none can start is a violation', () => {
  const { world } = written(torn);
  const what = 'n1 cannot start from its own disk: the state of a on the disk is not what was written as step 5';
  expect(() => world.crash('n1')).toThrow(what);
});

test('at the end, nodes that still run are judged as well', () => {
  const { checker } = written(term, putEntry(1, 1), putEntry(3, 1));
  expect(() => checker.finish()).toThrow('n1 cannot start from its own disk');
});

test('records that a fault has changed are left to the store', () => {
  const { world, checker } = written(torn);
  for (const node of world.nodes) world.host(node).disk.rot(new Random(node));
  checker.finish();
});
