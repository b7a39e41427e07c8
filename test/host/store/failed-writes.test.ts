import files, { mkdtemp, rm } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { claimDataDirectory, DataDirectoryError } from '../../../node/host/data-directory.ts';
import { writeRing } from '../../../node/host/keys/key-store.ts';
import { loadIdentity } from '../../../node/host/network/identity.ts';
import { storeExitCode } from '../../../node/host/store/store-errors.ts';
import { ringOfFile } from '../../../node/kernel/model/keys.ts';

/** Returns the error of `write` in a new directory in which files cannot be written. */
async function failure(code: string, write: (directory: string) => Promise<unknown>): Promise<unknown> {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-writes-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const failing = vi.spyOn(files, 'writeFile').mockRejectedValue(Object.assign(new Error(`${code}: write`), { code }));
  syncBuiltinESMExports();
  const thrown = await write(directory).catch((error: unknown) => error);
  failing.mockRestore();
  syncBuiltinESMExports();
  expect(thrown).toBeInstanceOf(Error);
  return thrown;
}

const claim = (directory: string) => claimDataDirectory(directory, 'f'.repeat(64));

test.each(['ENOSPC', 'EIO'])('%s in a write of the key ring ends a node with code 74', async (code) => {
  expect(storeExitCode(await failure(code, (directory) => writeRing(directory, ringOfFile())))).toBe(74);
});

test('a full disk ends a first start with code 74, and missing permissions remain an error of the directory', async () => {
  expect(storeExitCode(await failure('ENOSPC', claim))).toBe(74);
  expect(storeExitCode(await failure('ENOSPC', loadIdentity))).toBe(74);
  expect(await failure('EACCES', claim)).toBeInstanceOf(DataDirectoryError);
});
