import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { CommandRefused } from '../../output/command-error.ts';
import { readVersion } from '../version.ts';

type Versions = Record<string, string | undefined>;

/** What a package.json or a lock file says about the origin of packages. */
interface Origins {
  dependencies?: Versions;
  devDependencies?: Versions;
  packages?: Record<string, { resolved?: string } | undefined>;
}

const readOrigins = (file: string): Promise<Origins> =>
  readFile(file, 'utf8')
    .then<Origins>(JSON.parse)
    .catch(() => ({}));

/**
 * Converts a dependency of the project in `owner` to one that holds anywhere. Undefined for a range of versions, which
 * npm would look up in a registry, for a file that is gone, and for an address with credentials, which must not spread.
 */
function locationOf(dependency: string | undefined, owner: string): string | undefined {
  if (dependency?.startsWith('file:')) {
    const file = resolve(owner, dependency.slice('file:'.length));
    return existsSync(file) ? `file:${file}` : undefined;
  }
  if (/^(git\+)?https?:\/\/[^/]*@/.test(dependency ?? '')) return undefined;
  return /^(git(\+\w+)?|github|gitlab|bitbucket|https?):/.test(dependency ?? '') ? dependency : undefined;
}

/**
 * Where the package in `directory` was installed from, as a value for `dependencies`: a checkout, a tarball or a URL.
 * Undefined if nothing records that, as after a global installation.
 */
export async function installedFrom(directory: string): Promise<string | undefined> {
  if (existsSync(join(directory, 'scripts', 'build.js'))) return `file:${directory}`;
  const modules = dirname(directory);
  if (basename(modules) !== 'node_modules') return undefined;
  const [owner, name] = [dirname(modules), basename(directory)];
  const { dependencies, devDependencies } = await readOrigins(join(owner, 'package.json'));
  const { packages } = await readOrigins(join(modules, '.package-lock.json'));
  return (
    locationOf(dependencies?.[name] ?? devDependencies?.[name], owner) ??
    locationOf(packages?.[`node_modules/${name}`]?.resolved, owner)
  );
}

/** Packs the package in `directory` into the project, unless it is there, and returns its path in the project. */
export async function vendor(directory: string, project: string): Promise<string> {
  const tarball = `vendor/conclave-${readVersion()}.tgz`;
  if (existsSync(join(project, tarball))) return tarball;
  const folder = resolve(project, 'vendor');
  await mkdir(folder, { recursive: true });
  const pack = ['pack', '--ignore-scripts', '--silent', '--pack-destination', folder];
  await promisify(execFile)('npm', pack, { cwd: directory }).catch(({ message }: Error) => {
    throw new CommandRefused(
      `Conclave cannot be packed for the project: ${message.trim()}\nNo file was written. Install Conclave in ` +
        `${project} with "npm install <tarball or git URL>", and run "conclave init" there.`,
    );
  });
  return tarball;
}
