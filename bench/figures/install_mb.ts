import { execFile } from 'node:child_process';
import { lstat, mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Bench, Figure } from '../figure.ts';
import { sized } from '../size.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const blockBytes = 512;
const withoutNode = ['--omit=optional', '--ignore-scripts', '--prefer-offline', '--no-audit'];

/** Disk space of the packed package and its dependencies after `npm install` in an empty folder. */
export const install: Figure = {
  name: 'install_mb',
  unit: 'MB',
  async measure(bench) {
    const folder = join(bench.scratch.directory, 'install');
    await mkdir(folder);
    await writeFile(join(folder, 'package.json'), '{ "private": true }');
    await npm(bench, root, 'pack', '--ignore-scripts', '--pack-destination', folder);
    const packed = (await readdir(folder)).find((name) => name.endsWith('.tgz')) ?? '';
    await npm(bench, folder, 'install', join(folder, packed), ...sized([], withoutNode));
    return { values: [(await diskBytes(join(folder, 'node_modules'))) / 1e6] };
  },
};

async function npm({ signal }: Bench, cwd: string, ...args: string[]): Promise<void> {
  await promisify(execFile)('npm', args, { cwd, signal });
}

/** Disk space of the files of a directory; a file with several links counts once. */
async function diskBytes(directory: string): Promise<number> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true });
  const seen = new Map<number, number>();
  for (const entry of entries) {
    const { ino, blocks } = await lstat(join(entry.parentPath, entry.name));
    seen.set(ino, blocks * blockBytes);
  }
  return [...seen.values()].reduce((sum, bytes) => sum + bytes, 0);
}
