import { expect, test } from 'vitest';
import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../../node/kernel/log/records.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import { encodeState } from '../../../../node/kernel/state/state-snapshot.ts';
import { clusterStateIndexOf, SoundSnapshot } from '../../../../sim/checkers/anytime/sound-snapshot.ts';
import { bytes, putEntry } from '../planted.ts';

interface State {
  index: number;
  value?: string;
}

const indexOf = (data: Uint8Array): number => (JSON.parse(new TextDecoder().decode(data)) as State).index;

/** Writes a snapshot of `index` with this text as its data. */
function write(
  checker: SoundSnapshot,
  node: string,
  index: number,
  data: string,
  base = { index, term: 1 },
  log: Write[] = [],
): void {
  const configuration = { voters: ['n1'], learners: [] };
  const writes: Write[] = [
    writeJson(keys.snapshot, { index, term: 1, configuration, base, parts: 1 }),
    { key: keys.snapshotPart(0), value: bytes(data) },
    ...log,
  ];
  checker.durable(node, writes, (key) => writes.findLast((one) => one.key === key)?.value);
}

const stateOf = (index: number, value = ''): string => JSON.stringify({ index, value });

test('all snapshots of an index have the same data', () => {
  const checker = new SoundSnapshot(indexOf);
  write(checker, 'n1', 5, stateOf(5));
  write(checker, 'n2', 6, stateOf(6, 'later'));
  expect(() => write(checker, 'n2', 5, stateOf(5))).not.toThrow();
  expect(() => write(checker, 'n3', 5, stateOf(5, 'other'))).toThrow('the snapshots of n1 and n3 differ');
});

test('a snapshot that contains the state of another index, or that cannot be read, is a violation', () => {
  const checker = new SoundSnapshot(indexOf);
  expect(() => write(checker, 'n1', 5, stateOf(6))).toThrow('n1 has the state of 6 as a snapshot of 5');
  expect(() => write(checker, 'n1', 5, 'half of {')).toThrow('cannot be read');
});

test('the log has the term of the snapshot at its index', () => {
  const withLog = (index: number, term: number, log?: Write[]) => () =>
    write(new SoundSnapshot(indexOf), 'n1', 5, stateOf(5), { index, term }, log);
  expect(withLog(4, 1, [putEntry(5, 1)])).not.toThrow();
  expect(withLog(4, 1, [putEntry(5, 2)])).toThrow('its log has term 2 there');
  expect(withLog(5, 2)).toThrow('its log has term 2 there');
  expect(withLog(4, 1)).toThrow('its log has no entry there');
});

test('the index of a cluster state is that of Raft, without the skipped ones', () => {
  const state = new ClusterState();
  state.index = 12;
  expect(clusterStateIndexOf(encodeState(state))).toBe(12);
  state.skipped = 5;
  expect(clusterStateIndexOf(encodeState(state))).toBe(7);
});
