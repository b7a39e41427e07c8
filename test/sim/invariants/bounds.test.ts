import { describe, expect, test } from 'vitest';
import type { Effect, Write } from '../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { Bounded, Compacted } from '../../../sim/invariants/bounds.ts';
import type { WorldOptions } from '../../../sim/world/world.ts';
import { connectFromFirst, scriptedWorld, send } from '../scripted-node.ts';
import { batchOf, message, putEntry } from './planted.ts';

describe('anytime-bounded', () => {
  /** A world in which n1 answers a request with these effects. */
  function asked(effects: Effect[], times = 1, options: Partial<WorldOptions> = {}): void {
    const { world } = scriptedWorld(
      (event, _at, init) => (event.type === 'request' ? effects : connectFromFirst(event, init)),
      options,
    );
    world.watch(new Bounded(world));
    world.run(1_000);
    for (let i = 0; i < times; i++) {
      world.request('n1', { type: 'status' });
      world.runFor(100);
    }
  }

  const many = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
  const persist: Effect = { type: 'persist', id: 1, writes: [] };
  const slow = { disk: { syncMsMin: 5_000, syncMsMax: 5_000, stallChance: 0 } };

  test('a busy node within its limits is accepted', () => {
    asked(
      many(1_500, (i) => send('n2', i)),
      20,
    );
    asked([persist, ...many(900, (i) => send('n2', i)), send('n2', 0, true)], 20, slow);
  });

  test('a node that floods the network is a violation', () => {
    expect(() =>
      asked(
        many(2_500, (i) => send('n2', i)),
        20,
      ),
    ).toThrow('n1 sent more than 20000 frames within a second, probe the last');
  });

  test('an ever longer queue of effects behind a disk is a violation', () => {
    const effects = [persist, ...many(1_100, (i) => send('n2', i)), send('n2', 0, true)];
    expect(() => asked(effects, 20, slow)).toThrow('effects wait for the disk of n1, at most 20000');
  });

  test('a disk that fills up with records is a violation', () => {
    const batch = (from: number): Effect => {
      const writes = many(4_000, (i) => ({ key: `k${from + i}`, value: new Uint8Array(1) }));
      return { type: 'persist', id: from, writes };
    };
    const fill = (batches: number): Effect[] => [
      ...many(batches, (i) => batch(4_000 * i)),
      ...many(256, (i) => send('n2', i)),
    ];
    expect(() => asked(fill(20))).not.toThrow();
    expect(() => asked(fill(26))).toThrow('the disk of n1 has 104000 records, at most 100000');
  });

  test('a message with too many rows is a violation, unless one row makes it large', () => {
    const { world } = scriptedWorld((event, _at, init) => connectFromFirst(event, init), {});
    const checker = new Bounded(world, { ...defaultSettings, stateChunkBytes: 100, copyPieceBytes: 300 });
    const sending = (count: number, length: number) => () => {
      const writes = batchOf((rows) => many(count, (i) => rows.put(String(i), new Uint8Array(length))));
      checker.sent('n1', '', { type: 'statePiece', body: { round: 1, to: new Uint8Array(), writes } });
    };
    expect(sending(9, 100)).not.toThrow();
    expect(sending(1, 10_000)).not.toThrow();
    expect(sending(20, 100)).toThrow(/bytes of rows in one statePiece, at most 1000/);
  });
});

describe('eventually-compacted', () => {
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
});
