import { describe, expect, it, vi } from 'vitest';
import { tokenWith } from '../fixtures/tokens.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1');
const audit = async () => (await served.cluster.call('GET', '/audit')).entries;
const deploy = (headers: Record<string, string>) =>
  served.send('POST', '/cluster/agents/deploy', { agent_type: 'counter' }, headers);

/** Whether a write has made an event, and so was not taken for a retry. */
async function takesEffect(path: string, body: string | object, key?: string): Promise<boolean> {
  const before = (await served.cluster.events()).length;
  const answer = await served.send('PUT', path, body, key === undefined ? {} : { 'idempotency-key': key });
  expect(answer.statusCode).toBe(200);
  return (await served.cluster.events()).length > before;
}

describe('the requester of a change', () => {
  it("a change carries the token's name, the connection's address and the client's request id", async () => {
    const headers = { 'x-request-id': 'job-7', 'x-forwarded-for': '10.9.9.9' };
    const answer = await deploy(headers);
    expect(answer.headers['x-request-id']).toBe('job-7');
    const expected = { name: 'operator', token_id: null, address: '127.0.0.1', node: 'node-1', request_id: 'job-7' };
    expect((await audit())[0].requester).toEqual(expected);
  });

  it.each([{}, { 'x-request-id': 'two words' }, { 'x-request-id': 'x'.repeat(129) }])(
    'a request with the headers %j gets an id, which the answer names',
    async (headers) => {
      const answer = await deploy(headers);
      expect(answer.headers['x-request-id']).toMatch(/^[0-9a-f-]{36}$/);
      expect((await audit())[0].requester.request_id).toBe(answer.headers['x-request-id']);
    },
  );

  it.each([
    ['/kv/k', 'one', 'other'],
    ['/secrets/KEY', { value: 'one', all_types: true }, { value: 'other', all_types: true }],
  ])('a write to %s is a retry only if it has the same key and content', async (path, body, other) => {
    expect([await takesEffect(path, body, 'a'), await takesEffect(path, body, 'a')]).toEqual([true, false]);
    for (const [sent, key] of [[body], [body], [other, 'a'], [body, 'b']] as const)
      expect(await takesEffect(path, sent, key), `${JSON.stringify(sent)} ${key}`).toBe(true);
  });

  it('tokens of one name have retry ids of their own, but those of a release without rights keep theirs', async () => {
    const writes = async (claims: object): Promise<boolean> => {
      served.token = await tokenWith({ role: 'operate', ...claims });
      return takesEffect('/kv/k', 'one', 'a');
    };
    expect([await writes({ jti: '1', rights: [] }), await writes({ jti: '2', rights: [] })]).toEqual([true, true]);
    expect([await writes({ jti: '1' }), await writes({})]).toEqual([true, false]);
  });

  it('tasks and reads carry no requester', async () => {
    await served.cluster.deploy('a');
    const ask = vi.spyOn(served.node.host, 'askForClient');
    await served.send('POST', '/cluster/agents/a/tasks', { payload: {} });
    await served.send('GET', '/cluster/audit');
    expect(ask.mock.calls.map(([, , , requester]) => requester)).toEqual([undefined, undefined]);
  });
});
