import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type Home, keyFiles, openHome } from '../../../../node/cli/local-cluster/home.ts';
import { publicHalfOf } from '../../../../node/cli/local-cluster/home-keys.ts';
import type { KeysView } from '../../../../node/features/access/keys.ts';
import { atNode } from '../../run.ts';

const here = atNode();
let home: Home;
let view: KeysView;

/** The fake node lists the signing key of a new home, and adds those that it is sent. */
beforeEach(async ({ task }) => {
  vi.stubEnv('CONCLAVE_HOME', join(here.directory, task.id));
  home = openHome(join(here.directory, task.id, 'conclave'));
  await here.conclave('keys', 'make');
  const publicKey = publicHalfOf((await home.tokenPrivateKey()) ?? '');
  view = { network: [], signing: [{ generation: 1, madeMs: 0, publicKey }], due: undefined, behind: [] };
  here.node.answers.keys = () => view;
  here.node.answers.rotateKey = (asked) => {
    if (asked.kind === 'signing') view.signing.push({ generation: 2, madeMs: 1, publicKey: String(asked.publicKey) });
    return view;
  };
});
afterEach(() => vi.unstubAllEnvs());

const changes = (): string[] => here.node.asked.map(({ type }) => type).filter((type) => type !== 'keys');

test('an interrupted rotation of the signing key is completed with the same key', async () => {
  const before = await home.tokenPrivateKey();
  view.behind = [{ node: 'n3', name: 'node-3', isAlive: true, lacks: ['signing'] }];
  const late = await here.conclave('keys', 'rotate', '--timeout', '1');
  expect([late.code, late.err]).toEqual([124, expect.stringContaining('not confirmed by node-3')]);
  expect(await home.tokenPrivateKey()).toBe(before);
  expect((await here.conclave('keys')).out).toMatch(
    /signing\W+2 .* newest\W+node-3 .*\n.*signing\W+1\W+from a file\W+accepted/,
  );

  view.behind = [];
  // The fake node goes on accepting only the tests' own key, so the last look at the keys fails.
  await here.conclave('keys', 'rotate');
  expect(changes()).toEqual(['rotateKey']);
  expect(publicHalfOf((await home.tokenPrivateKey()) ?? '')).toBe(view.signing[1]?.publicKey);
  expect(await home.readSecret(keyFiles.nextPrivateKey)).toBeUndefined();
});

test('a member that is away is named with its id, since a wiped host returns under the same name', async () => {
  view.behind = [{ node: '12D3KooWformer12', name: 'node-3', isAlive: false, lacks: ['signing'] }];
  expect((await here.conclave('keys')).out).toContain('node-3 (former12, away)');
});

test('"rotate join" tells the cluster only the public half, and "make" adds a join key to older keys', async () => {
  const before = await home.readSecret(keyFiles.joinKey);
  expect((await here.conclave('keys', 'rotate', 'join')).code).toBe(0);
  const after = (await home.readSecret(keyFiles.joinKey)) ?? '';
  expect(after).not.toBe(before);
  expect(here.node.asked).toContainEqual({ type: 'rotateKey', kind: 'join', publicKey: publicHalfOf(after) });

  const signingKey = await home.tokenPrivateKey();
  await home.removeSecret(keyFiles.joinKey);
  expect((await here.conclave('keys', 'make')).out).toContain('CONCLAVE_JOIN_KEY_FILE=');
  expect([await home.readSecret(keyFiles.joinKey), await home.tokenPrivateKey()]).toEqual([
    expect.any(String),
    signingKey,
  ]);
});

test('an operator without the newest signing key cannot retire their own', async () => {
  view.signing.push({ generation: 2, madeMs: 1, publicKey: 'of somebody else' });
  const { code, err } = await here.conclave('keys', 'retire', 'signing');
  expect([code, changes()]).toEqual([1, []]);
  expect(err).toMatch(/newest signing key is not in .*Nothing was changed/);
});

test('an operator whose key replaces a lost one retires the others only when a rotation has no room', async () => {
  const lost = (generation: number) => ({ generation, madeMs: 1, publicKey: `lost ${generation}` });
  view.signing = [...view.signing.map((own) => ({ ...own, generation: 0 })), lost(1), lost(2)];
  expect((await here.conclave('keys', 'retire', 'signing')).err).toContain('"conclave keys rotate signing --retire"');
  view.signing.push(lost(3));
  // The fake node accepts only the tests' own key, so it refuses the retirement with the home's key.
  expect((await here.conclave('keys', 'retire', 'signing')).err).toContain('token is not valid');
});

test('no command writes over the keys of another cluster', async () => {
  const other = join(home.directory, 'other');
  await mkdir(other);
  await writeFile(join(other, 'network.key'), 'theirs');
  const secrets = () => Promise.all(Object.values(keyFiles).map((file) => home.readSecret(file)));
  const before = await secrets();
  view.signing = [];
  for (const words of [['make'], ['rotate'], ['export'], ['export', other]]) {
    const { code, err } = await here.conclave('keys', ...words);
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
  const { code, err } = await here.conclave(command, mistyped);
  expect([code, err]).toEqual([2, expect.stringContaining(`unknown command '${mistyped}'\n(Did you mean ${meant}?)`)]);
});
