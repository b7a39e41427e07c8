import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';

/** Thrown when the data directory cannot be used; the directory is unchanged. */
export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError';
}

/** Thrown when the data directory's record of its network is damaged; the directory is unchanged. */
export class DataDirectoryDamaged extends Error {
  override readonly name = 'DataDirectoryDamaged';
}

/**
 * Returns the content of the file "network": its format, the fingerprint, and a checksum that tells damage from another
 * network.
 */
function seal(fingerprint: string): string {
  return `conclave network 1 ${fingerprint} ${crc32(fingerprint).toString(16).padStart(8, '0')}\n`;
}

function isSealed(text: string): boolean {
  const fingerprint = /^conclave network 1 ([0-9a-f]{64}) /.exec(text)?.[1];
  return fingerprint !== undefined && text === seal(fingerprint);
}

/** Reads the text of a file; undefined when there is none. */
async function readIfThere(file: string): Promise<string | undefined> {
  try {
    return await readFile(file, 'latin1');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new DataDirectoryError(
      `The file ${file} cannot be read: ${(error as Error).message}. Nothing was changed. ` +
        'See to its permissions, or set CONCLAVE_DATA to a directory of this user.',
    );
  }
}

function unusable(what: string, error: unknown): unknown {
  const { code, message } = error as NodeJS.ErrnoException;
  // A full disk has an exit code of its own, after which the node is started again.
  if (code === 'ENOSPC' || code === 'EDQUOT') return error;
  return new DataDirectoryError(
    `${what}: ${message}. Nothing was changed. Set CONCLAVE_DATA to a directory that this user may write to.`,
  );
}

/**
 * Makes sure that the directory exists and belongs to this cluster's network: the directory keeps a fingerprint of the
 * cluster's first network key, which the later ones name. `keyless`: the fingerprint of a directory without a network key, which may take one. Throws `DataDirectoryError` or `DataDirectoryDamaged` otherwise.
 */
export async function claimDataDirectory(directory: string, fingerprint: string, keyless = ''): Promise<void> {
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
  } catch (error) {
    throw unusable(`The data directory ${directory} cannot be made`, error);
  }
  const file = join(directory, 'network');
  const known = await readIfThere(file);
  if (known === seal(fingerprint)) return;
  if (known !== undefined && !isSealed(known)) {
    throw new DataDirectoryDamaged(
      `The file ${file}, which says what cluster this data directory belongs to, is damaged. Nothing was changed. ` +
        'Restore it, or start with an empty data directory: the node joins as a new member and gets its state from ' +
        'the others.',
    );
  }
  if (known !== undefined && known !== seal(keyless)) {
    throw new DataDirectoryError(
      `The data directory ${directory} belongs to a node of another cluster: its network key is not this one. ` +
        "Nothing was changed. Point CONCLAVE_DATA to this cluster's directory, or to an empty one for a new node.",
    );
  }
  if (known === undefined && (await readdir(directory)).includes('store')) {
    throw new DataDirectoryError(
      `The data directory ${directory} has a store but no network fingerprint: a file was removed. ` +
        'Nothing was changed. Restore the file "network", or start with an empty directory as a new node.',
    );
  }
  const fresh = `${file}.new`;
  try {
    await writeFile(fresh, seal(fingerprint), { mode: 0o600, flush: true });
    await rename(fresh, file);
  } catch (error) {
    throw unusable(`The data directory ${directory} cannot be written`, error);
  }
}
