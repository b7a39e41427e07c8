import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { claimDataDirectory, DataDirectoryDamaged, DataDirectoryError } from '../../node/host/data-directory.ts';
import { originOf } from '../../node/host/network/key-files.ts';

const claim = (directory: string, key: Uint8Array | undefined) => claimDataDirectory(directory, originOf(key));

const key = Buffer.from('one network');
let directory: string;
let file: string;
beforeEach(async () => {
  directory = join(await mkdtemp(join(tmpdir(), 'conclave-data-')), 'data');
  file = join(directory, 'network');
});
afterEach(() => rm(join(directory, '..'), { recursive: true, force: true }));

const claimed = () =>
  claim(directory, key).then(
    () => undefined,
    (error: Error) => error,
  );

describe('a data directory', () => {
  test('a data directory is claimed once and recognised again, without leftovers', async () => {
    expect(await claimed()).toBeUndefined();
    const first = await readFile(file, 'utf8');
    expect(await claimed()).toBeUndefined();
    expect([await readdir(directory), await readFile(file, 'utf8')]).toEqual([['network'], first]);
  });

  test('a data directory of another network is refused as such', async () => {
    await claimed();
    for (const other of [Buffer.from('another network'), undefined]) {
      const error = await claim(directory, other).catch((thrown: Error) => thrown);
      expect(error).toBeInstanceOf(DataDirectoryError);
      expect((error as Error).message).toMatch(/another cluster.*Nothing was changed/);
    }
  });

  test('a flipped bit in the network file is damage, not another network', async () => {
    await claimed();
    const bytes = await readFile(file);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const flipped = Buffer.from(bytes);
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      await writeFile(file, flipped);
      const error = await claimed();
      expect(error, `bit ${bit}`).toBeInstanceOf(DataDirectoryDamaged);
      expect(error?.message).toMatch(/is damaged. Nothing was changed. Restore it, or start with an empty/);
      expect(await readFile(file)).toEqual(flipped);
    }
  });

  test('a truncated network file is damage', async () => {
    await claimed();
    const bytes = await readFile(file);
    for (const length of [0, 1, bytes.length - 1]) {
      await writeFile(file, bytes.subarray(0, length));
      expect(await claimed(), `${length} bytes`).toBeInstanceOf(DataDirectoryDamaged);
    }
  });

  test('a store without a network file is damage', async () => {
    await mkdir(join(directory, 'store'), { recursive: true });
    expect((await claimed())?.message).toMatch(/a file was removed. Nothing was changed/);
  });

  test('a data directory whose network file cannot be read is not claimed again', async () => {
    await mkdir(file, { recursive: true });
    expect(await claimed()).toBeInstanceOf(DataDirectoryError);
    expect(await readdir(directory)).toEqual(['network']);
  });
});
