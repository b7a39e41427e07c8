import { join } from 'node:path';
import { expect, it } from 'vitest';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { atNode, run } from '../../../cli/run.ts';
import { MemoryCluster } from '../../../fixtures/memory-cluster.ts';

const here = atNode();
const count = defaultSettings.auditBufferMax + 100;

/** Leaves the cluster empty, with an archive. */
async function writeKey(cluster: MemoryCluster, key: string): Promise<void> {
  for (let from = 0; from < count; from += 100)
    await Promise.all(Array.from({ length: 100 }, () => cluster.call('PUT', `/api/v1/kv/${key}`, { a: 1 })));
  await cluster.call('DELETE', `/api/v1/kv/${key}`);
  await cluster.pass(3_000);
}

it('a restored cluster lists the audit trail of the backup and its own', async () => {
  const path = join(here.directory, 'audit.backup');
  await writeKey(here.cluster, 'theirs');
  expect(await here.conclave('backup', '--out', path)).toMatchObject({ code: 0 });
  const target = await MemoryCluster.start({});
  await writeKey(target, 'ours');
  expect(await run([target.node().url], 'restore', path)).toMatchObject({ code: 0 });
  const texts: string[] = [];
  for (let before = ''; ;) {
    const page = await target.call('GET', `/audit?limit=300${before}`);
    texts.push(...page.entries.map(({ text }: { text: string }) => text));
    expect(page.gap_through).toBeNull();
    if (page.next === null) break;
    before = `&before=${page.next}`;
  }
  const counts = ['theirs', 'ours'].map((key) => texts.filter((text) => text.includes(key)).length);
  expect(counts).toEqual([count + 1, count + 1]);
});
