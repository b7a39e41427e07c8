import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { decodeAnswer, encodeCall, pagesOf } from '../../../node/agents/hosting/store-calls.ts';
import { StoreDrafts } from '../../../node/agents/hosting/store-drafts.ts';
import { queryOf, rowOf, storeLimits } from '../../../node/agents/model/store-rows.ts';
import { defineAgent, type Store, type StoreKey, type StoreRange } from '../../../node/host/agent-api/agent.ts';
import { testAgent } from '../../../node/host/tested-agent.ts';
import { BatchWriter } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { noRows } from '../../../node/lib/rows/rows.ts';

type Work = (store: Store) => unknown;

/** An agent whose tasks are functions of its store. */
async function worker() {
  let work: Work = () => {};
  let result: unknown;
  const agent = await testAgent(
    defineAgent({
      init: () => 0,
      async handle(state, _task, { store }) {
        result = await work(store);
        return { state, result: null };
      },
    }),
  );
  const run = async (next: Work): Promise<unknown> => {
    work = next;
    await agent.task(null);
    return result;
  };
  return { agent, run };
}

type Parts = readonly (string | number)[];
const partsOf = (key: StoreKey): Parts => (typeof key === 'string' ? [key] : key);

/** The documented order, without the encoding. */
function compare(a: Parts, b: Parts): number {
  for (const [at, one] of a.entries()) {
    const other = b[at];
    if (other === undefined) return 1;
    if (typeof one !== typeof other) return typeof one === 'number' ? -1 : 1;
    const order =
      typeof one === 'number' ? one - Number(other) : Buffer.compare(Buffer.from(one), Buffer.from(String(other)));
    if (order !== 0) return order;
  }
  return a.length - b.length;
}

function isIn(key: StoreKey, { prefix = [], start, end }: StoreRange): boolean {
  const parts = partsOf(key);
  const begins =
    typeof prefix === 'string'
      ? typeof parts[0] === 'string' && parts[0].startsWith(prefix)
      : compare(parts.slice(0, prefix.length), prefix) === 0;
  const isFromStart = start === undefined || compare(parts, partsOf(start)) >= 0;
  return begins && isFromStart && (end === undefined || compare(parts, partsOf(end)) < 0);
}

const text = fc.constantFrom('', 'a', 'a\0', 'a\0b', 'ab', 'ü', '\uffff', '😀');
const key = fc.oneof(
  text,
  fc.array(fc.oneof(text, fc.constantFrom(-2, 0, 0.5, 1e300)), { minLength: 1, maxLength: 2 }),
);
const range = fc.record({ prefix: key, start: key, end: key }, { requiredKeys: [] });
const call = fc.oneof(
  { weight: 4, arbitrary: fc.record({ put: key, value: fc.nat(9) }) },
  fc.record({ delete: key }),
  fc.record({ deleteRange: range }),
  fc.record({ get: key }),
  fc.record({ list: range, reverse: fc.boolean(), limit: fc.nat(5), after: fc.option(key, { nil: undefined }) }),
);

test('calls take effect in their order, awaited or not, as on a sorted list that a refused task leaves unchanged', async () =>
  await fc.assert(
    fc.asyncProperty(fc.array(fc.tuple(fc.array(call, { maxLength: 20 }), fc.boolean())), async (tasks) => {
      const { agent, run } = await worker();
      let kept: { key: StoreKey; value: number }[] = [];
      for (const [calls, isRefused] of tasks) {
        let rows = kept;
        const without = (key: StoreKey) => rows.filter((row) => compare(partsOf(row.key), partsOf(key)) !== 0);
        const expected: unknown[] = [];
        let answers: unknown;
        const ran = run(async (store) => {
          const reads: Promise<unknown>[] = [];
          for (const one of calls) {
            if ('put' in one) {
              store.put(one.put, one.value);
              rows = [...without(one.put), { key: one.put, value: one.value }];
              rows.sort((a, b) => compare(partsOf(a.key), partsOf(b.key)));
            } else if ('delete' in one) {
              store.delete(one.delete);
              rows = without(one.delete);
            } else if ('deleteRange' in one) {
              store.deleteRange({ prefix: [], ...one.deleteRange });
              rows = rows.filter((row) => !isIn(row.key, one.deleteRange));
            } else if ('get' in one) {
              reads.push(store.get(one.get));
              expected.push(rows.find((row) => !without(one.get).includes(row))?.value);
            } else {
              const { list, reverse, limit, after } = one;
              const isBehind = (key: StoreKey) =>
                after === undefined || compare(partsOf(key), partsOf(after)) * (reverse ? -1 : 1) > 0;
              const listed = rows.filter(({ key }) => isIn(key, list) && isBehind(key));
              reads.push(store.list({ ...list, reverse, limit, after }));
              expected.push((reverse ? listed.toReversed() : listed).slice(0, limit));
            }
          }
          answers = await Promise.all(reads);
          if (isRefused) throw new Error('no');
        });
        if (isRefused) await expect(ran).rejects.toThrow(/^no$/);
        else kept = await ran.then(() => rows);
        expect(answers).toEqual(expected);
      }
      expect(await agent.store.list()).toEqual(kept);
    }),
  ));

