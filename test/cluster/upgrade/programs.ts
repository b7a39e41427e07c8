import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtempDisposable, readFile, rename, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..', '..');

/** The last commit of release 0.1.0. */
export const releasedCommit = 'eefb72b7';

/** Whether git has the commit; a shallow clone and an archive do not. */
export const hasRelease = (): Promise<boolean> =>
  run('git', ['cat-file', '-e', `${releasedCommit}^{commit}`], { cwd: root }).then(
    () => true,
    () => false,
  );

/** Builds the release from git with the libraries of its lock file, once. Returns the directory of its package. */
export async function buildRelease(): Promise<string> {
  const built = join(root, 'node_modules', '.cache', `conclave-${releasedCommit}`);
  if (existsSync(built)) return built;
  await using sources = await mkdtempDisposable(join(tmpdir(), 'conclave-release-'));
  await mkdir(dirname(built), { recursive: true });
  await using part = await mkdtempDisposable(`${built}.part-`);
  const cwd = sources.path;
  await run('git', ['archive', '--output', join(cwd, 'all.tar'), releasedCommit], { cwd: root });
  await run('tar', ['-xf', 'all.tar'], { cwd });
  await run('npm', ['ci', '--ignore-scripts', '--prefer-offline', '--no-audit'], { cwd });
  await run(process.execPath, ['scripts/build.js'], { cwd });
  await run('cp', ['-R', 'package.json', 'bin', 'dist', 'docker', part.path], { cwd });
  // Another test may have been faster.
  await rename(part.path, built).catch((error: unknown) => (existsSync(built) ? undefined : Promise.reject(error)));
  return built;
}

/** Copies a built program to `copy`, as another build whose hash repeats one digit. */
export async function otherBuild(copy: string, digit: string, dist = join(root, 'dist')): Promise<string> {
  await cp(dist, copy, { recursive: true, filter: (path) => !/\/(types|cli\.mjs|sim\.mjs)$/.test(path) });
  const note = JSON.parse(await readFile(join(copy, 'build.json'), 'utf8'));
  await writeFile(join(copy, 'build.json'), JSON.stringify({ ...note, hash: digit.repeat(64) }));
  return copy;
}
