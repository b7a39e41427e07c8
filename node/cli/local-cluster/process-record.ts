import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { FleetError, type HostSettings } from '../../../docker/fleet.ts';
import type { AgentPrograms } from '../../../docker/upgrade/node-setup.ts';
import { writePrivately } from './home.ts';
import { accessHome } from './home-access.ts';
import type { ProcessIdentity } from './process-identity.ts';

/** Record of a node that runs as a local process, by which the node can be found, stopped and restarted. */
export interface ProcessRecord {
  name: string;
  number: number;
  adminPort: number;
  /** Whether the node serves HTTPS, with the certificate in the state directory. */
  https?: boolean;
  peerPort: number;
  /** Number of founding members that the node expects; 0 for a node that only joins. */
  expect: number;
  /** Interpreters and images for agents. Default: those in the environment of `up`. */
  programs?: AgentPrograms | undefined;
  /** Other settings that the environment of `up` had, now or earlier. */
  settings?: Record<string, string> | undefined;
  /** Programs and settings before the last start. They are used again when the node rejected the new ones. */
  before?: Pick<ProcessRecord, 'programs' | 'settings'> | undefined;
  /** The build of the node's last start. */
  build?: string | undefined;
  /** Whether the node was replaced: it then runs the kept copy of its build, whichever command starts it. */
  isPinned?: boolean;
  /** The fleet's host settings at the node's last start. */
  hostSettings?: HostSettings;
  /** Process of the node's last start. */
  process: ProcessIdentity | undefined;
}

/**
 * Stores the records of a cluster's processes, one file each in `<home>/nodes/<name>/`, beside the node's data and log.
 */
export class ProcessRecords {
  readonly #home: string;
  readonly #directory: string;

  constructor(homeDirectory: string) {
    this.#home = homeDirectory;
    this.#directory = join(homeDirectory, 'nodes');
  }

  directoryOf(name: string): string {
    return join(this.#directory, name);
  }

  async #names(): Promise<string[]> {
    const names = await accessHome(this.#home, () =>
      readdir(this.#directory).catch((error: NodeJS.ErrnoException): string[] => {
        if (error.code === 'ENOENT') return [];
        throw error;
      }),
    );
    return names.filter((name) => /^node-\d+$/.test(name));
  }

  /** The nodes that have a data directory. Such a node lacks a record when the user has removed an unreadable one. */
  async namesWithData(): Promise<string[]> {
    return (await this.#names()).filter((name) => existsSync(join(this.directoryOf(name), 'data')));
  }

  async list(): Promise<ProcessRecord[]> {
    const records: ProcessRecord[] = [];
    for (const name of await this.#names()) {
      const record = await this.#read(name);
      if (record !== undefined) records.push(record);
    }
    return records.sort((a, b) => a.number - b.number);
  }

  async #read(name: string): Promise<ProcessRecord | undefined> {
    const path = join(this.#directory, name, 'process.json');
    try {
      const record = JSON.parse(await readFile(path, 'utf8')) as ProcessRecord;
      const whole = [record.number, record.adminPort, record.peerPort, record.expect].every(Number.isInteger);
      if (whole && record.name === name) return record;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    }
    throw new FleetError(
      `${path} cannot be read, so the process of ${name} is not known. Nothing was changed. ` +
        'End that process yourself if it runs, then remove the file.',
    );
  }

  async write(record: ProcessRecord): Promise<void> {
    const directory = this.directoryOf(record.name);
    const path = join(directory, 'process.json');
    await accessHome(this.#home, async () => {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await writePrivately(path, `${JSON.stringify(record)}\n`);
    });
  }

  /** When the node was last started, which is when its record is written; ms since 1970. */
  async startedMs(name: string): Promise<number> {
    return (await stat(join(this.directoryOf(name), 'process.json'))).mtimeMs;
  }

  async remove(name: string): Promise<void> {
    await rm(this.directoryOf(name), { recursive: true, force: true });
  }
}
