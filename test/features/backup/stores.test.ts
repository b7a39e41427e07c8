import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { listBackups, openStore, readStored } from '../../../node/features/backup/host/file/location.ts';
import { backupName, outdated } from '../../../node/features/backup/host/file/store.ts';
import { startForwardProxy } from '../../forward-proxy.ts';
import { credentials, S3Server } from './s3-server.ts';
import { bufferOf } from './sample.ts';

let s3: S3Server;
const locations = { 'a folder': '', 'an S3 store': '' };
beforeEach(async () => {
  s3 = new S3Server();
  locations['an S3 store'] = `s3://bucket/my backups/${await s3.listen()}`;
  locations['a folder'] = join(await mkdtemp(join(tmpdir(), 'conclave-store-')), 'new');
});
afterEach(async () => {
  s3.close();
  await rm(join(locations['a folder'], '..'), { recursive: true });
});

const day = 86_400_000;
const nameAt = (days: number, isPartial = false, cluster = 'c1'): string => backupName(cluster, days * day, isPartial);
/** More than one part of an upload. */
const large = Buffer.alloc(16 * 1024 * 1024 + 5, 'large');

describe.each(['a folder', 'an S3 store'] as const)('%s', (kind) => {
  it('lists its backups newest first, reads them by their locations, and removes them', async () => {
    const store = openStore(locations[kind], credentials);
    expect(await store.list()).toEqual([]);
    for (const name of [nameAt(1), nameAt(2, true), 'notes.txt']) await store.write(name, [Buffer.from(name)]);
    const listed = await listBackups(locations[kind], credentials);
    expect(listed).toMatchObject([
      { cluster: 'c1', due_ms: 2 * day, partial: true },
      { cluster: 'c1', due_ms: day, partial: false, bytes: nameAt(1).length },
    ]);
    expect(String(await bufferOf(readStored(listed[1]?.location ?? '', credentials)))).toBe(nameAt(1));
    await store.remove(nameAt(1));
    expect(await store.list()).toHaveLength(2);
  });

  it('keeps the earlier file, and nothing else, when the bytes of a new one fail', async () => {
    const store = openStore(locations[kind], credentials);
    await store.write('file', [Buffer.from('earlier')]);
    function* failing() {
      yield large;
      throw new Error('a node died');
    }
    await expect(store.write('file', failing())).rejects.toThrow('a node died');
    expect(await store.list()).toEqual([{ name: 'file', bytes: 7 }]);
    expect(s3.parts).toBeUndefined();
  });
});

it('a folder has its files for their owner only', async () => {
  await openStore(locations['a folder'], {}).write('file', []);
  expect((await stat(join(locations['a folder'], 'file'))).mode & 0o777).toBe(0o600);
});

describe('an S3 store', () => {
  const open = (secrets = credentials) => openStore(locations['an S3 store'], secrets);

  it('gets a large file in parts, of which one is repeated after a passing trouble', async () => {
    s3.troubles.push(['partNumber=2', 503, '<Code>SlowDown</Code>']);
    expect(await open().write('file', [large])).toBe(large.length);
    expect(s3.objects.get('my backups/file')?.equals(large)).toBe(true);
    expect(s3.troubles).toEqual([]);
  });

  it('has failed when the end of an upload has the status 200 and an error', async () => {
    s3.troubles.push(['file?uploadId', 200, '<Error><Code>InternalError</Code></Error>']);
    await expect(open().write('file', [large])).rejects.toThrow('answered 200 InternalError');
    expect(s3.parts).toBeUndefined();
  });

  it('says of wrong credentials only the code, and follows no redirection', async () => {
    await expect(open({ ...credentials, AWS_SECRET_ACCESS_KEY: 'wrong' }).list()).rejects.toThrow(
      /^the S3 store answered 403 SignatureDoesNotMatch$/,
    );
    s3.troubles.push(['GET', 301, '<Code>PermanentRedirect</Code>']);
    await expect(open().list()).rejects.toThrow('301 PermanentRedirect');
  });

  it.each([
    ['&region=test-1', { AWS_REGION: 'eu-west-1' }, 'test-1'],
    ['', { AWS_REGION: 'eu-west-1', AWS_DEFAULT_REGION: 'eu-north-1' }, 'eu-west-1'],
    ['', { AWS_REGION: '', AWS_DEFAULT_REGION: 'eu-north-1' }, 'eu-north-1'],
    ['', {}, 'us-east-1'],
  ])('with "%s" in its location and %j is in the region %s', async (query, variables, region) => {
    await openStore(locations['an S3 store'].replace('&region=test-1', query), { ...credentials, ...variables }).list();
    expect([...s3.regions]).toEqual([region]);
  });

  it('is reached through a proxy', async () => {
    const proxy = await startForwardProxy();
    const location = locations['an S3 store'].replace('127.0.0.1', 's3.test');
    await openStore(location, { ...credentials, HTTP_PROXY: proxy.url }).write('file', [Buffer.from('whole')]);
    expect(String(s3.objects.get('my backups/file'))).toBe('whole');
    expect(proxy.asked).toEqual(['PUT s3.test']);
  });

  it.each([
    's3://id:hush@bucket/x',
    's3://bucket/x?secret=hush',
    's3://bucket?endpoint=http://id:hush@127.0.0.1',
    's3://bucket?endpoint=hush',
    's3:///hush',
    'hush/relative',
  ])('is not opened at %s, and the error does not repeat that', (location) => {
    expect(() => openStore(location, credentials)).toThrow(/^((?!hush).)+$/);
  });
});

it('retention keeps the newest whole backups whatever partial ones follow, and all files of others', () => {
  const stay = [nameAt(2), nameAt(3), nameAt(5, true), nameAt(6, true), nameAt(9), nameAt(0, false, 'c2'), 'notes.txt'];
  const go = [nameAt(1), nameAt(4, true), `${nameAt(6)}.0a1b.unfinished`];
  const files = [...stay, ...go].map((name) => ({ name, bytes: 1 }));
  expect(outdated(files, nameAt(6, true), 2).sort()).toEqual(go.sort());
  expect(outdated(files, nameAt(7), 1)).toEqual([]);
});
