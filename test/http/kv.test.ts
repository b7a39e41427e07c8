import { describe, expect, it } from 'vitest';
import { kvRoutes } from '../../node/features/kv/http.ts';
import { kvErrors, kvLimits } from '../../node/features/kv/module.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/kv');

describe('keys and values', () => {
  const valueOf = async (key: string): Promise<Buffer> => (await served.send('GET', `/${key}`)).rawPayload;

  it('a value is written as the bytes of the body, whatever their type', async () => {
    const answer = await served.send('PUT', '/config/colour', Buffer.of(0, 255, 123));
    const index = Number(answer.headers['conclave-index']);
    expect([answer.statusCode, answer.json()]).toEqual([200, { key: 'config/colour', index }]);
    expect([...(await valueOf('config/colour'))]).toEqual([0, 255, 123]);
    for (const type of ['application/json', 'text/plain', 'image/png']) {
      expect((await served.send('PUT', `/${type}`, '{broken', { 'content-type': type })).statusCode).toBe(200);
      expect(String(await valueOf(type))).toBe('{broken');
    }
    expect((await served.send('PUT', '/empty')).statusCode).toBe(200);
    expect(await valueOf('empty')).toHaveLength(0);
  });

  it('a value is read as it was written, with the index of its last change', async () => {
    const { index } = await served.json('PUT', '/a', Buffer.of(1, 255));
    await served.send('PUT', '/later', 'x');
    const answer = await served.send('GET', '/a');
    expect([answer.statusCode, [...answer.rawPayload]]).toEqual([200, [1, 255]]);
    expect(answer.headers).toMatchObject({ 'content-type': 'application/octet-stream', 'conclave-index': `${index}` });
    await served.send('GET', '/a?consistency=stale');
    expect(served.node.asked.slice(2)).toMatchObject([{ consistency: 'linearizable' }, { consistency: 'stale' }]);
  });

  it('deleting a key reports whether it existed', async () => {
    const { index } = await served.json('PUT', '/a', 'x');
    expect(await served.json('DELETE', '/a')).toEqual({ key: 'a', index: index + 1, deleted: true });
    const answer = await served.send('DELETE', '/a');
    expect([answer.statusCode, answer.json()]).toEqual([200, { key: 'a', index: 0, deleted: false }]);
  });

  it('a key can be written and deleted under a condition', async () => {
    const { index } = await served.json('PUT', '/a?if-index=0', 'x');
    const answer = await served.send('PUT', '/a?if-index=1', 'x');
    expect([answer.statusCode, answer.json().error.code]).toEqual([412, 'keyChanged']);
    expect(answer.json().error.details).toEqual({ key: 'a', if_index: 1, index });
    expect(answer.json().error.message).toContain(`was last changed at index ${index}, not at 1`);
    expect(await served.refusal('DELETE', '/a?if-index=1')).toEqual([412, 'keyChanged']);
    expect(await served.json('DELETE', `/a?if-index=${index}`)).toMatchObject({ deleted: true });
  });

  it('keys are listed by prefix', async () => {
    const { index } = await served.json('PUT', '/a', 'blue');
    expect(await served.json('GET', '')).toEqual({ keys: [{ key: 'a', index, bytes: 4 }], next: null });
    for (const key of ['p/1', 'p/2', 'q']) await served.send('PUT', `/${key}`, 'x');
    expect(await served.json('GET', '?prefix=p/&after=p/1')).toMatchObject({ keys: [{ key: 'p/2' }], next: null });
    expect(served.node.asked.at(-1)).toMatchObject({ consistency: 'linearizable' });
    served.node.intercepts.kvList = () => ({ keys: [], next: 'p/9' });
    expect(await served.json('GET', '')).toEqual({ keys: [], next: 'p/9' });
  });
});

describe('refused requests for keys and values', () => {
  it('an oversized value, an invalid key and an invalid query are refused without asking the node', async () => {
    const large = await served.send('PUT', '/a', Buffer.alloc(kvLimits.valueBytesMax + 1));
    expect([large.statusCode, large.json().error.code]).toEqual([413, 'bodyTooLarge']);
    for (const path of ['/.hidden', '/a%20b', '/', `/${'x'.repeat(257)}`, '/a?if-index=-1', '/a?if-index=x']) {
      const answer = await served.send('PUT', path, 'x');
      expect([path, answer.statusCode, answer.json().error.code]).toEqual([path, 400, 'bodyMalformed']);
    }
    expect((await served.send('GET', '/a?consistency=maybe')).statusCode).toBe(400);
    expect(served.node.asked).toEqual([]);
    expect((await served.send('PUT', '/a', Buffer.alloc(kvLimits.valueBytesMax))).statusCode).toBe(200);
  });

  it('every request without a token is refused', async () => {
    for (const { method, url } of kvRoutes) {
      const answer = await served.server.inject({ method: method as 'GET', url: url.replace('*', 'a') });
      expect([method, answer.statusCode]).toEqual([method, 401]);
    }
  });

  it('a refusal has the error code of the node', async () => {
    const answer = await served.send('GET', '/nothing');
    expect([answer.statusCode, answer.json().error.code]).toEqual([404, 'keyUnknown']);
    expect(answer.headers['content-type']).toContain('application/json');
    served.node.intercepts.kvPut = () => kvErrors.kvFull({ what: 'keys', max: 10_000 });
    expect((await served.send('PUT', '/a', 'x')).statusCode).toBe(409);
  });
});
