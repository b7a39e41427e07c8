import { once } from 'node:events';
import { createReadStream, createWriteStream, readFileSync } from 'node:fs';
import { mkdtemp, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { beforeEach, describe, expect, it, type MockInstance, vi } from 'vitest';
import { resultsIn } from '../../../../node/agents/tasks/result-table.ts';
import { runCommandLine } from '../../../../node/cli/program.ts';
import { backupErrors } from '../../../../node/features/backup/codes.ts';
import { readBackup, summarizeBackup } from '../../../../node/features/backup/host/file/records.ts';
import { backupName } from '../../../../node/features/backup/host/file/store.ts';
import { piecesIn } from '../../../../node/features/backup/host/opened-backup.ts';
import type { LiveHost } from '../../../../node/host/live-host.ts';
import { applyBatch } from '../../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../../node/lib/rows/overlay.ts';
import { ownStateOf } from '../../../../sim/workloads/backup/saved-agent.ts';
import { atNode, Printed } from '../../../cli/run.ts';
import { makeToken } from '../../../fixtures/tokens.ts';
import { listOf } from '../sample.ts';

const here = atNode();
const newFile = async (): Promise<string> => join(await mkdtemp(join(here.directory, 'out-')), 'file');
let ask: MockInstance<LiveHost['ask']>;
beforeEach(() => {
  ask = vi.spyOn(here.node.host, 'ask');
});
/** Includes the operations with which the node itself reads a backup. */
const asked = (type: string) => ask.mock.calls.flatMap(([operation]) => (operation.type === type ? [operation] : []));

/** Deploys an agent whose state is so many times one byte, and whose results have 60,000 letters. */
async function agentOf(name: string, bytes: number, byte = 1): Promise<void> {
  const source = `export default { init: () => 0, restore: () => 0, checkpoint: () => new Uint8Array(${bytes}).fill(${byte}),
    handle: (state) => ({ state, result: 'r'.repeat(60_000) }) };`;
  await here.cluster.deploy(name, { agent_type: name, source });
}

/** Loses the only replica of the agent `lost`. */
async function loseAgent(): Promise<void> {
  await here.cluster.add({}, {});
  await here.cluster.deploy('lost', { holders: 1, on: 3 });
  await here.cluster.pass(5_000);
  await here.cluster.lose(3);
}

async function backupTo(out: Writable) {
  const err = new Printed();
  const code = await runCommandLine(['backup', '--admin', here.url, '--token', await makeToken()], { out, err });
  return { code, err: err.text };
}

/** A cluster whose node with the second agent dies while the backup is read. */
async function loseSecondAgent(): Promise<void> {
  for (const name of ['a0', 'a1']) await here.cluster.deploy(name);
  here.node.intercepts.backupPiece = async ({ agent }, real) => {
    if (agent !== 'a1') return real();
    return backupErrors.backupFailed({ reason: 'n2 has restarted' });
  };
}

describe('conclave backup', () => {
  it('writes states and results of any size to a file for its owner, and warns of its secrets', async () => {
    const states = [4, 262_144, 700_001].map((bytes, at) => Buffer.alloc(bytes, at + 1));
    for (const [at, { length }] of states.entries()) await agentOf(`a${at}`, length, at + 1);
    for (let tasks = 0; tasks < 5; tasks++) await here.cluster.task('a2', null);
    const path = await newFile();
    const out = createWriteStream(path, { mode: 0o644 });
    await once(out, 'open');
    expect(await backupTo(out)).toEqual({ code: 0, err: expect.stringMatching(/3 agents.*\n.*not encrypted/) });
    expect(asked('backupBegin')).toMatchObject([{ hasLinkKeys: false }]);
    out.close();
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    const saved = new Map<string, Overlay>();
    for (const { name, piece } of await listOf(piecesIn(readBackup(createReadStream(path)))))
      applyBatch(piece, saved.getOrInsert(name, new Overlay()));
    const read = saved.values().map((rows) => ownStateOf({ rows }));
    expect(Buffer.concat(read.toArray()).equals(Buffer.concat(states))).toBe(true);
    const results = [...saved.values().flatMap(resultsIn)];
    expect(results.map(({ value }) => Buffer.from(value).toString())).toEqual(Array(5).fill(`"${'r'.repeat(60_000)}"`));
    await expect.poll(() => asked('backupEnd'), { timeout: 60_000 }).toHaveLength(1);
  });

  it('encrypts with a passphrase that the node never sees, and says what a partial backup lacks', async () => {
    await loseAgent();
    const [path, passphrase] = [await newFile(), await newFile()];
    await writeFile(passphrase, 'hush hush\n');
    const done = await here.conclave('backup', '--out', path, '--passphrase-file', passphrase, '--partial', '--json');
    expect(done).toMatchObject({ code: 0, err: expect.stringMatching(/PARTIAL.*lost/) });
    expect(done.json()).toMatchObject({ encrypted: true, missing: [{ name: 'lost' }] });
    expect(asked('backupBegin')).toMatchObject([{ partial: true, hasLinkKeys: true }]);
    await expect(summarizeBackup([readFileSync(path)])).rejects.toMatchObject({ problem: 'passphraseNeeded' });
  });

  it('takes none for a terminal, for what is no regular file, or beside JSON', async () => {
    expect(await backupTo(Object.assign(new Printed(), { isTTY: true }))).toMatchObject({
      code: 2,
      err: expect.stringContaining('terminal'),
    });
    expect((await here.conclave('backup', '--out', here.directory)).code).toBe(2);
    expect((await here.conclave('backup', '--json')).code).toBe(2);
    expect(asked('backupBegin')).toEqual([]);
  });

  it('names the agents that cannot be read, and writes nothing', async () => {
    await loseAgent();
    expect(await here.conclave('backup')).toMatchObject({
      code: 1,
      out: '',
      err: expect.stringMatching(/"lost".*--partial/),
    });
  });

  it('leaves an earlier file as it is when it fails on the way', async () => {
    await loseSecondAgent();
    const path = await newFile();
    await writeFile(path, 'earlier');
    const failed = await here.conclave('backup', '--out', path);
    expect(failed).toMatchObject({ code: 1, err: expect.stringContaining('"a1" cannot be read: n2 has restarted') });
    expect([await readdir(join(path, '..')), await readFile(path, 'utf8')]).toEqual([['file'], 'earlier']);
  });

  it('leaves a stream that says it was aborted, and an HTTP answer that breaks off', async () => {
    await loseSecondAgent();
    const pieces: Buffer[] = [];
    // The connection breaks while the pipe still takes an earlier piece.
    const out = new Writable({ write: (piece, _, done) => void setTimeout(() => done(void pieces.push(piece)), 20) });
    expect((await backupTo(out)).code).toBe(1);
    await expect(summarizeBackup(pieces)).rejects.toMatchObject({
      problem: 'aborted',
      message: expect.stringContaining('"a1"'),
    });
    const headers = { authorization: `Bearer ${await makeToken()}` };
    const answer = fetch(`${here.url}/api/v1/cluster/backups`, { method: 'POST', headers });
    await expect(answer.then((begun) => begun.arrayBuffer())).rejects.toThrow(/terminated|fetch failed/);
  });

  it('fails when its pipe is closed, and the node has read no further than the pipe took', async () => {
    const count = 5_000;
    await agentOf('a0', 100_000);
    here.node.intercepts.backupBegin = async (_, real) => {
      const cut = await real();
      return { ...cut, agents: Array(count).fill(cut.agents[0]) };
    };
    const out = new Writable({ write: (_piece, _, done) => done(new Error('write EPIPE')) });
    expect(await backupTo(out)).toMatchObject({ code: 1, err: expect.stringContaining('EPIPE') });
    await expect.poll(() => asked('backupEnd'), { timeout: 60_000 }).toHaveLength(1);
    expect(asked('backupPiece').length).toBeLessThan(count / 5);
  });
});

describe('the schedule of backups', () => {
  it('is set after the node has tried the store, and is listed with the backups there', async () => {
    const to = await newFile();
    const set = await here.conclave(
      'backup',
      'schedule',
      '--cron',
      '30 2 * * *',
      '--time-zone',
      'Asia/Tokyo',
      '--unsafe-unencrypted',
      '--to',
      to,
    );
    expect(set.out).toMatch(/30 2 \* \* \* \(Asia\/Tokyo\).*the newest 7.*in the clear.*T17:30:00Z/s);
    expect(await readdir(to)).toEqual([]);
    here.node.intercepts.backupSchedule = async (_, real) => {
      const { backups, ...rest } = await real();
      return { ...rest, backups: backups && { ...backups, failure: { atMs: 0, reason: 'disk full' } } };
    };
    const location = join(to, backupName((await here.cluster.call('GET', '/status')).cluster, 0, false));
    await writeFile(location, 'bytes');
    expect((await here.conclave('backup', 'list')).out).toMatch(/FAILED .*disk full.*conclave-.*-1970/s);
    expect((await here.conclave('backup', 'list', to, '--json')).json()).toMatchObject({
      backups: [{ location, bytes: 5 }],
    });
    expect((await here.conclave('backup', 'schedule', '--off')).out).toBe(
      `The schedule has ended. Its backups stay in ${to}.\n`,
    );
    expect((await here.conclave('backup', 'schedule', '--off')).out).toContain('There was no schedule');
  });

  it('is not stored without encryption for "encrypt": false alone', async () => {
    const answer = await fetch(`${here.url}/api/v1/cluster/backups/schedule`, {
      method: 'PUT',
      headers: { authorization: `Bearer ${await makeToken()}`, 'content-type': 'application/json' },
      body: JSON.stringify({ every_ms: 60_000, to: here.directory, encrypt: false }),
    });
    expect([answer.status, await answer.text()]).toEqual([400, expect.stringContaining('unsafe_unencrypted')]);
  });

  it('says that "--off" changed nothing when there was no schedule', async () => {
    const ended = await here.conclave('backup', 'schedule', '--off');
    expect([ended.code, ended.out]).toEqual([0, 'There was no schedule. Nothing was changed.\n']);
  });

  it.each([
    [['--cron', '61 * * * *'], 'minute'],
    [['--cron', '* * * * * *'], 'five|5'],
    [['--cron', '0 0 30 2 *'], 'no time that will come'],
    [['--cron', '0 0 * * *', '--time-zone', 'Mars/Olympus'], 'Mars/Olympus'],
    [['--every', '1h', '--encrypt'], 'CONCLAVE_BACKUP_PASSPHRASE is not set'],
    [['--every', '1h'], 'CONCLAVE_BACKUP_PASSPHRASE is not set.*--unsafe-unencrypted'],
    [['--every', '1h', '--encrypt', '--unsafe-unencrypted'], 'cannot be used with'],
    [['--every', '1h', '--unsafe-unencrypted', '--to', 'relative'], 'absolute path'],
    [['--every', '1h', '--unsafe-unencrypted', '--to', 's3://bucket?endpoint=http://127.0.0.1:1'], 'AWS_ACCESS_KEY_ID'],
    [['--every', '2s'], "'--every <duration>'.* from 5s to 366d"],
    [['--keep', '3'], '--cron'],
  ])('is refused with %j', async (options, reason) => {
    const refused = await here.conclave('backup', 'schedule', '--to', here.directory, ...options);
    expect(refused.err).toMatch(new RegExp(reason));
    expect([refused.code > 0, asked('setBackupSchedule')]).toEqual([true, []]);
  });
});
