import { describe, expect, it } from 'vitest';
import { decodeRequester } from '../../../node/core/model/access/requester.ts';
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

  it('tasks and reads carry no requester', async () => {
    await served.send('POST', '/cluster/agents/a/tasks', { payload: {} });
    await served.send('GET', '/cluster/audit');
    expect(served.node.requesters).toEqual([undefined, undefined]);
  });
});
