import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { peerPortFor } from '../../../docker/host-port.ts';

/** Fills a testbed with the packed directory of a stopped cluster, and gives its nodes ports that are free here. */
export const unpackStored =
  (packed: string) =>
  async (directory: string, portFirst: number): Promise<void> => {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await promisify(execFile)('tar', ['-xzf', packed, '--strip-components=1', '-C', directory]);
    for (const node of await readdir(join(directory, 'nodes'))) {
      const file = join(directory, 'nodes', node, 'process.json');
      const record = JSON.parse(await readFile(file, 'utf8')) as { number: number };
      const adminPort = portFirst + record.number - 1;
      await writeFile(file, JSON.stringify({ ...record, adminPort, peerPort: await peerPortFor(adminPort) }));
    }
  };