describe('a call that cannot be served refuses the task with the reason', () => {
  const large = new Uint8Array(storeLimits.valueBytesMax);
  test.each<[string, Work, RegExp]>([
    ['NaN', (store) => store.put(['p', Number.NaN], 1), /key\[1] is NaN/],
    ['a lone surrogate', (store) => store.get('\ud800'), /lone surrogate/],
    ['a number as a key', (store) => store.delete(7 as never), /Put a number into a list/],
    ['an empty key', (store) => store.put([], 1), /at least one part/],
    ['a long key', (store) => store.put('ü'.repeat(600), 1), /longer than 1024 bytes/],
    ['a huge key', (store) => store.put('ü'.repeat(1e6), 1), /longer than 1024 bytes/],
    ['a Map', (store) => store.put('k', { all: new Map() }), /value\.all is a Map/],
    ['a misspelt option', (store) => store.list({ prefx: 'a' } as never), /unknown option "prefx"/],
    ['a range without a condition', (store) => store.deleteRange({ prefix: undefined }), /To delete all rows/],
    ['too many bytes', (store) => ['a', 'b'].map((name) => store.put(name, large)), /one task may write/],
    [
      'too many writes',
      (store) => Array.from({ length: storeLimits.writesMax + 1 }, () => store.delete('k')),
      /one task may write/,
    ],
  ])('%s', async (_name, work, reason) => {
    const { agent, run } = await worker();
    await expect(run(work)).rejects.toMatchObject({ name: 'TaskRefused', message: expect.stringMatching(reason) });
    expect(await agent.store.list()).toEqual([]);
  });
});

test('a value is kept as it was when it was put, and bytes come back as bytes', async () => {
  const { agent, run } = await worker();
  await run((store) => {
    const value = Uint8Array.of(1, 2);
    store.put('k', value);
    value.fill(0);
  });
  await agent.recover();
  expect(await run((store) => store.get('k'))).toEqual(Uint8Array.of(1, 2));
});

test('the store of a task that has ended takes no write', async () => {
  const { run } = await worker();
  const earlier = (await run((store) => store)) as Store;
  await expect(run(() => earlier.put('k', 1))).rejects.toThrow(/belongs to task task-1, which has ended/);
});

test('an upgrade in a test gives migrate the rows, and leaves those of the older agent alone', async () => {
  const { agent, run } = await worker();
  await run((store) => store.put('euros', 2));
  const upgraded = await agent.upgrade(
    defineAgent({
      init: () => 0,
      handle: (state) => ({ state, result: null }),
      async migrate(_kept, { store }) {
        store.put('cents', 100 * ((await store.get<number>('euros')) ?? 0));
        store.delete('euros');
        return 0;
      },
    }),
  );
  expect(await upgraded.store.list()).toEqual([{ key: 'cents', value: 200 }]);
  expect(await agent.store.list()).toEqual([{ key: 'euros', value: 2 }]);
});

describe('the host', () => {
  test('keeps no write that is no row, whatever bytes a runner reports', async () =>
    await fc.assert(
      fc.property(fc.uint8Array(), fc.uint8Array({ maxLength: 8 }), (noise, key) => {
        const drafts = new StoreDrafts(noRows);
        expect(drafts.answer('t', noise)).toBeUndefined();
        const writer = new BatchWriter();
        writer.put(`\x03${String.fromCharCode(...key)}`, Uint8Array.of(0, 0x31));
        expect(drafts.complete('t', writer.take())).toMatch(/no rows/);
        expect(drafts.take('t')).toBeUndefined();
      }),
    ));

  test('counts the writes of all calls of a task against its limit', () => {
    const drafts = new StoreDrafts(noRows);
    const writer = new BatchWriter();
    for (let count = 0; count < storeLimits.writesMax / 2 + 1; count++) writer.delete('\x02a\0');
    const call = encodeCall({ id: 1, writes: writer.take(), queries: [queryOf()] });
    const refusals = [1, 2].map(() => decodeAnswer(drafts.answer('t', call) as Uint8Array).refusal);
    expect(refusals).toEqual([undefined, expect.stringMatching(/one task may write/)]);
  });

  test('ends a page at its size, and leaves the further queries for the next call', () => {
    const rows = new Overlay();
    for (const name of 'abcd') {
      const { key, value } = rowOf(name, { isBytes: true, bytes: new Uint8Array(storeLimits.pageBytes / 2) });
      rows.put(key, value);
    }
    const pages = pagesOf(rows, [queryOf(), queryOf()]);
    expect(pages.map((page) => [page.rows.length, page.hasMore])).toEqual([[2, true]]);
  });
});
