import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { entryKinds } from '../../../consensus/entry.ts';
import { Sessions } from '../../../consensus/sessions.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { keys, writeEntry, writeJson } from '../../../node/kernel/log/records.ts';
import { applyOnce } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { type Command, encodeCommand } from '../../../node/kernel/state/command.ts';
import { encodeState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';
import { profileOf } from '../../../sim/engine/reach.ts';
import { clusterStateIndexOf, SoundSnapshot, WholeSnapshot } from '../../../sim/invariants/snapshots.ts';
import { bytes, putEntry, putVoters } from './planted.ts';

describe('anytime-sound-snapshot', () => {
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
});

describe('anytime-whole-snapshot', () => {
  const put = (value: string): Command => ({ kind: 'kvPut', key: 'k', value: bytes(value), atMs: 0 });
  const putCommand = (term: number, command: Command, index = 2): Write =>
    writeEntry({ index, term, kind: entryKinds.command, data: encodeCommand(command, modules) });

  function writeSnapshot(checker: WholeSnapshot, state: ClusterState): void {
    const place = { index: state.index, term: 2 };
    const writes: Write[] = [
      writeJson(keys.snapshot, { ...place, configuration: { voters: ['n1'], learners: [] }, base: place, parts: 1 }),
      { key: keys.snapshotPart(0), value: encodeState(state) },
    ];
    checker.durable('n1', writes, (key) => writes.find((write) => write.key === key)?.value);
  }

  /** Judges a snapshot of two committed entries, after `spoil` has changed its state. Another disk has a rival entry. */
  function judge(spoil: (state: ClusterState) => void, committedTerms = [1, 2]): void {
    const checker = new WholeSnapshot((index) => committedTerms[index - 1]);
    const state = new ClusterState(modules);
    state.configure(['n1'], 1);
    state.index = 2;
    applyOnce(state, put('committed'), 2);
    spoil(state);
    checker.durable('n1', [putVoters(1, 1, ['n1']), putCommand(2, put('committed'))], () => undefined);
    checker.durable('n2', [putCommand(3, put('of a rival'))], () => undefined);
    writeSnapshot(checker, state);
  }

  test('a snapshot of the state that the committed entries lead to is no violation', () => {
    expect(() => judge(() => {})).not.toThrow();
  });

  test.each<[string, (state: ClusterState) => void, string]>([
    ['lacks a record', (state) => state.voters.clear(), 'voters.0 is missing; the log leads to ["n1"'],
    [
      'has a field that no entry has set',
      (state) => void (state.placedIndex = 2),
      'placedIndex is 2; the log leads to 0',
    ],
    ['has a session in a private table', (state) => state.sessions.open('s', 2), 'sessions.encoded'],
    [
      'has an uncommitted value',
      (state) => applyOnce(state, put('of a rival'), 2),
      'kv.byKey.0.1.value has other bytes',
    ],
  ])('a snapshot that %s is a violation, although no other node has a better one', (_, spoil, text) => {
    expect(() => judge(spoil)).toThrow(`in the snapshot of n1 of index 2, ${text}`);
  });

  test('a snapshot is not judged before its entries are known to be committed', () => {
    expect(() => judge((state) => state.voters.clear(), [1])).not.toThrow();
  });

  test('a table that leaves something out of its encoding is a violation when a later entry needs it', () => {
    const run = (): void => {
      const checker = new WholeSnapshot((index) => Math.min(index, 2));
      const state = new ClusterState(modules);
      state.configure(['n1'], 1);
      checker.durable('n1', [putVoters(1, 1, ['n1'])], () => undefined);
      const commands: Command[] = [
        { kind: 'memberJoin', node: 'n1', boot: 1, start: '1', profile: profileOf('n1', 0), atMs: 0 },
        { ...put('in the session of n1'), by: { session: '2', serial: 1, lowest: 1 } },
      ];
      for (const [at, command] of commands.entries()) {
        state.index = at + 2;
        applyOnce(state, command, state.index);
        checker.durable('n1', [putCommand(2, command, state.index)], () => undefined);
        writeSnapshot(checker, state);
      }
    };
    run();
    const encode = vi.spyOn(Sessions.prototype, 'encode').mockReturnValue([]);
    onTestFinished(() => encode.mockRestore());
    expect(run).toThrow('after the snapshot of n1 of index 2, the outcome of entry 3.0.result.ok is false');
  });
});
