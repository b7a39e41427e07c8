import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { canonicalNumbers, contentHash } from '../../node/http/json/content-hash.ts';
import { counterSource } from '../fixtures/memory-runner.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');
const json = { 'content-type': 'application/json' };

describe('the header Idempotency-Key', () => {
  const send = (header: string) =>
    served.send('POST', '/agents/a/tasks', { payload: 1 }, { 'idempotency-key': header });

  it('the key may be quoted, and may have parameters', async () => {
    await served.cluster.deploy('a');
    for (const header of ['t1', '"t1"', '"t1" ', '"t1";made=1'])
      expect((await send(header)).json().task, header).toBe('t1');
  });

  it('anything but one key is refused', async () => {
    for (const header of ['"t1', 't1, t2', '"t1", "t2"', '""', '"t 1"']) {
      const answer = await send(header);
      expect([answer.statusCode, answer.json().error.code], header).toEqual([400, 'bodyMalformed']);
    }
    expect(served.node.asked).toEqual([]);
  });
});

describe('the content that belongs to an id', () => {
  const codeOf = async (path: string, body: object | string, key = 't1') =>
    (await served.json('POST', path, body, { 'idempotency-key': key, ...json })).error?.code ?? 'ok';

  it('the content of a task is its payload, without deadline and priority', async () => {
    await served.cluster.deploy('a');
    const send = (body: object) => codeOf('/agents/a/tasks', body);
    expect(await send({ payload: { symbol: 'MSFT', add: 1 } })).toBe('ok');
    expect(await send({ payload: { add: 1, symbol: 'MSFT' }, ttl_ms: 7_000, priority: 9, key: 'k' })).toBe('ok');
    expect(await send({ payload: { symbol: 'MSFT', add: 2 } })).toBe('idReused');
    expect(await send({ id: 't1', payload: { symbol: 'MSFT', add: 1 } })).toBe('ok');
    expect(await served.cluster.task('a', {})).toEqual({ totalCount: 1 });
  });

  it('the content of a task stays the same when its numbers are written in another way', async () => {
    await served.cluster.deploy('a');
    // A number that JavaScript would round makes the server keep the text of every number.
    const send = (n: string) => codeOf('/agents/a/tasks', `{"payload":{"long":12345678901234567890,"n":${n}}}`);
    for (const same of ['1', '1.0', '1e0', '10E-1']) expect(await send(same), same).toBe('ok');
    expect(await send('1.1')).toBe('idReused');
  });

  it('a task without an id of the client has no content hash', async () => {
    await served.send('POST', '/agents/a/tasks', { payload: 1 });
    expect(served.node.asked[0]).not.toHaveProperty('contentHash');
  });

  it('the content of a deployment is its path and its whole body', async () => {
    expect(await codeOf('/agents/deploy', { agent_type: 'counter', name: 'a' })).toBe('ok');
    expect(await codeOf('/agents/deploy', { name: 'a', agent_type: 'counter' })).toBe('ok');
    expect(await codeOf('/agents/deploy', { agent_type: 'counter', name: 'b' })).toBe('idReused');
    await served.cluster.deploy('u', { agent_type: 'u', source: counterSource });
    const next = { source: `${counterSource} ` };
    expect(await codeOf('/types/counter/upgrade', next, 't2')).toBe('ok');
    expect(await codeOf('/types/u/upgrade', next, 't2')).toBe('idReused');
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
