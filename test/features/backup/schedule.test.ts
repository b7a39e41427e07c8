import { createReadStream } from 'node:fs';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readBackup, summarizeBackup } from '../../../node/features/backup/host/file/records.ts';
import { backupName } from '../../../node/features/backup/host/file/store.ts';
import { createNodeBackups } from '../../../node/features/backup/host/node-backups.ts';
import { dueMsOf, type ScheduleHost, takeNextBackup } from '../../../node/features/backup/host/scheduled-backup.ts';
import { BackupsOnDemand } from '../../../node/features/backup/host.ts';
import type { BackupSchedule, ScheduledBackups } from '../../../node/features/backup/state.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { cutOf } from './cut.ts';

const hour = 3_600_000;
let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'conclave-schedule-'));
});
afterEach(() => rm(folder, { recursive: true }));

function scheduled(changes: Partial<BackupSchedule> = {}, doneThroughMs = 0): ScheduledBackups {
  const schedule = { when: { everyMs: hour }, to: folder, keep: 2, encrypt: false, partial: false, ...changes };
  return { schedule, setMs: 0, doneThroughMs, wholeMs: 0 };
}

/** A leader whose clock moves only in pauses. `before` may answer an operation itself. */
function leader(before: (operation: Operation) => Outcome | undefined = () => undefined, secrets = {}) {
  const answers = cutOf([Buffer.from('a state')]);
  const seen = { nowMs: 0, asked: [] as Operation[] };
  const host: ScheduleHost = {
    async ask(operation) {
      seen.asked.push(operation);
      const answer = (answers as Record<string, (operation: Operation) => unknown>)[operation.type];
      return before(operation) ?? ({ ok: true, result: answer?.(operation) ?? {} } as Outcome);
    },
    keys: () => ({ tokenPublicKeysPem: '' }),
    release: '0.1.0',
    secrets: async () => secrets,
    warn: () => undefined,
    nowMs: () => seen.nowMs,
    pause: async (ms) => void (seen.nowMs += ms),
  };
  const of = (type: string) => seen.asked.filter((operation) => operation.type === type);
  return { host, seen, of };
}

const never = new AbortController().signal;
const refused: Outcome = { ok: false, error: { code: 'backupFailed', message: 'n2 does not answer', details: {} } };

describe('the time that is due', () => {
  const due = (when: BackupSchedule['when'], done: string, now = done): string =>
    new Date(dueMsOf(scheduled({ when }, Date.parse(done)), Date.parse(now)) ?? 0).toISOString().slice(0, 16);

  it('follows the time zone across the change to summer time', () => {
    const nightly = { cron: '30 4 * * *', timeZone: 'Europe/Berlin' };
    expect(due(nightly, '2026-03-27T03:30Z')).toBe('2026-03-28T03:30');
    expect(due(nightly, '2026-03-28T03:30Z')).toBe('2026-03-29T02:30');
  });

  it('is the last of the times that were missed', () => {
    for (const when of [{ cron: '0 * * * *', timeZone: 'UTC' }, { everyMs: hour }])
      expect(due(when, '2026-01-01T01:00Z', '2026-01-03T07:20Z')).toBe('2026-01-03T07:00');
  });
});

