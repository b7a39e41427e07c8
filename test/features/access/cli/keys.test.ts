import { createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type Home, keyFiles, openHome } from '../../../../node/cli/local-cluster/home.ts';
import { publicHalfOf } from '../../../../node/cli/local-cluster/home-keys.ts';
import { runCommandLine } from '../../../../node/cli/program.ts';
import type { KeysView } from '../../../../node/features/access/keys.ts';
import { Printed } from '../../../cli/run.ts';
import { MemoryCluster } from '../../../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../../../fixtures/memory-node.ts';

const directory = await mkdtemp(join(tmpdir(), 'conclave-keys-'));
afterAll(() => rm(directory, { recursive: true }));
let home: Home;
let cluster: MemoryCluster;
let node: MemoryNode;

/** Runs a command that signs its own token, with the key in `home`. */
async function conclave(...argv: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  return { code: await runCommandLine(argv, console), out: console.out.text, err: console.err.text };
}

/** Lets the node show other keys, or members that lack one. */
function showKeys(change: (view: KeysView) => Partial<KeysView>): void {
  node.intercepts.keys = node.intercepts.rotateKey = async (_: unknown, real: () => Promise<KeysView>) => {
    const view = await real();
    return { ...view, ...change(view) };
  };
}

beforeEach(async ({ task }) => {
  vi.stubEnv('CONCLAVE_HOME', join(directory, task.id));
  home = openHome(join(directory, task.id, 'conclave'));
  await conclave('keys', 'make');
  const tokenKey = createPrivateKey((await home.tokenPrivateKey()) ?? '');
  const tokenPublicKeyPem = createPublicKey(tokenKey).export({ type: 'spki', format: 'pem' }).toString();
  cluster = await MemoryCluster.start({ tokenKey, tokenPublicKeyPem });
  node = cluster.node();
  await node.api.routes();
  vi.stubEnv('CONCLAVE_ADMIN', node.url);
});
afterEach(() => vi.unstubAllEnvs());

const changes = (): string[] => node.asked.map(({ type }) => type).filter((type) => type !== 'keys');

test('an interrupted rotation of the signing key is completed with the same key', async () => {
  const before = await home.tokenPrivateKey();
  showKeys(() => ({ behind: [{ node: 'n3', name: 'node-3', isAlive: true, lacks: ['signing'] }] }));
  const late = await conclave('keys', 'rotate', '--timeout', '1');
  expect([late.code, late.err]).toEqual([124, expect.stringContaining('not confirmed by node-3')]);
  expect(await home.tokenPrivateKey()).toBe(before);
  expect((await conclave('keys')).out).toMatch(
    /signing\W+2 .* newest\W+node-3 .*\n.*signing\W+1\W+from a file\W+accepted/,
  );

  node.intercepts = {};
  expect((await conclave('keys', 'rotate')).code).toBe(0);
  expect(changes()).toEqual(['rotateKey']);
  expect(publicHalfOf((await home.tokenPrivateKey()) ?? '')).toBe(
    (await cluster.call('GET', '/keys')).signing[1].public_key,
  );
  expect(await home.readSecret(keyFiles.nextPrivateKey)).toBeUndefined();
});

test('a member that is away is named with its id, since a wiped host returns under the same name', async () => {
  showKeys(() => ({ behind: [{ node: '12D3KooWformer12', name: 'node-3', isAlive: false, lacks: ['signing'] }] }));
  expect((await conclave('keys')).out).toContain('node-3 (former12, away)');
});

test('"rotate join" tells the cluster only the public half, and "make" adds a join key to older keys', async () => {
  const before = await home.readSecret(keyFiles.joinKey);
  expect((await conclave('keys', 'rotate', 'join')).code).toBe(0);
  const after = (await home.readSecret(keyFiles.joinKey)) ?? '';
  expect(after).not.toBe(before);
  expect(node.asked).toContainEqual({ type: 'rotateKey', kind: 'join', publicKey: publicHalfOf(after) });

  const signingKey = await home.tokenPrivateKey();
  await home.removeSecret(keyFiles.joinKey);
  expect((await conclave('keys', 'make')).out).toContain('CONCLAVE_JOIN_KEY_FILE=');
  expect([await home.readSecret(keyFiles.joinKey), await home.tokenPrivateKey()]).toEqual([
    expect.any(String),
    signingKey,
  ]);
});

test('an operator without the newest signing key cannot retire their own', async () => {
  const other = generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'der' });
  await cluster.call('POST', '/keys/rotate', { kind: 'signing', public_key: other.toString('base64') });
  const { code, err } = await conclave('keys', 'retire', 'signing');
  expect([code, changes()]).toEqual([1, []]);
  expect(err).toMatch(/newest signing key is not in .*Nothing was changed/);
});

test('an operator whose key replaces a lost one retires the others only when the list of keys is too full for a rotation', async () => {
  const lost = (generation: number) => ({ generation, madeMs: 1, publicKey: `lost ${generation}` });
  const showLost = (...generations: number[]) =>
    showKeys(({ signing }) => ({
      signing: [...signing.map((own) => ({ ...own, generation: 0 })), ...generations.map(lost)],
    }));
  showLost(1, 2);
  expect((await conclave('keys', 'retire', 'signing')).err).toContain('"conclave keys rotate signing --retire"');
  expect(changes()).toEqual([]);
  showLost(1, 2, 3);
  await conclave('keys', 'retire', 'signing', '--timeout', '1');
  expect(changes()).toEqual(['retireKeys']);
});

test('no command writes over the keys of another cluster', async () => {
  const other = join(home.directory, 'other');
  await mkdir(other);
  await writeFile(join(other, 'network.key'), 'theirs');
  const secrets = () => Promise.all(Object.values(keyFiles).map((file) => home.readSecret(file)));
  const before = await secrets();
  showKeys(() => ({ signing: [] }));
  for (const words of [['make'], ['rotate'], ['export'], ['export', other]]) {
    const { code, err } = await conclave('keys', ...words);
    expect([code, err], words.join(' ')).toEqual([1, expect.stringContaining('Nothing was changed')]);
  }
  expect([await secrets(), changes()]).toEqual([before, []]);
  expect([await readdir(other), await readFile(join(other, 'network.key'), 'utf8')]).toEqual([
    ['network.key'],
    'theirs',
  ]);
});

test.each([
  ['keys', 'rotat', 'rotate'],
  ['accounts', 'ad', 'add'],
  ['hub', 'sned', 'send'],
])('"%s %s" is an unknown command, with a suggestion', async (command, mistyped, meant) => {
  const { code, err } = await conclave(command, mistyped);
  expect([code, err]).toEqual([2, expect.stringContaining(`unknown command '${mistyped}'\n(Did you mean ${meant}?)`)]);
});
