import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Cluster } from '../../cluster.ts';
import type { Figure } from '../../figure.ts';
import { sized } from '../../size.ts';
import { agents, conclave, nodes, openThousandAgents, secondsOf } from './thousand-agents.ts';

const repetitions = sized(3, 1);

/**
 * Time of `conclave restore` into a new cluster, until 1,000 agents with 100 MB answer there. The floor is a durable
 * write of the file's bytes for each of three replicas.
 */
export const restore1000: Figure = {
  name: 'restore_1000_s',
  unit: 's',
  async measure(bench) {
    const file = join(bench.scratch.directory, 'restored.backup');
    const old = await openThousandAgents(bench);
    await conclave(bench, old, 'backup', '--out', file);
    await old.close();
    const values: number[] = [];
    for (let i = 0; i < repetitions; i++) {
      const cluster = await Cluster.open(bench, nodes);
      const restore = async (): Promise<void> => {
        const done = await conclave<{ agents: number; waiting: unknown[] }>(
          bench,
          cluster,
          'restore',
          file,
          '--resume',
        );
        const running = done.agents - done.waiting.length;
        if (running !== agents) throw new Error(`only ${running} of ${agents} agents run`);
      };
      values.push(await secondsOf(restore));
      await cluster.close();
    }
    const bytes = await readFile(file);
    return { values, floor: 3 * (await secondsOf(() => writeFile(file, bytes, { flush: true }))) };
  },
};
