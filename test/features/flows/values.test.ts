import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { whyRounded } from '../../../node/features/flows/model/value.ts';
import { parseExactly, whyNotJson } from '../../../node/lib/json.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { flow, type Run } from '../../../sdk/flow/flow.ts';
import { strictJson } from '../../../sdk/flow/json.ts';
import { SmallCluster } from './small-cluster.ts';

class Order {
  readonly #usd = 5;
  get usd(): number {
    return this.#usd;
  }
}
class Rows extends Array {}

const changed: [string, unknown][] = [
  ['a Uint8Array', new Uint8Array([7, 8])],
  ['a Buffer', Buffer.of(7)],
  ['an Error', { reason: new Error('x') }],
  ['an Order', [new Order()]],
  ['a Rows', new Rows()],
  ['a Map', new Map()],
  ['a Headers', new Headers()],
  ['an invalid Date', new Date(Number.NaN)],
  ['a function', { next() {} }],
  ['a symbol', [Symbol.iterator]],
  ['a symbol as a key', { [Symbol.iterator]: 1 }],
  ['a bigint', 1n],
  ['undefined in an array', [1, undefined]],
  ['an array with named fields', /(?<letter>a)/.exec('a')],
];

test.for(changed)('%s is refused in each place of a run, and in the state of an agent', async ([what, value]) => {
  const cluster = new SmallCluster();
  const other = flow('other', (_run, input: unknown) => input);
  const places: Record<string, (run: Run) => unknown> = {
    step: (run) => run.step('read', () => value).then(() => 'accepted'),
    call: (run) => run.call(other, value).then(() => 'accepted'),
    approval: (run) => run.approval('Send?', { value, timeout: 1 }),
    result: () => value,
  };
  cluster.deploy('work', [flow('work', (run, place: string) => places[place]?.(run)), other]);
  for (const place of Object.keys(places))
    expect(await cluster.end(await cluster.start('work', place, place)), place).toContain(`not JSON: it has ${what}`);
  expect(whyNotJson(value)).toBeDefined();
});

test('any value comes back equal or is refused, by flows and agents alike', async () => {
  const anything = fc.anything({
    withMap: true,
    withSet: true,
    withTypedArray: true,
    withBoxedValues: true,
    withSparseArray: true,
    withBigInt: true,
  });
  const property = fc.property(fc.record({ part: anything }), (value) => {
    if (whyNotJson(value) !== undefined) expect(() => strictJson(value, 'The value')).toThrow('is not JSON');
    else expect(isSame(JSON.parse(strictJson(value, 'The value')), value)).toBe(true);
  });
  await fc.assert(property, { seed: 99, numRuns: 500 });
});

/** By `===`, so -0 is 0, and a field that is undefined is a missing one. */
function isSame(read: unknown, given: unknown): boolean {
  if (typeof given !== 'object' || given === null) return read === given;
  const own = (key: string): unknown => Object.getOwnPropertyDescriptor(read, key)?.value;
  return (
    Array.isArray(read) === Array.isArray(given) && Object.entries(given).every(([key, part]) => isSame(own(key), part))
  );
}

test('an error keeps its code through a step, a call and a replay', async () => {
  const cluster = new SmallCluster();
  const fail = (code: unknown) => Promise.reject(Object.assign(new Error('sold out'), { code }));
  const reserve = flow('reserve', (run, code: unknown) => run.step('reserve', () => fail(code), { retries: 0 }));
  const order = flow('order', async (run) => {
    const codes = await Promise.all(
      ['E_STOCK', 14, {}].map((code) => run.call(reserve, code).catch((error) => error.code ?? null)),
    );
    await run.event('replayed');
    return codes;
  });
  cluster.deploy('order', [order, reserve]);
  const run = await cluster.start('order');
  await cluster.pass(5_000);
  cluster.crash('order-1');
  await cluster.settle(cluster.service.signal(run, 'replayed', 'null'));
  expect(await cluster.end(run)).toEqual(['E_STOCK', 14, null]);
});

test('a run replays although the details of its recorded approval would be refused today', async () => {
  const cluster = new SmallCluster();
  let reason: object = {};
  cluster.deploy('ask', [flow('ask', async (run) => (await run.approval('Go on?', { reason, timeout: '1 h' })).by)]);
  const run = await cluster.start('ask');
  await cluster.pass(5_000);
  reason = new Error('x');
  expect(await cluster.end(run)).toBeNull();
});

test('an integer that JavaScript would round is refused on each way into a flow', async () => {
  const cluster = new SmallCluster();
  const text = '{"id":9007199254740993}';
  const refusal = /9007199254740993.*as a text/;
  // Stands for a flow in Python.
  const large = { toJSON: () => parseExactly(text) };
  cluster.deploy('waits', [flow('waits', (run) => run.event('id'))]);
  await expect(cluster.settle(cluster.service.start('waits', text, { by: 'test' }))).rejects.toThrow(refusal);
  const run = await cluster.start('waits');
  await expect(cluster.settle(cluster.service.signal(run, 'id', text))).rejects.toThrow(refusal);
  const task = { type: 'task', agent: 'waits-1', task: 't', payload: toBytes(text), ttlMs: 1_000 } as const;
  expect(await cluster.settle(cluster.ask(task))).toMatchObject({ error: { message: expect.stringMatching(refusal) } });
  cluster.deploy('gives', [flow('gives', () => large)]);
  cluster.deploy('calls', [flow('calls', (run, name: string) => run.call(name, name === 'waits' ? large : null))]);
  for (const name of ['waits', 'gives']) {
    const call = await cluster.start('calls', name, name);
    await cluster.pass(1_000);
    await cluster.settle(cluster.service.retry({ ...(await cluster.detail(call)), ...call }));
    await cluster.pass(1_000);
    expect(await cluster.detail(call)).toMatchObject({
      retries: 1,
      error: { message: expect.stringMatching(refusal) },
    });
  }
});

test('what JavaScript writes has no rounded integer, and one is found beside any value', async () => {
  const digits = fc.bigInt({ min: -(10n ** 25n), max: 10n ** 25n });
  const numbers = fc.oneof(digits.map(Number), fc.double({ noNaN: true, noDefaultInfinity: true }));
  const values = fc.array(
    fc.oneof(
      fc.jsonValue(),
      numbers,
      digits.map((id) => `\\" ${id} \\`),
    ),
  );
  await fc.assert(
    fc.property(values, (value) => {
      expect(whyRounded('node', JSON.stringify(value))).toBeUndefined();
      const json = `[${JSON.stringify(value)},-12345678901234567891]`;
      expect(whyRounded('node', json)).toContain('-12345678901234567891');
      expect(whyRounded('python3', json)).toBeUndefined();
    }),
  );
});

test('the result of a Promise.all whose functions return nothing arrives as it is', async () => {
  const cluster = new SmallCluster();
  const notify = flow('notify', (run) => Promise.all(['a', 'b'].map((name) => run.step(name, () => {}))));
  const work = flow('work', async (run) => {
    const sent = await run.step('send', () => Promise.all([1, 2].map(async () => {})));
    const nulls = await run.step('nulls', () => [null, null]);
    return [sent, await run.call(notify, null), nulls].map((list) => list.map(String).join());
  });
  cluster.deploy('work', [work, notify]);
  expect(await cluster.end(await cluster.start('work'))).toEqual([
    'undefined,undefined',
    'undefined,undefined',
    'null,null',
  ]);
  expect(await cluster.end(await cluster.start('work:notify', null, 'n'))).toEqual([null, null]);
});
