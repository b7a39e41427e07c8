import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';

/** Number of programs whose code stays in a directory: an upgrade and its way back need two. */
const programsMax = 4;
const checksumBytes = 4;

export interface Compiled {
  script: Script;
  /** Whether the code of an earlier start was used. */
  isCached: boolean;
  /** Stores all code that is compiled by now, unless `isCached`. Does nothing where it cannot write. */
  keep(): void;
}

/**
 * Compiles a script with the code that was kept for it in a directory. The compile cache of Node.js is made before a module
 * runs, so it lacks nearly all functions.
 *
 * A startup snapshot of V8 cannot hold WebAssembly, and would freeze whatever a library draws at random when it is
 * loaded.
 */
export function compile(file: string, directory: string | undefined): Compiled {
  const source = readFileSync(file, 'utf8');
  // V8 itself compares only the length of the source, its own version and its flags.
  const name = `program-${crc32(source)}`;
  const cachedData = directory === undefined ? undefined : read(join(directory, name));
  const script = new Script(source, { filename: file, ...(cachedData && { cachedData }) });
  const isCached = script.cachedDataRejected === false;
  return { script, isCached, keep: isCached || directory === undefined ? () => {} : keeper(script, directory, name) };
}

/** V8 would run damaged code, so the file begins with a checksum. */
function read(file: string): Buffer | undefined {
  try {
    const bytes = readFileSync(file);
    const code = bytes.subarray(checksumBytes);
    return bytes.readUInt32BE(0) === crc32(code) ? code : undefined;
  } catch {
    return undefined;
  }
}

const keeper = (script: Script, directory: string, name: string) => (): void => {
  const part = join(directory, `${name}.${process.pid}`);
  try {
    // An empty file first: where nothing can be written, the code is not made either.
    writeFileSync(part, '', { mode: 0o600 });
    const code = script.createCachedData();
    const checksum = Buffer.alloc(checksumBytes);
    checksum.writeUInt32BE(crc32(code));
    writeFileSync(part, checksum);
    writeFileSync(part, code, { flag: 'a' });
    renameSync(part, join(directory, name));
    removeOldest(directory);
  } catch {
    // The next start compiles again.
  }
};

/** Also removes, in time, the parts that a killed process or a full disk has left. */
function removeOldest(directory: string): void {
  const files = readdirSync(directory)
    .filter((name) => name.startsWith('program-'))
    .map((name) => ({ file: join(directory, name), atMs: statSync(join(directory, name)).mtimeMs }))
    .sort((a, b) => b.atMs - a.atMs);
  for (const { file } of files.slice(programsMax)) rmSync(file, { force: true });
}
