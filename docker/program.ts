import { createHash } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { FleetError } from './fleet.ts';
import type { Formats } from './upgrade/node-setup.ts';

const filesMax = 2_000;
const programBytesMax = 128 * 1024 * 1024;

/** The built program of a node, as `npm run build` writes it to dist/. */
export interface Program {
  directory: string;
  /** Sorted paths within the directory, without the files that only the command line needs. */
  files: string[];
  /** Hash that changes with the program. */
  hash: string;
  version?: string | undefined;
  formats?: Formats | undefined;
}

/** The name of a build: the beginning of its hash. */
export const buildOf = (hash: string): string => hash.slice(0, 12);

/** The content of `build.json` for a copy of the program. */
export const noteOf = ({ version, hash, formats }: Program): string => JSON.stringify({ version, hash, formats });

/** Files that nodes do not need: the command line, the simulator that it starts, and modules for authors of agents. */
const notForNodes: ReadonlySet<string> = new Set([
  'agent.mjs',
  'client.mjs',
  'client-browser.mjs',
  'mock-provider.mjs',
  'testing.mjs',
  'cli.mjs',
  'sim.mjs',
  'recover.mjs',
  'restore.mjs',
  'report-viewer.js',
  'sim-flows.js',
  'build.json',
]);

/**
 * Whether nodes need the file. Source maps, declarations and native parts for systems other than Linux are left out.
 */
function isForNodes(path: string): boolean {
  if (path.startsWith('native/')) return path.startsWith('native/linux-');
  return !path.endsWith('.map') && !/^(chunks|types|python)\//.test(path) && !notForNodes.has(path);
}

/** Lists the program's files and finds its hash: the one that the build recorded, else a hash of all contents. */
export async function readProgram(directory: string): Promise<Program> {
  const files = await listFiles(directory);
  if (!files.includes('node.mjs')) {
    throw new FleetError(
      `There is no built program in ${directory} (node.mjs is missing). Nothing was changed. Run "npm run build" first.`,
    );
  }
  const { hash, version, formats } = await readNote(directory);
  const isHash = typeof hash === 'string' && /^[0-9a-f]{12,}$/.test(hash);
  return { directory, files, hash: isHash ? hash : await contentHash(directory, files), version, formats };
}

/** Lists the files that a node needs, in a container or as a process of this machine. */
export const runtimeFilesOf = (directory: string): Promise<string[]> =>
  listFiles(directory, (path) => isForNodes(path) || path.startsWith('native/'));

async function listFiles(directory: string, isWanted = isForNodes): Promise<string[]> {
  try {
    const entries = await readdir(directory, { recursive: true });
    const paths = entries.map((path) => path.replaceAll('\\', '/')).filter(isWanted);
    if (paths.length > filesMax)
      throw new FleetError(`${directory} has more than ${filesMax} files. Nothing was changed.`);
    const files: string[] = [];
    let bytes = 0;
    for (const path of paths.sort()) {
      const { size, isFile } = await stat(join(directory, path)).then((s) => ({ size: s.size, isFile: s.isFile() }));
      if (!isFile) continue;
      files.push(path);
      bytes += size;
    }
    if (bytes <= programBytesMax) return files;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
  throw new FleetError(
    `${directory} holds more than ${programBytesMax} bytes, which is no Conclave program. Nothing was changed. ` +
      'Remove what does not belong there, or run "npm run build" again.',
  );
}

/** The content of a program's `build.json`; empty if that cannot be read. */
export async function readNote(directory: string): Promise<Partial<Program>> {
  try {
    return { ...JSON.parse(await readFile(join(directory, 'build.json'), 'utf8')) };
  } catch {
    return {};
  }
}

async function contentHash(directory: string, files: readonly string[]): Promise<string> {
  const hash = createHash('sha256');
  for (const file of files) {
    const bytes = await readFile(join(directory, file));
    hash.update(`${file}\0${bytes.length}\0`).update(bytes);
  }
  return hash.digest('hex');
}
