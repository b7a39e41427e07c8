import { expect, test } from 'vitest';
import type { Effect, Write } from '../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import { Compacted } from '../../../sim/checkers/eventually-compacted.ts';
import { scriptedWorld } from '../scripted-node.ts';
import { message, putEntry } from './planted.ts';

const entries = (from: number, to: number): Write[] =>
  Array.from({ length: to - from + 1 }, (_, i) => putEntry(from + i, 1));
const configuration = { voters: ['n1'], learners: [] };
const snapshot = (index: number): Write =>
  writeJson(keys.snapshot, { index, term: 1, configuration, base: { index, term: 1 }, parts: 0 });

/** n1 writes these records, with a snapshot due after 10 entries and 5 entries kept. */
function judge(writes: Write[], afterwards: (checker: Compacted, node: string) => void = () => {}): void {
  const { world } = scriptedWorld(
    (event): Effect[] => (event.type === 'request' ? [{ type: 'persist', id: 1, writes }] : []),
    {},
  );
  const checker = new Compacted(world, { compactEntries: 10, keptEntries: 5 });
  world.watch(checker);
  world.run(1_000);
  world.request('n1', { type: 'status' });
  world.runFor(500);
  afterwards(checker, 'n1');
  checker.await(1, 1_000);
}

test('a log that grows without a snapshot is a violation', () => {
  judge(entries(1, 26));
  expect(() => judge(entries(1, 27))).toThrow('n1 has 27 log entries after its snapshot, at most 26');
  expect(() => judge([snapshot(50), ...entries(51, 90)])).toThrow('n1 has 40 log entries after its snapshot');
});

test('entries that came during the last compaction may stay', () => {
  judge([...entries(46, 90), snapshot(50)]);
});

test('entries that a snapshot covers are a violation, unless the node has restarted or has sent a snapshot', () => {
  const writes = [...entries(45, 50), snapshot(50)];
  expect(() => judge(writes)).toThrow('n1 has 6 log entries that its snapshot covers, at most 5');
  judge(writes, (checker, node) => checker.started(node));
  judge(writes, (checker, node) => checker.sent(node, 'c', message('snapshotChunk')));
});
