import { readFileSync } from 'node:fs';
import { brotliDecompressSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { entryKinds } from '../../consensus/entry.ts';
import { access } from '../../node/features/access/module.ts';
import { trailOf } from '../../node/features/observability/audit-trail.ts';
import { firstLogVersion } from '../../node/kernel/model/settings.ts';
import { applyOnce } from '../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../node/kernel/state/cluster-state.ts';
import { type CommandOf, encodeCommand } from '../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../node/kernel/state/state-snapshot.ts';
import { fromBytes, toBytes } from '../../node/lib/text.ts';
import { replayEntry } from '../../node/migrations/log.ts';
import { migrateSnapshot } from '../../node/migrations/snapshots.ts';
import { modules } from '../../node/modules.ts';
import type { OldLogs } from './record-logs.ts';

const logs: OldLogs = JSON.parse(
  brotliDecompressSync(readFileSync(new URL('old-logs.json.br', import.meta.url))).toString(),
);

function loaded(snapshot: Uint8Array): ClusterState {
  const state = new ClusterState(modules);
  loadState(state, migrateSnapshot(snapshot));
  return state;
}

function replay(state: ClusterState, entries: readonly (string | Uint8Array)[]): ClusterState {
  for (const entry of entries) {
    const data = typeof entry === 'string' ? toBytes(entry) : entry;
    replayEntry(state, { index: state.raftIndex + 1, term: 1, kind: entryKinds.command, data });
  }
  return state;
}

const textOf = (state: ClusterState): string => fromBytes(encodeState(state).subarray(4));
const oldState = (name: string): ClusterState => loaded(Buffer.from(logs[name]?.snapshot ?? '', 'latin1'));

describe.each(Object.entries(logs))('a log of eefb72b7 with %s', (name, { commands }) => {
  test('replays to the state in the snapshot that eefb72b7 made of it', () => {
    expect(textOf(replay(new ClusterState(modules), commands))).toBe(textOf(oldState(name)));
  });

  test('replays to that state also from a snapshot that this release took among the old entries', () => {
    for (let cut = Math.max(0, commands.length - 50); cut < commands.length; cut++) {
      if (commands.length > 100 && cut < commands.length - 3) continue;
      const snapshot = encodeState(replay(new ClusterState(modules), commands.slice(0, cut)));
      expect(textOf(replay(loaded(snapshot), commands.slice(cut)))).toBe(textOf(oldState(name)));
    }
  });

  test('would lead to another state by the present rules', () => {
    const [state, old] = [new ClusterState(modules), oldState(name)];
    for (const command of commands) applyOnce(state, JSON.parse(command), ++state.index);
    state.logVersion = old.logVersion;
    expect(textOf(state) === textOf(old)).toBe(false);
  });
});

test('the first command of this release ends the old rules, and a key between old entries does not', () => {
  const state = oldState('deployments that return to kept code');
  replay(state, [encodeCommand({ kind: 'kvPut', key: 'k', value: Uint8Array.of(1), atMs: 0 }, modules)]);
  expect(state.logVersion).toBe(6);
  const spec = { agentType: 't', source: 'v2', strategy: 'least_loaded', capabilities: [], holders: 1 };
  const { lastVersion } = state.types.get('t') ?? {};
  replay(state, [encodeCommand({ kind: 'groupSet', group: 'h', replicas: 0, ...spec, atMs: 0 }, modules)]);
  expect([state.logVersion, state.types.get('t')?.lastVersion]).toEqual([firstLogVersion, lastVersion]);
});

describe('a batch of joins', () => {
  const profile = { name: 'n', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1, logVersion: 99 };
  const batchOf = (count: number): CommandOf<'membersJoin'> => ({
    kind: 'membersJoin',
    joiners: Array.from({ length: count }, (_, at) => ({ node: `new${at}`, boot: 1, start: `start${at}`, profile })),
    atMs: 0,
  });

  test("of this release is admitted beyond the first release's limit of 1,000 members", () => {
    const state = replay(new ClusterState(modules), [encodeCommand(batchOf(1_002), modules)]);
    expect(state.members.size).toBe(1_002);
  });

  test('of this release keeps a raised cluster version', () => {
    const version = firstLogVersion + 1;
    const raise = encodeCommand({ kind: 'logVersionRaise', version, atMs: 0 }, modules);
    const state = replay(new ClusterState(modules), [raise, encodeCommand(batchOf(2), modules)]);
    expect(state.logVersion).toBe(version);
  });

  test('of eefb72b7 does not end the old rules', () => {
    const state = replay(oldState('deployments that return to kept code'), [JSON.stringify(batchOf(2))]);
    expect([state.logVersion, state.members.has('new1')]).toEqual([6, true]);
  });
});

/** Loads a snapshot of format 1 with other fields in its head. */
function oldStateWith(fields: object): ClusterState {
  const old = Buffer.from(logs['the first limit of agents']?.snapshot ?? '', 'latin1');
  const headEnd = 4 + old.readUint32BE();
  const head = toBytes(JSON.stringify({ ...JSON.parse(old.toString('utf8', 4, headEnd)), ...fields }));
  const length = Buffer.alloc(4);
  length.writeUint32BE(head.byteLength);
  return loaded(Buffer.concat([length, head, old.subarray(headEnd)]));
}

test('a snapshot of the first release has no audit trail, which has a gap up to its index', () => {
  const state = oldStateWith({ trail: undefined });
  expect([state.logVersion, trailOf(loaded(encodeState(state))).page({}, 1).gapThrough]).toEqual([1, state.index]);
});

test('a snapshot of format 1 keeps its invitations, grants and removals', () => {
  const invitation = {
    id: 'i',
    secretHash: 'a',
    uses: 2,
    mayVote: false,
    invitedBy: 'ann',
    expiresMs: 9,
    admitted: ['n7'],
  };
  const grants = [['n7', { name: 'guest', invitation: 'i', invitedBy: 'ann', redeemedMs: 1, mayVote: false }]];
  const removals = [['n8', { name: 'stolen', removedBy: 'ann', removedMs: 2 }]];
  const state = loaded(encodeState(oldStateWith({ admissions: { invitations: [invitation], grants, removals } })));
  expect([[...state.of(access)], state.admissions.encode()]).toEqual([[['i', invitation]], { grants, removals }]);
});

test('a snapshot of the present format is left as it is, and one of a later format is refused', () => {
  const snapshot = encodeState(new ClusterState(modules));
  expect(migrateSnapshot(snapshot)).toBe(snapshot);
  const later = Buffer.from(
    Buffer.from(snapshot)
      .toString('latin1')
      .replace(/"format":\d/, '"format":9'),
    'latin1',
  );
  expect(() => loaded(later)).toThrow('unknown format 9');
});
