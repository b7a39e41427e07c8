import { describe, expect, it } from 'vitest';
import { decodeRequester, retryIdOf } from '../../../node/kernel/model/requester.ts';
import { makeToken } from '../fake-node.ts';
import { Served } from '../served.ts';

const served = new Served('/api/v1');
const lastRequester = () => decodeRequester(served.node.requesters.at(-1) ?? '');

describe('the requester of a change', () => {
  it("a change carries the token's name, the connection's address and the client's request id", async () => {
    const headers = { 'x-request-id': 'job-7', 'x-forwarded-for': '10.9.9.9' };
    const answer = await served.send('DELETE', '/cluster/agents/a', undefined, headers);
    expect(answer.headers['x-request-id']).toBe('job-7');
    const expected = { name: 'operator', tokenId: '', address: '127.0.0.1', node: 'node-1', requestId: 'job-7' };
    expect(lastRequester()).toEqual(expected);
  });

  it.each([{}, { 'x-request-id': 'two words' }, { 'x-request-id': 'x'.repeat(129) }])(
    'a request with the headers %j gets an id, which the answer names',
    async (headers) => {
      const answer = await served.send('PUT', '/kv/k', 'value', headers);
      expect(answer.headers['x-request-id']).toMatch(/^[0-9a-f-]{36}$/);
      expect(lastRequester().requestId).toBe(answer.headers['x-request-id']);
    },
  );

  it.each([
    ['/kv/k', 'one', 'other'],
    ['/secrets/KEY', { value: 'one' }, { value: 'other' }],
  ])('attempts to write %s share an id only if they have the same key and content', async (path, body, other) => {
    const idOf = async (sent: string | object, key?: string): Promise<string | undefined> => {
      const answer = await served.send('PUT', path, sent, key === undefined ? {} : { 'idempotency-key': key });
      expect(answer.statusCode).toBe(200);
      return retryIdOf(served.node.requesters.at(-1));
    };
    const first = await idOf(body, 'a');
    expect([await idOf(body, 'a'), await idOf(body)]).toEqual([first, undefined]);
    expect(new Set([first, await idOf(other, 'a'), await idOf(body, 'b'), undefined]).size).toBe(4);
  });

  it('tokens of one name have retry ids of their own, but those of a release without rights keep theirs', async () => {
    const idOf = async (claims: object): Promise<string | undefined> => {
      served.token = await makeToken({ audience: 'conclave', claims: { role: 'operate', ...claims } });
      await served.send('PUT', '/kv/k', 'one', { 'idempotency-key': 'a' });
      return retryIdOf(served.node.requesters.at(-1));
    };
    expect(await idOf({ jti: '1', rights: [] })).not.toBe(await idOf({ jti: '2', rights: [] }));
    expect(await idOf({ jti: '1' })).toBe(await idOf({}));
  });

  it('tasks and reads carry no requester', async () => {
    await served.send('POST', '/cluster/agents/a/tasks', { payload: {} });
    await served.send('GET', '/cluster/audit');
    expect(served.node.requesters).toEqual([undefined, undefined]);
  });
});
