import { beforeEach, describe, expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { MailboxFull } from '../../../node/agents/tasks/mailbox-capacity.ts';
import { emptyInbox, handleInboxTask } from '../../../node/features/hub/inbox.ts';
import { fromBytes, type RefusalCause, toBytes } from '../../../node/lib/text.ts';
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

  test('the digest that an earlier version stored still matches', async () => {
    const digest = 'n--nancwEGuYobCE0ihCos';
    const state = emptyInbox();
    state.sent.push({ id, by: 'operator', digest, expiresMs: Date.now(), receivers: [], bytes: 0 });
    served.node.intercepts.state = ({ agent }) => ({
      agent,
      epoch: 1,
      sequence: 1,
      state: toBytes(JSON.stringify(state)),
    });
    served.node.intercepts.task = ({ agent, task, payload }) => {
      const { result } = handleInboxTask({ agent, state, nowMs: Date.now() }, JSON.parse(fromBytes(payload)), task);
      return { agent, task, value: toBytes(JSON.stringify(result)) };
    };
    expect(await send({ b: 1, a: 2 })).toMatchObject({ repeated: true });
    // The log may still have the inbox code of that version, which knows the sender only by the name.
    served.node.intercepts.task = ({ agent, task }) => ({ agent, task, value: toBytes('"idReused"') });
    expect(await send({ b: 1, a: 2 })).toMatchObject({ repeated: true });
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
  test('a sender gets 429 also if the lack of capacity was recorded as the result of its task', async () => {
    const refusalFor = async (why: { reason: string; cause?: RefusalCause }) => {
      served.node.intercepts.task = ({ agent, task }) => agentErrors.taskFailed({ agent, task, ...why });
      return await served.send('POST', '/hub/messages', { to: { container: 'worker' }, payload: 1 });
    };
    const what = 'bytes of its messages and timers';
    const full = await refusalFor({ reason: 'in any words', cause: new MailboxFull(what, 262_144).cause });
    expect([full.statusCode, full.headers['retry-after']]).toEqual([429, '1']);
    expect(full.json().error).toMatchObject({ code: 'backlogFull', details: { what, max: 262_144 } });
    expect((await refusalFor({ reason: 'its messages would be too large' })).json().error.code).toBe('taskFailed');
  });

  test('requests that wait for one inbox share the reads after its step', async () => {
    await served.send('PUT', '/hub/inboxes/worker/topics', { topics: [] });
    const step = Promise.withResolvers<void>();
    const count = (kind: string): number => served.node.asked.filter(({ type }) => type === kind).length;
    served.node.intercepts.nextStep = ({ agent }) => step.promise.then(() => ({ agent }));
    const requests = Array.from({ length: 20 }, () => served.send('GET', '/hub/inboxes/worker?wait_ms=60000'));
    await expect.poll(() => count('nextStep')).toBe(requests.length);
    const before = count('state');
    await served.cluster.call('POST', '/hub/messages', { to: { container: 'worker' }, payload: 'news' });
    step.resolve();
    for (const answer of await Promise.all(requests))
      expect(answer.json().messages).toMatchObject([{ payload: 'news' }]);
    expect(count('state') - before).toBe(2);
  });
});
