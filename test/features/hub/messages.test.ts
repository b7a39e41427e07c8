import { beforeEach, describe, expect, test } from 'vitest';
import { register, registrantNetworks } from '../../fixtures/container.ts';
import { makeToken } from '../../fixtures/tokens.ts';
import { registrantView } from '../../fixtures/views.ts';
import { Served } from '../../http/served.ts';

const served = new Served('/api/v1/cluster', { variables: registrantNetworks });
let worker: string;
beforeEach(async () => {
  worker = (await register(served.cluster, 'worker')).id;
});

const to = '"to":{"container":"worker"}';

const inbox = async (query = '') => (await served.send('GET', `/hub/inboxes/worker${query}`)).json();

async function refusalOf(method: 'POST' | 'PUT', path: string, body: string): Promise<string> {
  const { error } = (await served.send(method, path, body, { 'content-type': 'application/json' })).json();
  expect(served.node.asked.filter(({ type }) => type === 'task')).toEqual([]);
  return error.message;
}

describe('a request that the hub refuses before anything is stored', () => {
  test('a wrong message is refused with the field that is wrong', async () => {
    const wrong = [
      [`{${to},"payload":1,"encrypted":true}`, 'the unknown field "encrypted"'],
      [`{${to},"jwe":"a secret"}`, '"jwe" is not a JWE'],
      [`{${to}}`, 'give either "payload"'],
      [`{${to},"payload":1,"id":"order-1"}`, '"id" must be the present time'],
      [`{${to},"payload":1,"priority":9}`, 'one of low, normal, high, critical'],
      [`{${to},"payload":[1e999]}`, '"payload"[0] is Infinity'],
      [`{${to},"payload":${'['.repeat(199)}${']'.repeat(199)}}`, 'nested too deeply'],
      [`{${to},"payload":"${'a'.repeat(70_000)}"}`, 'larger than 65536 bytes'],
      ['{"to":{"container":"a","topic":"b"},"payload":1}', '"to" must'],
      ['{"to":{"agent":"conclave.inbox:worker-7"},"payload":1}', 'There is no agent'],
    ] as const;
    for (const [body, reason] of wrong) expect(await refusalOf('POST', '/hub/messages', body)).toContain(reason);
  });

  test('a broadcast to more containers than a message can have reaches none', async () => {
    served.node.intercepts.registrants = () =>
      Array.from({ length: 257 }, (_, at) => registrantView({ id: `c-${at}` }));
    expect(await refusalOf('POST', '/hub/messages', '{"to":{"broadcast":true},"payload":1}')).toContain(
      '257 receivers',
    );
  });

  test('a public key with which no secret can be agreed is refused', async () => {
    const key = JSON.stringify({ kty: 'OKP', crv: 'X25519', x: 'A'.repeat(43) });
    expect(await refusalOf('PUT', '/hub/inboxes/worker/key', key)).toContain('not a public key');
  });
});

describe('a message that is repeated under its id', () => {
  const id = `${Date.now()}-order`;

  const send = async (payload: object, more: object = {}) =>
    (await served.send('POST', '/hub/messages', { id, to: { container: 'worker' }, payload, ...more })).json();

  test('the repetition is recognised after the receiver has deregistered', async () => {
    const first = await send({ a: 1 });
    await served.cluster.call('DELETE', `/registrants/${worker}`);
    expect(await send({ a: 1 })).toEqual({ ...first, repeated: true });
    expect((await send({ a: 2 })).error.code).toBe('idReused');
    expect((await send({ a: 1 }, { id: `${id}-2` })).error.code).toBe('registrantUnknown');
  });

  test('the order of keys does not count', async () => {
    await send({ a: 1, b: { c: 2, d: 3 } });
    expect(await send({ b: { d: 3, c: 2 }, a: 1 })).toMatchObject({ repeated: true });
    expect((await send({ a: 1, b: { c: 3, d: 2 } })).error.code).toBe('idReused');
  });

  test('an id that the node has made can be repeated, but not for another receiver', async () => {
    await register(served.cluster, 'other');
    const first = await send({ a: 1 }, { id: undefined });
    expect(await send({ a: 1 }, { id: first.id })).toEqual({ ...first, repeated: true });
    expect((await send({ a: 1 }, { id: first.id, to: { container: 'other' } })).error.code).toBe('idReused');
    expect((await inbox()).waiting).toBe(1);
  });

  test('an id of many hours ago is taken once, and one that may be forgotten is refused', async () => {
    const agedBy = (ms: number) => ({ id: `${Date.now() - ms}-order` });
    const old = agedBy(20 * 3_600_000);
    expect([(await send({}, old)).repeated, (await send({}, old)).repeated]).toEqual([false, true]);
    for (const ageMs of [24 * 3_600_000, -120_000])
      expect((await send({}, agedBy(ageMs))).error.code).toBe('messageUntimely');
  });

  test('a message belongs to the token that sent it, and not to another of the same name', async () => {
    const answersFor = async (jti: string): Promise<number> => {
      served.token = await makeToken({ audience: 'conclave', claims: { role: 'operate', jti } });
      if (jti === 'sender') await send({ a: 1 });
      return (await served.send('GET', `/hub/messages/${id}`)).statusCode;
    };
    expect([await answersFor('sender'), await answersFor('namesake')]).toEqual([200, 404]);
  });
});

describe('an inbox under load', () => {
  const post = async (payload: unknown, more: object = {}) =>
    (await served.send('POST', '/hub/messages', { to: { container: 'worker' }, payload, ...more })).json();

  test('all of 1,440 messages that were answered with "waiting" wait, and their senders get the answers', async () => {
    const sent: { id: string; receivers: { state: string }[] }[] = [];
    // A third has an id of the sender's choice, and so passes through the sender's inbox.
    const idOf = (at: number) => (at % 3 === 0 ? { id: `${Date.now()}-${at}` } : {});
    for (let from = 0; from < 1_440; from += 120)
      sent.push(...(await Promise.all(Array.from({ length: 120 }, (_, at) => post(from + at, idOf(from + at))))));
    expect(new Set(sent.map(({ receivers }) => receivers[0]?.state))).toEqual(new Set(['waiting']));
    await served.cluster.until(async () => (await inbox('?limit=0')).waiting === 1_440);
    const { messages } = await inbox('?limit=2000');
    const payloads = messages.map(({ payload }: { payload: number }) => payload);
    expect(payloads.toSorted((a: number, b: number) => a - b)).toEqual([...sent.keys()]);
    for (const at of [1_437, 1_439]) {
      await served.send('POST', `/hub/inboxes/worker/messages/${messages[payloads.indexOf(at)].receipt}`, {
        payload: -at,
      });
      const { receivers } = (await served.send('GET', `/hub/messages/${sent[at]?.id}?wait_ms=60000`)).json();
      expect(receivers).toMatchObject([{ state: 'answered', payload: -at }]);
    }
  }, 60_000);

  test('requests that wait for a message are answered when it arrives, without another read', async () => {
    await inbox();
    const queries = (): number => served.node.asked.filter(({ type }) => type === 'query').length;
    const before = queries();
    const requests = Array.from({ length: 20 }, () => inbox('?wait_ms=60000'));
    await expect.poll(queries).toBe(before + requests.length);
    await post('news');
    for (const { messages } of await Promise.all(requests)) expect(messages).toMatchObject([{ payload: 'news' }]);
    expect(queries()).toBe(before + requests.length);
  });

  test('a wait for a message that does not come ends with the empty inbox', async () => {
    expect(await inbox('?wait_ms=300')).toEqual({ waiting: 0, messages: [] });
  });
});
