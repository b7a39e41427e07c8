import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { NodeSetup } from '../../docker/upgrade/node-setup.ts';
import { checkProtocolOf, protocolVersion } from '../../node/cli/client/greeting.ts';
import { keyFiles } from '../../node/cli/local-cluster/home.ts';
import { type MigrationOptions, migrateCluster, needsMigration } from '../../node/migrations/cli/cluster-upgrade.ts';
import { ImitatedCluster } from '../cli/rolling/imitated-cluster.ts';
import { Printed } from '../cli/run.ts';

let cluster: ImitatedCluster;
let to: string;

beforeEach(async () => {
  cluster = await ImitatedCluster.open({ wire: 2, disk: 2, log: 11 });
  to = await cluster.program('b');
});
afterEach(() => cluster.close());

const optionsWith = (more: Partial<MigrationOptions> = {}): MigrationOptions => {
  const console = { out: new Printed(), err: new Printed() };
  return { fleet: cluster.fleet, home: cluster.home, to, console, yes: true, backup: false, ...more };
};
const migrate = (more: Partial<MigrationOptions> = {}) => migrateCluster(optionsWith(more));
const changeAll = (change: Partial<NodeSetup>): void => {
  for (const setup of cluster.setups.values()) Object.assign(setup, change);
};
const replaced = (...numbers: number[]): string[] => numbers.map((number) => `replace node-${number}`);

test('all nodes are stopped before the first one gets the new binary and a join key', async () => {
  await cluster.home.removeSecret(keyFiles.joinKey);
  expect(await needsMigration(optionsWith())).toBe(true);
  await migrate();
  expect([cluster.builds, cluster.done]).toEqual(['bbb', ['stop all', ...replaced(1, 2, 3)]]);
  expect(await cluster.home.readSecret(keyFiles.joinKey)).toBeDefined();
  expect(await needsMigration(optionsWith())).toBe(false);
});

test('no node is stopped in a dry run, without consent, or after a backup that failed', async () => {
  expect((await migrate({ dryRun: true })).downtime_s).toBeGreaterThan(0);
  await expect(migrate({ yes: false })).rejects.toThrow(/takes about \d+ s.*--yes/s);
  await expect(migrate({ backup: true })).rejects.toThrow(/backup failed.*no node was stopped.*--no-backup/s);
  expect(cluster.done).toEqual([]);
});

test('stopped nodes are migrated only with --no-backup, except on a host that has joined', async () => {
  for (const name of cluster.setups.keys()) cluster.down.add(name);
  await expect(migrate({ backup: true })).rejects.toThrow(/are stopped, so no backup.*--no-backup/);
  for (const file of Object.values(keyFiles)) await cluster.home.removeSecret(file);
  await cluster.home.writeHostSettings({ nodeName: 'node-1', joinAddress: { host: '127.0.0.1', port: 1 } });
  expect(await migrate({ backup: true })).toMatchObject({ backup: null, other_members: null });
  expect([cluster.builds, await cluster.home.readSecret(keyFiles.joinKey)]).toEqual(['bbb', undefined]);
});

test('all nodes get their former binary if the first one ends with the new one', async () => {
  cluster.onReplace = ({ build }) => build?.[0] === 'a';
  await expect(migrate()).rejects.toThrow(/node-1 ended.*does not like this.*former program again/s);
  expect([cluster.builds, cluster.down.size, cluster.done]).toEqual(['aaa', 0, ['stop all', ...replaced(1, 3, 2, 1)]]);
});

test('a broken node keeps no other one down, and the next run starts only that node, with the given settings', async () => {
  cluster.down.add('node-1');
  cluster.onReplace = ({ name, settings }) => name !== 'node-1' || 'CONCLAVE_LOG_LEVEL' in settings;
  await expect(migrate()).rejects.toThrow(/node-1 ended.*Down: node-1\..*run the same command again/s);
  expect([cluster.builds, cluster.done]).toEqual(['bbb', ['stop all', ...replaced(2, 3, 1)]]);
  for (const name of ['node-2', 'node-3']) cluster.setups.get(name)!.settings = { CONCLAVE_LOG_LEVEL: 'info' };
  cluster.given.settings = { CONCLAVE_LOG_LEVEL: 'info' };
  expect(await needsMigration(optionsWith())).toBe(true);
  await migrate({ yes: false });
  expect([cluster.down.size, cluster.done.slice(4)]).toEqual([0, replaced(1)]);
});

test('an interrupted run goes on without a question, and "up" is refused until then', async () => {
  const abort = new AbortController();
  cluster.onReplace = () => {
    abort.abort();
    return true;
  };
  await expect(migrate({ signal: abort.signal })).rejects.toMatchObject({ exitCode: 130 });
  expect(cluster.builds).toBe('baa');
  await expect(checkProtocolOf(cluster.fleet, protocolVersion)).rejects.toThrow('"conclave upgrade-nodes --name c"');
  await migrate({ yes: false, backup: true });
  expect(cluster.done).toEqual(['stop all', ...replaced(1, 2, 3)]);
  await checkProtocolOf(cluster.fleet, protocolVersion);
});

test('nodes of the first release, which noted no binary, are migrated too', async () => {
  changeAll({ build: undefined, formats: undefined });
  await migrate();
  expect(cluster.builds).toBe('bbb');
});

test('settings that the new binary rejects are found before the stop', async () => {
  const file = join(cluster.home.directory, 'agents.env');
  await writeFile(file, 'OPENAI_API_KEY=k\n');
  changeAll({ settings: { CONCLAVE_AGENT_ENV_FILE: file } });
  await expect(migrate()).rejects.toThrow('sets OPENAI_API_KEY');
  changeAll({ settings: {}, container: { base: 'own:1', nodeMajor: 24, secrets: {}, expect: 3, portFirst: 8000 } });
  await expect(migrate()).rejects.toThrow(/has Node 24.*--base/);
  expect(cluster.done).toEqual([]);
  changeAll({ lacking: ['--base'] });
  cluster.given.container = { base: 'own:2', secrets: {} };
  await migrate();
  expect(cluster.setups.get('node-3')?.container?.base).toBe('own:2');
});

test.each([
  [true, undefined],
  [false, true],
])('an exposed API gets HTTPS: %s, with --unsafe-plain-http: %s', async (https, unsafePlainHttp) => {
  changeAll({ programs: { expose: true } });
  const { notes } = await migrate({ unsafePlainHttp });
  expect([cluster.setups.get('node-3')?.https, notes.join().includes('HTTPS')]).toEqual([https, https]);
  expect(await cluster.home.allowsPlainHttp()).toBe(!https);
});
