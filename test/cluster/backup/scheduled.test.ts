import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { isOnPath } from '../../../bench/peer.ts';
import type { BackupsAnswer, ScheduleAnswer } from '../../../node/features/backup/http.ts';
import { credentials } from '../../features/backup/s3-server.ts';
import { leaderOf, Testbed } from '../harness/testbed.ts';
import { startWeed } from './weed.ts';

const passphrase = 'a long passphrase';
/** More than one part of an upload. */
const stateBytes = 17_000_000;
const source = `
export default {
  init: () => new Uint8Array(${stateBytes}).fill(7),
  handle: (state) => ({ state, result: state.length }),
  checkpoint: (state) => state,
  restore: (bytes) => bytes.slice(),
};`;

describe.skipIf(process.env['CI'] || !isOnPath('weed'))('outside of CI, where there is weed', () => {
  let directory: string;
  let testbed: Testbed;
  let weed: Awaited<ReturnType<typeof startWeed>>;

  const writeSecrets = (changes = {}): Promise<void> => {
    const secrets = { ...credentials, CONCLAVE_BACKUP_PASSPHRASE: passphrase, ...changes };
    return writeFile(
      join(directory, 'backup.env'),
      Object.entries(secrets).map(([name, value]) => `${name}=${value}\n`),
    );
  };
  const json = async <T>(...words: string[]): Promise<T> =>
    JSON.parse((await testbed.conclave(...words, '--json')).out);
  const eventually = <T>(read: () => Promise<T>) => {
    return expect.poll(read, { timeout: 180_000, interval: 1_000 });
  };
  const events = async (): Promise<string> => (await testbed.conclave('events')).out;
  const stored = async (): Promise<string[]> => (await events()).match(/conclave-\S+\.backup/g) ?? [];

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'conclave-weed-'));
    await writeSecrets();
    vi.stubEnv('CONCLAVE_BACKUP_SECRETS_FILE', join(directory, 'backup.env'));
    weed = await startWeed(directory);
    testbed = await Testbed.open('processes');
    await testbed.up(3);
    await testbed.ask('POST', '/agents/deploy', { agent_type: 'large', name: 'large', source });
    await testbed.ask('POST', '/agents/large/tasks', { id: 'first', payload: null }, 120_000);
  });

  afterAll(async () => {
    vi.unstubAllEnvs();
    await Promise.all([testbed?.close(), weed?.stop()]);
    await rm(directory, { recursive: true, force: true });
  });

  test('scheduled backups reach a real S3 store once each, also after the leader is killed, and a failure is reported', async () => {
    const to = `s3://backups/prod?endpoint=${weed.endpoint}`;
    const set = await testbed.conclave('backup', 'schedule', '--every', '5s', '--to', to, '--keep', '2');
    expect(set).toMatchObject({ code: 0, err: '' });
    await eventually(async () => (await stored()).length).toBeGreaterThan(0);
    await testbed.conclave('kill', await leaderOf(testbed));
    const before = (await stored()).length;
    await eventually(async () => (await stored()).length).toBeGreaterThan(before + 2);

    await writeSecrets({ AWS_SECRET_ACCESS_KEY: 'withdrawn' });
    const failure = async () => (await json<ScheduleAnswer>('backup', 'schedule')).schedule?.failure?.reason;
    await eventually(failure).toContain('403 SignatureDoesNotMatch');
    const { leader } = await testbed.status();
    const scrape = await fetch(`${leader?.admin}/metrics`, { headers: { authorization: `Bearer ${testbed.token}` } });
    expect(await scrape.text()).toMatch(/^conclave_backup_age_seconds \d.*^conclave_backup_failed 1$/ms);

    const names = await stored();
    expect(new Set(names).size).toBe(names.length);
    for (const [name, value] of Object.entries(credentials)) vi.stubEnv(name, value);
    const { backups } = await json<BackupsAnswer>('backup', 'list', to);
    expect(backups.map(({ location }) => /conclave-[^?]+/.exec(location)?.[0])).toEqual(names.slice(-2).reverse());
    vi.stubEnv('CONCLAVE_BACKUP_PASSPHRASE', passphrase);
    const { backup: summary } = await json<{ backup: { agentBytes: number } }>(
      'restore',
      backups[0]?.location ?? '',
      '--dry-run',
    );
    expect(summary).toMatchObject({
      isEncrypted: true,
      agents: expect.arrayContaining([expect.objectContaining({ name: 'large' })]),
    });
    expect(summary.agentBytes).toBeGreaterThan(stateBytes);

    const logs = await Promise.all(testbed.nodes.map(({ name }) => testbed.fleet.logs(name, 5_000)));
    const told = [...logs, await events()].join('\n');
    expect(told).toContain('backupFailed');
    for (const secret of [...Object.values(credentials), passphrase, 'withdrawn']) expect(told).not.toContain(secret);
  });
});
