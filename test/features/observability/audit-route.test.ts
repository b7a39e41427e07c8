import { expect, test } from 'vitest';
import { archiveName } from '../../../node/features/observability/audit-archive.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { Served } from '../../http/served.ts';

const served = new Served('/api/v1');

test('the route lists every change after most have moved into the archive, which users cannot delete', async () => {
  const count = defaultSettings.auditBufferMax + 200;
  for (let from = 0; from < count; from += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => served.send('PUT', `/kv/key-${from + at}`, { a: 1 })));
  const recent = () => served.node.host.ask({ type: 'audit', filter: {}, limit: 1_000 });
  await served.cluster.until(async () => {
    const outcome = await recent();
    return outcome.ok && (outcome.result as { archivedThrough: number }).archivedThrough > 0;
  });
  const texts: string[] = [];
  for (let query = ''; ;) {
    const page = (await served.send('GET', `/cluster/audit?kind=kvChanged&limit=500${query}`)).json();
    texts.push(...page.entries.map(({ text }: { text: string }) => text));
    expect(page.gap_through).toBeNull();
    if (page.next === null) break;
    query = `&before=${page.next}`;
  }
  expect([texts.length, new Set(texts).size]).toEqual([count, count]);
  expect((await served.send('DELETE', `/cluster/agents/${archiveName}`)).json().error.message).toContain('audit trail');
}, 60_000);
