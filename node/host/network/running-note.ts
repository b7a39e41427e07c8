import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeId } from '../../kernel/wire/message.ts';
import { directoryId } from '../runner/directory-id.ts';
import { identityOf, isRunning } from '../runner/process-table.ts';

/** Describes the node that uses a data directory. The node writes it to that directory. */
export interface RunningNote {
  /** Id of the node. A process on a damaged copy has another one, since damage ends an identity. */
  node: NodeId;
  name: string;
  /** Absolute path of the data directory. */
  directory: string;
  /** Multiaddrs at which other nodes reach the node. */
  addresses: string[];
}

/** The process of the node, as this machine knows it. Missing where there is no /proc. */
interface RunningProcess {
  pid: number;
  /** See `identityOf`. */
  identity: string;
  /** Id of the data directory that the process uses. */
  directoryId: string;
}

type StoredNote = RunningNote & { process?: RunningProcess };

const fileName = 'running';
const addressesMax = 8;

const isNote = (note: Partial<StoredNote> | null): note is StoredNote =>
  [note?.node, note?.name, note?.directory].every((text) => typeof text === 'string') && Array.isArray(note?.addresses);

/** Path of the note in a data directory. */
export const runningNoteIn = (dataDirectory: string): string => join(dataDirectory, fileName);

/**
 * Reads the note in a data directory. It exists if the node did not shut down cleanly, or if it still runs and this
 * directory is a copy. An unreadable note counts as missing, because it only helps to find the original.
 *
 * `pid`: the process that the note names, if it still exists on this machine and uses another directory than this one.
 */
export async function readRunningNote(
  dataDirectory: string,
): Promise<(RunningNote & { pid: number | undefined }) | undefined> {
  try {
    const note = JSON.parse(await readFile(runningNoteIn(dataDirectory), 'utf8')) as Partial<StoredNote> | null;
    if (!isNote(note)) return undefined;
    const addresses = note.addresses.filter((address) => typeof address === 'string').slice(0, addressesMax);
    const { node, name, directory } = note;
    const { pid, identity, directoryId: used } = note.process ?? {};
    const runsElsewhere =
      pid !== undefined && identity !== undefined && used !== directoryId(dataDirectory) && isRunning(pid, identity);
    return { node, name, directory, addresses, pid: runsElsewhere ? pid : undefined };
  } catch {
    return undefined;
  }
}

/** Writes the note of a node that runs as the process `pid`. */
export async function writeRunningNote(note: RunningNote, pid = process.pid): Promise<void> {
  const identity = identityOf(pid);
  const stored: StoredNote = {
    ...note,
    ...(identity !== undefined && { process: { pid, identity, directoryId: directoryId(note.directory) } }),
  };
  const file = runningNoteIn(note.directory);
  await writeFile(`${file}.new`, `${JSON.stringify(stored)}\n`, { mode: 0o600 });
  await rename(`${file}.new`, file);
}

/** Removes the note at a clean shutdown: the next start does not have to look for a running original. */
export async function removeRunningNote(dataDirectory: string): Promise<void> {
  await rm(runningNoteIn(dataDirectory), { force: true });
}
