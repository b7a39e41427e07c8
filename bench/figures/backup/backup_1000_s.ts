import { createReadStream } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { summarizeBackup } from '../../../node/features/backup/host/file/records.ts';
import type { Figure } from '../../figure.ts';
import { sized } from '../../size.ts';
import { agents, conclave, openThousandAgents, secondsOf } from './thousand-agents.ts';

const repetitions = sized(3, 1);

/** Time of `conclave backup --out` for 1,000 agents with 100 MB. The floor is a durable write of the same bytes. */
export const backup1000: Figure = {
  name: 'backup_1000_s',
  unit: 's',
  async measure(bench) {
    const cluster = await openThousandAgents(bench);
    const file = join(bench.scratch.directory, 'cluster.backup');
    const values: number[] = [];
    for (let i = 0; i < repetitions; i++) {
      values.push(await secondsOf(() => conclave(bench, cluster, 'backup', '--out', file)));
      const { length } = (await summarizeBackup(createReadStream(file))).agents;
      if (length !== agents) throw new Error(`the backup has ${length} of ${agents} agents`);
    }
    await cluster.close();
    const bytes = await readFile(file);
    const floor = await secondsOf(() => writeFile(file, bytes, { flush: true }));
    return { values, floor, extra: { file_mb: Math.round(bytes.length / 1e6) } };
  },
};
