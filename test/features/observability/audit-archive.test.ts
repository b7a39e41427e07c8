import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { commandTaskId } from '../../../node/agents/model/task.ts';
import { AuditArchive, archiveName } from '../../../node/features/observability/audit-archive.ts';
import {
  type AuditFilter,
  AuditTrail,
  entryOf,
  idOf,
  matches,
  type StoredChange,
} from '../../../node/features/observability/audit-trail.ts';
import { withArchived } from '../../../node/features/observability/http/audit-pages.ts';
import type { Api } from '../../../node/http/routes/route.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import { allKeys } from '../../../node/lib/rows/rows.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { emptyCodeRows } from '../../fixtures/code-rows.ts';

const keptMs = 1_000_000;

/** A trail with its archive, read as the route reads them. */
class Trail {
  readonly recent = new AuditTrail();
  readonly rows = emptyCodeRows();
  readonly archive = new AuditArchive({ agent: archiveName, rows: this.rows }, keptMs);
  queries = 0;
  isDown = false;

  constructor(changes: readonly StoredChange[]) {
    for (const [index, atMs, kind, text] of changes) this.recent.add({ index, atMs, kind, text });
  }

  store(count: number, isCommitted = true): void {
    const batch = this.recent.stored().take(count).toArray();
    if (batch.length > 0) this.archive.run(commandTaskId('1'), toBytes(JSON.stringify(batch)));
    if (isCommitted) this.recent.onArchived(batch.map(idOf));
  }

  page(filter: AuditFilter, limit: number) {
    const ask = async ({ question }: { question: string }) => {
      this.queries += 1;
      if (this.isDown) return refusal(errors.agentNotReady({ agent: archiveName }));
      return { ok: true, result: await new Promise((resolve) => this.archive.query(question, resolve)) };
    };
    return withArchived(ask as Api['ask'], this.recent.page(filter, limit), filter, limit);
  }
}

const changesOf = (count: number, kindOf = (_index: number) => 'kvChanged'): StoredChange[] =>
  Array.from({ length: count }, (_, at) => [at + 1, at + 1, kindOf(at + 1), `change ${at + 1}`, '']);

test('the pages have each matching change once, whichever batches were stored, repeated or committed', async () => {
  const kind = fc.constantFrom('a', 'ab', 'b');
  const drawn = fc.array(fc.tuple(fc.nat(50), kind, fc.constantFrom('x', 'y')), { maxLength: 40 });
  const batches = fc.array(fc.tuple(fc.nat(15), fc.boolean()), { maxLength: 6 });
  const filters = fc.record({ kind, text: fc.constant('x'), sinceMs: fc.nat(50) }, { requiredKeys: [] });
  const property = fc.asyncProperty(
    drawn,
    batches,
    filters,
    fc.integer({ min: 1, max: 9 }),
    fc.nat(40),
    async (rows, moves, filter, limit, restored) => {
      const changes = rows.map(([atMs, kind, text], at): StoredChange => [at + 1, atMs, kind, text, '']);
      // The archive of a backup has higher indexes than the first changes of the new cluster.
      const trail = new Trail([...changes.slice(restored), ...changes.slice(0, restored)]);
      for (const [count, isCommitted] of moves) trail.store(count, isCommitted);
      const found = [];
      let before: number | undefined;
      do {
        const { entries, next } = await trail.page({ ...filter, before }, limit);
        found.push(...entries);
        before = next;
      } while (before !== undefined);
      expect(found).toEqual(
        changes
          .map(entryOf)
          .filter((entry) => matches(entry, filter))
          .reverse(),
      );
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 200 });
});

test('a search by time finds the changes that a restored cluster has stored below those of its backup', async () => {
  const trail = new Trail(changesOf(5_000).slice(100));
  while (trail.recent.size > 0) trail.store(500);
  for (const index of [7, 8, 6_000]) trail.recent.add({ index, atMs: 10_000 + index, kind: 'kvChanged', text: 'own' });
  // The latest changes of the backup follow the begin of the restore.
  trail.recent.add({ index: 5_001, atMs: 5_001, kind: 'kvChanged', text: 'brought' });
  trail.store(4);
  for (const kind of [undefined, 'kvChanged']) {
    trail.queries = 0;
    const { entries, next } = await trail.page({ sinceMs: 10_008, kind }, 10);
    expect([entries.map(({ index }) => index), next, trail.queries]).toEqual([[6_000, 8], undefined, 2]);
  }
});

test('a search by kind or time reads no other changes, and any other search reads them in slices', async () => {
  const trail = new Trail(changesOf(5_000, (index) => (index === 3 ? 'agentDeleted' : 'kvChanged')));
  while (trail.recent.size > 0) trail.store(500);
  const search = async (filter: AuditFilter) => {
    trail.queries = 0;
    return [(await trail.page(filter, 10)).entries.map(({ index }) => index), trail.queries];
  };
  expect(await search({ kind: 'agentDeleted' })).toEqual([[3], 1]);
  expect(await search({ sinceMs: 4_999 })).toEqual([[5_000, 4_999], 1]);
  expect(await search({ text: 'no such text' })).toEqual([[], 3]);
});

test('old changes go as new ones come, and one change from the far future takes only two with it', async () => {
  const trail = new Trail(changesOf(10));
  trail.store(10);
  const oldestAfter = async (index: number, atMs: number) => {
    trail.recent.add({ index, atMs, kind: 'kvChanged', text: '' });
    trail.store(1);
    return (await trail.page({}, 100)).entries.at(-1)?.index;
  };
  expect([await oldestAfter(11, keptMs + 1), await oldestAfter(12, keptMs + 2), await oldestAfter(13, 1e12)]).toEqual([
    1, 2, 4,
  ]);
  expect(trail.rows.scan(allKeys).toArray()).toHaveLength(2 * 10);
});

test('while the archive does not answer, the latest changes are listed with the gap', async () => {
  const trail = new Trail(changesOf(5));
  trail.store(3);
  trail.isDown = true;
  expect(await trail.page({}, 10)).toMatchObject({ entries: [{ index: 5 }, { index: 4 }], gapThrough: 3 });
});
