import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { KeyStore } from '../../../node/host/keys/key-store.ts';
import { warnOfRefusedKey } from '../../../node/host/keys/key-store.ts';
import { removeRefusals } from '../../../node/host/store/quarantine.ts';

test('a node whose key is refused repeatedly notes that for its next start, until it is admitted', async () => {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'conclave-refusal-'));
  onTestFinished(() => rm(dataDirectory, { recursive: true, force: true }));
  const isNoted = (): boolean => existsSync(join(dataDirectory, 'key-refused'));
  const keys = { guard: {} } as KeyStore;
  warnOfRefusedKey(keys, { dataDirectory }, () => false, { warn: () => {} });
  for (let count = 0; count < 5; count++) keys.guard.onRefused?.('/ip4/127.0.0.1/tcp/7000');
  await expect.poll(isNoted, { timeout: 60_000 }).toBe(true);
  await removeRefusals(dataDirectory);
  expect(isNoted()).toBe(false);
});
