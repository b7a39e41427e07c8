import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeJwt, importSPKI, jwtVerify } from 'jose';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { keyFiles, newSigningKey, openHome } from '../../../node/cli/local-cluster/home.ts';
import { signer } from '../../../node/cli/local-cluster/token.ts';

afterEach(() => void vi.useRealTimers());

async function signing() {
  const directory = await mkdtemp(join(tmpdir(), 'token-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const home = openHome(join(directory, 'one'));
  await home.makeSecrets();
  vi.useFakeTimers({ toFake: ['Date'] });
  const token = await signer(home);
  const tokenAfter = (ms: number): Promise<string> => {
    vi.setSystemTime(Date.now() + ms);
    return token();
  };
  return { home, first: await token(), tokenAfter };
}

test('a command that runs for days always has a valid token', async () => {
  const { first, tokenAfter } = await signing();
  expect(await tokenAfter(60_000)).toBe(first);
  expect(decodeJwt(await tokenAfter(86_400_000)).exp).toBeGreaterThan(Date.now() / 1_000 + 3_600);
});

test('a running command signs with the new key after a rotation', async () => {
  const { home, tokenAfter } = await signing();
  const { privateKey, publicKey } = newSigningKey();
  await home.writeSecret(keyFiles.tokenPrivateKey, privateKey);
  const { payload } = await jwtVerify(await tokenAfter(150), await importSPKI(publicKey, 'EdDSA'));
  expect(payload.sub).toBe('operator');
});

test('a running command keeps its token when its cluster is removed and another one takes the name', async () => {
  const { home, first, tokenAfter } = await signing();
  await home.removeSecret(keyFiles.tokenPrivateKey);
  expect(await tokenAfter(150)).toBe(first);
  await home.writeSecret(keyFiles.tokenPrivateKey, newSigningKey().privateKey);
  expect(await tokenAfter(150)).toBe(first);
});
