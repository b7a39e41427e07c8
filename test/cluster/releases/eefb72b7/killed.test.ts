import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { spaces } from '../../../../node/agents/model/row-spaces.ts';
import { hashesIn } from '../../../../node/features/blobs/shard.ts';
import { keyIn } from '../../../../node/features/flows/journal/layout.ts';
import { rowsFileName, SqlitePages } from '../../../../node/host/store/sqlite-pages.ts';
import { prefixed, rowsUnder, unlessDamaged } from '../../../../node/lib/rows/rows.ts';
import { RowTables } from '../../../../node/store/row-tables.ts';
import { directoryOf, killOnce, killWhileStoreIsConverted } from '../../harness/killed-node.ts';
import { unpackStored } from '../../harness/stored-cluster.ts';
import { Testbed } from '../../harness/testbed.ts';
import { blobCount, runs } from './runs.ts';

const node = 'node-1';
const shard = 'conclave.blobs:0';

/** What the tables have. `marks` are those of converted runs, which go with the last step of the conversion. */
interface Converted {
  runs: number;
  marks: number;
  blobs: number;
}

function convertedOn(testbed: Testbed): Converted {
  const pages = new SqlitePages(join(directoryOf(testbed, node), 'data', 'store', rowsFileName), 'reader');
  try {
    pages.beginReading();
    const tables = new RowTables(pages);
    const ownRows = (agent: string) => rowsUnder(tables.rows(agent), spaces.own);
    const flows = tables.tables().find((table) => table.startsWith('keeper')) ?? '';
    // A table reads as damaged until its first fold.
    const count = (rows: IteratorObject<unknown>): number => unlessDamaged(() => rows.toArray().length) ?? 0;
    const countIn = (space: 'head' | 'migration'): number => count(ownRows(flows).scan(prefixed(keyIn(space))));
    return { runs: countIn('head'), marks: countIn('migration'), blobs: count(hashesIn(ownRows(shard))) };
  } finally {
    pages.close();
  }
}

/** Returns the progress at the kill. The test leaves it to the node to open the database after a crash. */
async function killAt(testbed: Testbed, what: string, isDue: (now: Converted) => boolean): Promise<Converted> {
  const starts = (): number =>
    readFileSync(join(directoryOf(testbed, node), 'node.log'), 'utf8').split('"msg":"started"').length;
  const before = starts();
  let converted: Converted | undefined;
  await killOnce(testbed, node, what, () => {
    converted = starts() > before ? convertedOn(testbed) : undefined;
    return converted !== undefined && isDue(converted);
  });
  return converted as Converted;
}

test('runs and blobs of eefb72b7 are whole although their node is killed again and again while it converts them', async () => {
  const story = async (testbed: Testbed): Promise<void> => {
    const beforeMs = Date.now();
    await killWhileStoreIsConverted(testbed, node);
    // The tables lag behind the steps, so on a slow disk a kill may come only after a conversion.
    const first = await killAt(testbed, 'some runs are converted', (now) => now.runs > 0);
    await killAt(testbed, 'more runs are converted', (now) => now.runs > first.runs || now.runs === runs.length);
    await killAt(testbed, 'some blobs are converted', (now) => now.blobs > 0);

    await testbed.up(1);
    await testbed.tolerateStalls();
    const get = async (path: string) => (await testbed.call(testbed.nodes[0]?.admin ?? '', path)).body;
    // The code of the flow is a blob as well.
    await expect.poll(() => convertedOn(testbed)).toEqual({ runs: runs.length, marks: 0, blobs: blobCount + 1 });
    const idsOf = async (status: string): Promise<string[] | undefined> =>
      ((await get(`/../runs?status=${status}&limit=200`)) as { runs?: { id: string }[] }).runs
        ?.map(({ id }) => id)
        .sort();
    const ids = runs.map(({ id }) => id).sort();
    await expect.poll(() => idsOf('waiting')).toEqual(ids);
    for (const id of ids)
      await testbed.ask('POST', `/../flows/keeper/runs/${id}/events/go`, { id: 'once', value: { beforeMs } });
    await expect.poll(() => idsOf('succeeded'), { interval: 200 }).toEqual(ids);
    for (const { id, input } of runs)
      expect(await get(`/../flows/keeper/runs/${id}`)).toMatchObject({ input, result: true });
  };
  await Testbed.with('processes', story, { fill: unpackStored(join(import.meta.dirname, 'runs.tar.gz')) });
}, 300_000);
