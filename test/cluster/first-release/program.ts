import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const run = promisify(execFile);
const root = fileURLToPath(new URL('../../..', import.meta.url));

export const firstCommit = '256b772';

/** Whether git has the commit; a shallow clone and an archive do not. */
export const hasFirstRelease = (): Promise<boolean> =>
  run('git', ['cat-file', '-e', `${firstCommit}^{commit}`], { cwd: root }).then(
    () => true,
    () => false,
  );

/**
 * Builds the first release from git, once, and returns the directory of its package, with `dist/` in it. The libraries
 * are those that are installed now, since a test asks no registry.
 */
export async function firstRelease(): Promise<string> {
  const built = join(root, 'node_modules', '.cache', `conclave-${firstCommit}`);
  if (existsSync(built)) return built;
  const sources = await mkdtemp(join(tmpdir(), 'conclave-first-release-'));
  await mkdir(dirname(built), { recursive: true });
  const part = await mkdtemp(`${built}.part-`);
  try {
    await run('git', ['archive', '--output', join(sources, 'all.tar'), firstCommit], { cwd: root });
    await run('tar', ['-xf', 'all.tar'], { cwd: sources });
    await symlink(join(root, 'node_modules'), join(sources, 'node_modules'));
    await run(process.execPath, ['scripts/build.js'], { cwd: sources });
    await run('cp', ['-R', 'package.json', 'bin', 'dist', 'docker', part], { cwd: sources });
    // Another test may have been faster.
    await rename(part, built).catch((error: unknown) => (existsSync(built) ? undefined : Promise.reject(error)));
    return built;
  } finally {
    for (const directory of [sources, part]) await rm(directory, { recursive: true, force: true });
  }
}
