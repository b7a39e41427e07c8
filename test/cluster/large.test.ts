import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { limits } from '../../node/kernel/model/settings.ts';
import { Testbed } from './harness/testbed.ts';

const withinMs = 120_000;
const source = `
export default {
  init: () => 'x'.repeat(1_000_000),
  handle: (state, task) => ({ state, result: task }),
};`;
let testbed: Testbed;
/** The API of a node that is not the host of the agent `echo`. */
let entry: string;

beforeAll(async () => {
  testbed = await Testbed.open('processes');
  await testbed.up(3);
  await testbed.tolerateStalls();
  await testbed.ask('POST', '/agents/deploy', { agent_type: 'echo', name: 'echo', source });
  await testbed.ask('POST', '/agents/echo/tasks', { id: 'first', payload: 1 });
  const host = (await testbed.status()).agents[0]?.host_name;
  entry = testbed.nodes.find(({ name }) => name !== host)?.admin ?? '';
});

afterAll(() => testbed?.close());

test('300 readers of a large state all get it', async () => {
  const read = async (): Promise<number> =>
    (await testbed.call(entry, '/agents/echo/state', undefined, withinMs)).status;
  expect(new Set(await Promise.all(Array.from({ length: 300 }, read)))).toEqual(new Set([200]));
});

test('an agent keeps 200 MB of price history, and reads any day of it', async () => {
  const history = `
export default {
  init: () => ({ days: 0 }),
  async handle(state, { add = 0, day }, { store }) {
    for (let left = add; left > 0; left--) store.put(['day', state.days], String(state.days++).padEnd(10_000));
    return { state, result: day === undefined ? state.days : (await store.get(['day', day])).trim() };
  },
};`;
  await testbed.ask('POST', '/agents/deploy', { agent_type: 'history', name: 'history', source: history });
  const give = async (id: string, payload: object) =>
    (await testbed.call(entry, '/agents/history/tasks', { id, payload, ttl_ms: withinMs }, withinMs)).body;
  for (let part = 1; part <= 100; part++)
    expect(await give(`add-${part}`, { add: 200 })).toMatchObject({ result: 200 * part });
  for (const day of [0, 12_345, 19_999]) expect(await give(`day-${day}`, { day })).toMatchObject({ result: `${day}` });
});

test('a task has a payload and a result of 16 MiB, also when it is repeated, and no byte more', async () => {
  const payload = 'y'.repeat(limits.payloadBytesMax - 2);
  const send = (id: string, text: string) =>
    testbed.call(entry, '/agents/echo/tasks', { id, payload: text, ttl_ms: withinMs }, withinMs);
  for (let times = 0; times < 2; times++) {
    const { status, body } = await send('large', payload);
    expect([status, (body as { result: string }).result === payload]).toEqual([200, true]);
  }
  expect(await send('larger', `${payload}y`)).toMatchObject({ status: 413 });
});

test('values of 16 MiB pass into a run, to a run that it calls, and back', async () => {
  const { code, err } = await testbed.conclave(
    'deploy',
    join(import.meta.dirname, 'flows/cases/large'),
    '--count',
    '2',
  );
  expect(code, err).toBe(0);
  const input = 'z'.repeat(limits.payloadBytesMax - 20);
  const call = async (path: string, body?: object) =>
    (await testbed.call(entry, `/../flows/large/runs${path}`, body, withinMs)).body as {
      status: string;
      result: string;
    };
  expect(await call('', { id: 'r', input })).toMatchObject({ id: 'r' });
  await call('/r/events/more', { value: 'm'.repeat(100_000) });
  await testbed.until('the run ends', async () => /succeeded|failed/.test((await call('/r?values=false')).status));
  const { status, result } = await call('/r');
  expect([status, result === `100000${input.toUpperCase()}`]).toEqual(['succeeded', true]);
});
