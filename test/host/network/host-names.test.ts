import type { LookupAddress } from 'node:dns';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { HostNames, placesOf } from '../../../node/host/network/host-names.ts';

type Answer = (error: Error | null, found: LookupAddress[]) => void;

let asked: { name: string; answer: Answer }[];
let names: HostNames;

beforeEach(() => {
  vi.useFakeTimers();
  asked = [];
  names = new HostNames((name, _options, answer) => void asked.push({ name, answer }));
});
afterEach(() => void vi.useRealTimers());

const found = (address: string): LookupAddress[] => [{ address, family: 4 }];

function look(name: string, options: object = { all: true }): unknown[] {
  const said: unknown[] = [];
  names.lookup(name, options, (error, address) => void said.push(error?.message ?? address));
  return said;
}

/** The system answers the first request. */
function answer(error: Error | null, list: LookupAddress[] = []): void {
  asked.shift()?.answer(error, list);
}

test('a name is looked up once for concurrent callers, in the form that each requests', () => {
  const [one, other] = [look('node-1'), look('node-1', { family: 4 })];
  const none = look('node-1', { family: 6 });
  expect(asked).toHaveLength(1);
  answer(null, found('10.0.0.1'));
  expect([one, other, none]).toEqual([[found('10.0.0.1')], ['10.0.0.1'], ['node-1 has no such address']]);
});

test('the previous address is used if a lookup takes too long or finds no server', async () => {
  look('node-1');
  answer(null, found('10.0.0.1'));
  const waits = look('node-1');
  await vi.advanceTimersByTimeAsync(300);
  expect(waits).toEqual([found('10.0.0.1')]);
  const refused = look('node-1');
  answer(new Error('no server answers'));
  expect(refused).toEqual([found('10.0.0.1')]);
  const gone = look('node-1');
  answer(Object.assign(new Error('no such name'), { code: 'ENOTFOUND' }));
  expect(gone).toEqual(['no such name']);
});

test('slow names wait for each other, and do not delay others', async () => {
  for (const name of ['gone-1', 'gone-2', 'gone-3']) look(name);
  await vi.advanceTimersByTimeAsync(8_000);
  for (let n = 0; n < 3; n++) answer(new Error('no such name'));
  for (const name of ['gone-1', 'gone-2', 'gone-3', 'node-1']) look(name);
  await vi.advanceTimersByTimeAsync(0);
  expect(asked.map(({ name }) => name)).toEqual(['node-1', 'gone-1']);
  asked.shift();
  answer(new Error('no such name'));
  await vi.advanceTimersByTimeAsync(0);
  expect(asked.map(({ name }) => name)).toEqual(['gone-2']);
});

test('a multiaddr with a name stands for every address of the name, or for those of its kind', async () => {
  const both = [...found('10.0.0.1'), ...found('10.0.0.2'), { address: 'fd00::1', family: 6 }];
  const places = async (address: string): Promise<string[]> => {
    const asking = placesOf(address, names);
    answer(null, both);
    return (await asking).sort();
  };
  const [a, b, c] = ['/ip4/10.0.0.1/tcp/7000', '/ip4/10.0.0.2/tcp/7000', '/ip6/fd00::1/tcp/7000'];
  expect(await places('/dns/nodes/tcp/7000')).toEqual([a, b, c]);
  expect(await places('/dns4/nodes/tcp/7000')).toEqual([a, b]);
  expect(await places('/dns6/nodes/tcp/7000')).toEqual([c]);
  both.splice(0, 2);
  // Earlier versions wrote all names in this form, whatever they led to.
  expect(await places('/dns4/nodes/tcp/7000')).toEqual([c]);
});
