import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { canonicalNumbers } from '../../node/http/json/canonical-numbers.ts';
import { contentHash } from '../../node/http/json/content-hash.ts';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');
type TaskOperation = Extract<Operation, { type: 'task' }>;
type DeployOperation = Extract<Operation, { type: 'deploy' }>;

async function asked<T extends Operation>(path: string, body: object, headers: Record<string, string>): Promise<T> {
  const { statusCode } = await served.send('POST', path, body, headers);
  expect(statusCode).toBeLessThan(300);
  return served.node.asked.at(-1) as T;
}

describe('the header Idempotency-Key', () => {
  it.each([['t1'], ['"t1"'], ['"t1" '], ['"t1";made=1']])('%s is read as the key t1', async (header) => {
    const { task } = await asked<TaskOperation>('/agents/a/tasks', { payload: 1 }, { 'idempotency-key': header });
    expect(task).toBe('t1');
  });

  it.each([['"t1'], ['t1, t2'], ['"t1", "t2"'], ['""'], ['"t 1"']])('the header %s is refused', async (header) => {
    const answer = await served.send('POST', '/agents/a/tasks', { payload: 1 }, { 'idempotency-key': header });
    expect([answer.statusCode, answer.json().error.code]).toEqual([400, 'bodyMalformed']);
    expect(served.node.asked).toEqual([]);
  });
});

describe('the content that belongs to an id', () => {
  const keyed = { 'idempotency-key': 't1' };

  it('the content of a task is its payload, without deadline and priority', async () => {
    const given = async (body: object) => (await asked<TaskOperation>('/agents/a/tasks', body, keyed)).contentHash;
    const first = await given({ payload: { symbol: 'MSFT', price: 1 } });
    expect(await given({ payload: { price: 1, symbol: 'MSFT' }, ttl_ms: 7, priority: 9, key: 'k' })).toBe(first);
    expect(await given({ payload: { symbol: 'MSFT', price: 2 } })).not.toBe(first);
    expect(await given({ id: 't2', payload: { symbol: 'MSFT', price: 1 } })).toBe(first);
  });

  it('the content of a task stays the same when its numbers are written in another way', async () => {
    const given = async (number: string): Promise<number | undefined> => {
      // A number that JavaScript would round makes the server keep the text of every number.
      const text = `{"payload":{"long":12345678901234567890,"n":${number}}}`;
      await served.send('POST', '/agents/a/tasks', text, { ...keyed, 'content-type': 'application/json' });
      return (served.node.asked.at(-1) as TaskOperation).contentHash;
    };
    const first = await given('1');
    for (const same of ['1.0', '1e0', '10E-1']) expect(await given(same), same).toBe(first);
    expect(await given('1.1')).not.toBe(first);
  });

  it('a task without an id of the client has no content hash', async () => {
    expect(await asked('/agents/a/tasks', { payload: 1 }, {})).not.toHaveProperty('contentHash');
  });

  it('the content of a deployment is its path and its whole body', async () => {
    const given = async (path: string, body: object) => (await asked<DeployOperation>(path, body, keyed)).contentHash;
    const first = await given('/agents/deploy', { agent_type: 't', name: 'a' });
    expect(await given('/agents/deploy', { name: 'a', agent_type: 't' })).toBe(first);
    expect(await given('/agents/deploy', { agent_type: 't', name: 'b' })).not.toBe(first);
    expect(await given('/types/t/upgrade', { source: 's' })).not.toBe(await given('/types/u/upgrade', { source: 's' }));
  });
});

describe('the canonical text of numbers', () => {
  it.each([
    ['1', ['1.0', '1e0', '10e-1', '0.1E+1']],
    ['0', ['-0', '0.00', '0e9']],
    ['-1.5', ['-1.50', '-15e-1']],
    ['1e-7', ['0.0000001', '10e-8']],
    ['1e+21', ['1e21', '1000000000000000000000']],
    ['12345678901234567890', ['1234567890123456789e1', '12345678901234567890.0', '1.234567890123456789e19']],
    ['0.0123456789012345678901', ['0.01234567890123456789010', '1.23456789012345678901e-2']],
    ['1e400', ['1e+400', '10e399']],
    ['1e-400', ['0.1e-399']],
  ])('%s is written for every equal number', (canonical, others) => {
    for (const text of [canonical, ...others]) {
      expect(canonicalNumbers(text)).toBe(canonical);
      expect(canonicalNumbers(`{"a":[${text},"${text}"]}`)).toBe(`{"a":[${canonical},"${text}"]}`);
    }
  });

  it('no digit is lost, and what JavaScript writes stays as it is', async () => {
    const long = ['12345678901234567890', '12345678901234567891', '9007199254740993', '9007199254740992'];
    expect(long.map(canonicalNumbers)).toEqual(long);
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        const json = JSON.stringify(value);
        expect(canonicalNumbers(json)).toBe(json);
      }),
    );
  });
});

describe('the hash of a content', () => {
  /** The same value with the keys of its objects in reverse order, as far as JavaScript allows. */
  function turned(value: unknown): unknown {
    if (Array.isArray(value)) return value.map(turned);
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(
      Object.entries(value)
        .reverse()
        .map(([key, part]) => [key, turned(part)]),
    );
  }

  it('the hash does not depend on the order of keys', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        expect(contentHash(JSON.stringify(turned(value)))).toBe(contentHash(JSON.stringify(value)));
      }),
    );
  });

  it('the hash differs for any other difference', () => {
    const contents = [
      '{}',
      '[]',
      '""',
      '"{}"',
      '[[],[]]',
      '[[[]]]',
      '{"a":1,"b":2}',
      '{"a":2,"b":1}',
      '[1,2]',
      '[2,1]',
    ];
    contents.push('{"a":{"b":1}}', '{"a":{},"b":1}', '{"a":"1,b"}', '{"a":"\\"","b":1}', '{"a":"\\",\\"b","b":1}');
    expect(new Set(contents.map(contentHash)).size).toBe(contents.length);
  });
});