describe('a scheduled backup', () => {
  it('is taken at its time, is recorded, and displaces the oldest', async () => {
    const { host, seen, of } = leader();
    for (const done of [0, 1, 2]) await takeNextBackup(host, scheduled({}, done * hour), never);
    expect(seen.nowMs).toBe(3 * hour);
    expect(await readdir(folder)).toEqual([2, 3].map((at) => backupName('c1', at * hour, false)));
    expect(of('recordBackup')).toMatchObject([1, 2, 3].map((at) => ({ dueMs: at * hour, outcome: { missing: 0 } })));
    expect(of('backupEnd')).toHaveLength(3);
  });

  it("is encrypted with the node's passphrase, and fails rather than go without", async () => {
    const without = leader();
    await takeNextBackup(without.host, scheduled({ encrypt: true }), never);
    expect(without.of('recordBackup')).toMatchObject([
      { outcome: { reason: 'CONCLAVE_BACKUP_PASSPHRASE is not set' } },
    ]);
    expect(await readdir(folder)).toEqual([]);
    await takeNextBackup(
      leader(undefined, { CONCLAVE_BACKUP_PASSPHRASE: 'p' }).host,
      scheduled({ encrypt: true }),
      never,
    );
    const file = createReadStream(join(folder, backupName('c1', hour, false)));
    await expect(summarizeBackup(file)).rejects.toMatchObject({ problem: 'passphraseNeeded' });
  });

  it.each([true, false])('has the keys of links only if it is encrypted: %s', async (encrypt) => {
    const { host, of } = leader(undefined, { CONCLAVE_BACKUP_PASSPHRASE: 'p' });
    await takeNextBackup(host, scheduled({ encrypt }), never);
    expect(of('backupBegin')).toMatchObject([{ hasLinkKeys: encrypt }]);
    expect(await readdir(folder)).toHaveLength(1);
  });

  it("has nothing of the node's network key", async () => {
    const keyFiles = () => ({ networkKey: Buffer.from('the network key'), tokenPublicKeysPem: 'public' });
    const backups = createNodeBackups({ ...leader().host, keyFiles, secretsFile: undefined });
    const [, keys] = await Array.fromAsync(readBackup(backups.take({ partial: false, hasLinkKeys: true })));
    expect(keys).toEqual({ kind: 'keys', keys: { tokenPublicKeysPem: 'public' } });
  });

  it('refuses a passphrase that the file would shorten or change', async () => {
    const secretsFile = join(folder, 'secrets');
    const keyFiles = () => ({ networkKey: undefined, tokenPublicKeysPem: '' });
    const backups = createNodeBackups({ ...leader().host, keyFiles, secretsFile });
    const check = async (value: string): Promise<void> => {
      await writeFile(secretsFile, `CONCLAVE_BACKUP_PASSPHRASE=${value}\n`, 'latin1');
      await backups.check(scheduled({ encrypt: true }).schedule);
    };
    for (const value of ['k#9Zq', '"k"9Zq', '"k\\nq"', 'k\u00e4']) await expect(check(value)).rejects.toThrow(/quotes/);
    for (const value of ["'k#9Zq'", '"k#9 q"', 'correct horse ']) await check(value);
  });

  it('is attempted three times, and then recorded as failed by the name of the agent', async () => {
    const { host, of } = leader(({ type }) => (type === 'backupPiece' ? refused : undefined));
    await takeNextBackup(host, scheduled(), never);
    expect(of('backupEnd')).toHaveLength(3);
    expect(of('recordBackup')).toMatchObject([{ outcome: { reason: expect.stringContaining('"a0" cannot be read') } }]);
    expect(await readdir(folder)).toEqual([]);
  });

  it('is left to the next leader without a file or an outcome when this node no longer leads', async () => {
    const deposed = new AbortController();
    const { host, of } = leader(({ type }) => void (type === 'backupPiece' && deposed.abort()));
    await takeNextBackup(host, scheduled(), deposed.signal);
    expect([of('backupEnd').length, of('recordBackup'), await readdir(folder)]).toEqual([1, [], []]);
  });
});

it('a node loads the code for backups only as the leader of a schedule, and ends a run when that changes', async () => {
  const runs: AbortSignal[] = [];
  const state = { loads: 0, backups: undefined as ScheduledBackups | undefined };
  const takeNext = async (_: unknown, signal: AbortSignal) => void runs.push(signal);
  const onDemand = new BackupsOnDemand({
    ...leader().host,
    keyFiles: () => ({ networkKey: undefined, tokenPublicKeysPem: '' }),
    secretsFile: undefined,
    scheduleOfLeader: () => state.backups,
    async load() {
      state.loads += 1;
      return { createNodeBackups: () => ({ takeNext }) as never };
    },
  });
  onDemand.look();
  expect(state.loads).toBe(0);
  const first = scheduled();
  for (state.backups of [first, first, undefined, scheduled({}, hour)]) onDemand.look();
  await expect.poll(() => runs.map(({ aborted }) => aborted), { timeout: 60_000 }).toEqual([true, false]);
  expect(state.loads).toBe(1);
});
