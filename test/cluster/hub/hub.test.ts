import { execFile } from 'node:child_process';
import { generateKeyPairSync, type KeyObject, randomUUID } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CompactEncrypt, compactDecrypt, importJWK } from 'jose';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import { Testbed } from '../harness/testbed.ts';
import { Container, type Reply, request } from './container.ts';

/** Keeps its tasks, and sends or waits on request. */
const source = `
export default {
  init: () => ({ tasks: [] }),
  async handle(state, task) {
    if (task.refuse) throw new Error('not today');
    if (task.until) await fetch(task.until);
    state.tasks.push(task);
    return { state, result: state.tasks.length, send: task.send ?? [] };
  },
};`;

let testbed: Testbed;
let anna: Container;
let bert: Container;
let cleo: Container;

const adminOf = (at: number): string => testbed.nodes[at]?.admin ?? '';
const asAdmin = (method: string, path: string, body?: unknown) =>
  request(anna.admin, testbed.token, method, path, body);
const newId = (atMs = Date.now()): string => `${atMs}-${randomUUID()}`;
const codeOf = ({ status, body }: Reply): string => `${status} ${body.error?.code}`;
const tasksOfClerk = async (): Promise<unknown[]> => (await asAdmin('GET', '/agents/clerk/state')).body.state.tasks;
const clerkSends = (...send: object[]) => asAdmin('POST', '/agents/clerk/tasks', { payload: { send } });
const statistics = async () => (await asAdmin('GET', '/hub/stats')).body;
const eventually = <T>(read: () => Promise<T>) => {
  return expect.poll(read, { timeout: 60_000 });
};

async function conclave(...words: string[]): Promise<string> {
  const line = ['bin/conclave.js', ...words, '--admin', anna.admin, '--token', testbed.token];
  return (await promisify(execFile)(process.execPath, line)).stdout;
}

beforeAll(async () => {
  testbed = await Testbed.open('processes', { programs: { registrantNetworks: ['127.0.0.1'] } });
  await testbed.up(3);
  await testbed.tolerateStalls();
  [anna, bert, cleo] = [new Container(adminOf(0)), new Container(adminOf(1)), new Container(adminOf(2))];
  await Promise.all([
    anna.register(testbed, 'anna'),
    bert.register(testbed, 'bert'),
    cleo.register(testbed, 'cleo'),
    testbed.ask('POST', '/agents/deploy', { agent_type: 'clerk', name: 'clerk', source, topics: ['news'] }),
  ]);
}, 240_000);

afterAll(async () => {
  for (const container of [anna, bert, cleo]) container?.close();
  await testbed.close();
}, 60_000);

describe('messages of the hub', { timeout: 120_000 }, () => {
  test('an agent reaches a container that has never used the hub, and gets its answer as a task', async () => {
    await clerkSends({ to: { container: 'cleo' }, task: { ask: 1 }, priority: 9, reply: 'first' });
    const message = await cleo.next();
    expect(message).toMatchObject({ from: { agent: 'clerk' }, priority: 'critical', payload: { ask: 1 } });
    await cleo.inbox('POST', `/messages/${message.receipt}`, { payload: 42 });
    await eventually(tasksOfClerk).toEqual([expect.anything(), { reply: 'first', ok: true, result: 42 }]);
  });

  test('a container waits for the answer of another one, or fetches it later at another node', async () => {
    const asked = anna.send({ to: { container: 'bert' }, type: 'analysis request', payload: [1], wait_ms: 60_000 });
    const message = await bert.next();
    expect(message).toMatchObject({ from: { container: anna.id }, type: 'analysis request', payload: [1] });
    await bert.inbox('POST', `/messages/${message.receipt}`, { payload: { sum: 1 } });
    const receivers = [{ to: { container: bert.id }, state: 'answered', payload: { sum: 1 } }];
    expect((await asked).body.receivers).toEqual(receivers);
    const later = await request(cleo.admin, anna.token, 'GET', `/hub/messages/${message.id}?from=anna`);
    expect(later.body.receivers).toEqual(receivers);
    expect(codeOf(await bert.inbox('DELETE', `/messages/${message.receipt}`))).toBe('404 messageUnknown');
  });

  test('an agent gets a message as a task, and its result or refusal is the answer', async () => {
    const ask = async (message: object) =>
      (await anna.send({ to: { agent: 'clerk' }, wait_ms: 60_000, ...message })).body;
    expect((await ask({ payload: { plain: true } })).receivers).toMatchObject([{ state: 'answered', payload: 3 }]);
    const { id } = await ask({ type: 'query', payload: 1 });
    const typed = { id, from: { container: anna.id }, type: 'query', payload: 1 };
    expect((await tasksOfClerk()).slice(2)).toEqual([{ plain: true }, typed]);
    const { receivers } = await ask({ payload: { refuse: true } });
    expect(receivers).toMatchObject([{ state: 'failed', error: { code: 'taskFailed' } }]);
  });

  test('a container gets the highest priority first, and messages of one priority in their order', async () => {
    const sent = ['low', 'normal', 'high', 'normal', 'critical'];
    for (const [payload, priority] of sent.entries()) await anna.send({ to: { container: 'bert' }, priority, payload });
    await eventually(async () => (await bert.inbox('GET')).body.waiting).toBe(sent.length);
    const taken: number[] = [];
    for (const _ of sent) taken.push((await bert.take()).payload);
    expect(taken).toEqual([4, 2, 1, 3, 0]);
  });

  test('a busy agent gets the highest priority first, and nothing that has expired meanwhile', async () => {
    const before = (await tasksOfClerk()).length;
    const release = cleo.hold();
    const busy = asAdmin('POST', '/agents/clerk/tasks', { payload: { until: `${cleo.url}/held` } });
    await eventually(async () => cleo.requests).toBe(1);
    const to = { agent: 'clerk' };
    for (const priority of ['low', 'normal', 'high', 'critical']) await anna.send({ to, priority, payload: priority });
    await eventually(async () => (await asAdmin('GET', '/agents/clerk/tasks')).body.waiting).toBe(4);
    const late = await bert.send({ to, payload: 'late', ttl_ms: 200, wait_ms: 60_000 });
    expect(late.body.receivers).toEqual([{ to, state: 'expired' }]);
    release();
    await busy;
    await eventually(async () => (await tasksOfClerk()).slice(before + 1)).toEqual([
      'critical',
      'high',
      'normal',
      'low',
    ]);
  });

  test('a message that expires in an inbox cannot be read, and the agent that sent it is told', async () => {
    await clerkSends({ to: { container: bert.id }, task: 'soon', ttlMs: 300, reply: 'late' });
    const told = { reply: 'late', ok: false, error: { code: 'deadlineExceeded' } };
    await eventually(async () => (await tasksOfClerk()).at(-1)).toMatchObject(told);
    expect((await bert.inbox('GET')).body).toEqual({ waiting: 0, messages: [] });
  });

  test('a topic has containers and agents as subscribers, and containers, agents and clients publish', async () => {
    expect((await bert.inbox('PUT', '/topics', { topics: ['news', 'sport'] })).body.topics).toEqual(['news', 'sport']);
    const { receivers } = (await anna.send({ to: { topic: 'news' }, payload: 'one' })).body;
    expect(receivers).toMatchObject([{ to: { agent: 'clerk' } }, { to: { container: bert.id } }]);
    expect(await bert.take()).toMatchObject({ from: { container: anna.id }, topic: 'news', payload: 'one' });
    await eventually(tasksOfClerk).toContain('one');
    await clerkSends({ to: { topic: 'sport' }, task: 'two' });
    expect(await bert.take()).toMatchObject({ from: { agent: 'clerk' }, topic: 'sport', payload: 'two' });
    await cleo.call('POST', '/topics/sport', { payload: 'three' });
    expect(await bert.take()).toMatchObject({ from: { token: 'cleo' }, topic: 'sport', payload: 'three' });
  });

  test('a broadcast of a container or an agent reaches every other container', async () => {
    const payloadsAt = (...all: Container[]) => Promise.all(all.map(async (one) => (await one.take()).payload));
    expect((await anna.send({ to: { broadcast: true }, payload: 'a' })).body.receivers).toHaveLength(2);
    expect(await payloadsAt(bert, cleo)).toEqual(['a', 'a']);
    await clerkSends({ to: { broadcast: true }, task: 'b' });
    expect(await payloadsAt(anna, bert, cleo)).toEqual(['b', 'b', 'b']);
  });

  test('a token sends only for its own container, and reads only its own messages', async () => {
    const { id } = (await bert.send({ to: { topic: 'empty' }, payload: 1 })).body;
    const message = { to: { topic: 'empty' }, payload: 1 };
    const refused = await Promise.all([
      anna.send({ ...message, from: 'bert' }),
      anna.call('GET', '/hub/inboxes/bert'),
      anna.call('DELETE', '/hub/inboxes/bert/messages/1'),
      anna.call('PUT', '/hub/inboxes/bert/topics', { topics: [] }),
      anna.call('GET', `/hub/messages/${id}?from=bert`),
    ]);
    expect(new Set(refused.map(codeOf))).toEqual(new Set(['403 ownerForbids']));
    expect(codeOf(await anna.call('POST', '/hub/messages', message))).toBe('403 roleForbids');
    expect(codeOf(await anna.send({ ...message, from: 'clerk' }))).toBe('404 registrantUnknown');

    const token = await signToken(testbed.home, { name: 'deployer', role: 'operate' });
    const operator = (method: string, path: string, body?: unknown) => request(anna.admin, token, method, path, body);
    for (const from of ['bert', 'clerk'])
      expect((await operator('POST', '/hub/messages', { ...message, from })).status).toBe(200);
    expect(codeOf(await operator('GET', '/hub/inboxes/bert'))).toBe('403 ownerForbids');
    expect(codeOf(await operator('GET', `/hub/messages/${id}?from=bert`))).toBe('404 messageUnknown');
    expect(codeOf(await operator('GET', `/agents/conclave.inbox:${bert.id}/state`))).toBe('403 roleForbids');
    expect(codeOf(await operator('POST', '/agents/deploy', { agent_type: 'conclave.inbox', source }))).toBe(
      '400 bodyMalformed',
    );
  });

  test("an agent's task that looks like a command is only a message to an inbox", async () => {
    const task = { kind: 'publishKey', key: { x: 'x' } };
    await clerkSends({ to: `conclave.inbox:${cleo.id}`, task });
    expect(await cleo.take()).toMatchObject({ from: { agent: 'clerk' }, payload: task });
    expect(codeOf(await anna.call('GET', '/hub/inboxes/cleo/key'))).toBe('409 publicKeyUnknown');
  });

  test('only the receiver reads an encrypted message or answer, and no disk or log has its plaintext', async () => {
    const [annas, berts] = [generateKeyPairSync('x25519'), generateKeyPairSync('x25519')];
    const opened = async (jwe: string, key: KeyObject) =>
      Buffer.from((await compactDecrypt(jwe, key)).plaintext).toString();
    const [byNode, bySender, answer, plain] = [randomUUID(), randomUUID(), randomUUID(), randomUUID()];
    const to = { container: 'bert' };
    expect(codeOf(await anna.send({ to, payload: byNode, encrypt: true }))).toBe('409 publicKeyUnknown');
    expect(codeOf(await bert.inbox('PUT', '/key', berts.privateKey.export({ format: 'jwk' })))).toBe(
      '400 bodyMalformed',
    );
    await anna.inbox('PUT', '/key', annas.publicKey.export({ format: 'jwk' }));
    await bert.inbox('PUT', '/key', berts.publicKey.export({ format: 'jwk' }));

    const asked = anna.send({ to, payload: byNode, encrypt: true, wait_ms: 60_000 });
    const { jwe, receipt } = await bert.next();
    expect(await opened(jwe, berts.privateKey)).toBe(`"${byNode}"`);
    await expect(opened(jwe, annas.privateKey)).rejects.toThrow('decryption operation failed');
    await bert.inbox('POST', `/messages/${receipt}`, { payload: answer, encrypt: true });
    expect(await opened((await asked).body.receivers[0].jwe, annas.privateKey)).toBe(`"${answer}"`);

    const key = await importJWK((await anna.call('GET', '/hub/inboxes/bert/key')).body, 'ECDH-ES');
    const header = { alg: 'ECDH-ES', enc: 'A256GCM' };
    await anna.send({
      to,
      jwe: await new CompactEncrypt(Buffer.from(bySender)).setProtectedHeader(header).encrypt(key),
    });
    expect(await opened((await bert.take()).jwe, berts.privateKey)).toBe(bySender);

    await anna.send({ to, payload: plain });
    await bert.take();
    const entries = await readdir(testbed.home.directory, { recursive: true, withFileTypes: true });
    const paths = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
    const stored = Buffer.concat(await Promise.all(paths.map((path) => readFile(path).catch(() => Buffer.alloc(0)))));
    expect([plain, byNode, bySender, answer].filter((text) => stored.includes(text))).toEqual([plain]);
  });

  test('the command sends a message, and the statistics and the metrics count it', async () => {
    const before = await statistics();
    // An agent's message that expires before it reaches an inbox is counted by none.
    expect(before).toMatchObject({ failed: 1, expired: expect.toBeOneOf([1, 2]), waiting: 0, inboxes: 4, silent: [] });
    expect(await conclave('hub', 'send', 'container:cleo', '"hello"', '--priority', 'high')).toContain('is accepted');
    expect(await cleo.take()).toMatchObject({ from: { token: 'operator' }, priority: 'high', payload: 'hello' });
    const [sent, routed, received] = [before.sent + 1, before.routed + 1, before.received + 1];
    await eventually(statistics).toMatchObject({
      sent,
      routed,
      received,
      subscriptions: { [bert.id]: ['news', 'sport'] },
    });
    expect(await conclave('hub')).toMatch(new RegExp(`${sent} +│ ${routed} +│ ${received} .*news, sport`, 's'));
    const headers = { authorization: `Bearer ${testbed.token}` };
    await eventually(async () => {
      const pages = await Promise.all(
        testbed.nodes.map(async ({ admin }) => (await fetch(`${admin}/metrics`, { headers })).text()),
      );
      const values = pages.join('').matchAll(/^conclave_hub_messages_total\{.*stage="sent"\} (\d+)$/gm);
      return values.reduce((sum, [, value]) => sum + Number(value), 0);
    }).toBe(sent);
  });
});

describe('the proxy', { timeout: 120_000 }, () => {
  const atNode = (name: string, path: string): string => `/proxy/nodes/${name}/api/v1/cluster${path}`;

  test("the target node answers, and checks the caller's own role", async () => {
    const { id } = (await asAdmin('GET', '/nodes/node-3')).body;
    expect((await anna.call('GET', atNode('node-3', '/status'))).body.self).toBe(id);
    expect((await anna.call('GET', atNode('node-3', '/token'))).body).toMatchObject({ name: 'anna', role: 'task' });
    expect((await anna.call('POST', atNode('node-2', '/agents/clerk/tasks'), { payload: 1 })).status).toBe(200);
    expect(codeOf(await anna.call('DELETE', atNode('node-2', '/agents/clerk')))).toBe('403 roleForbids');
  });

  test('loops and streams are refused', async () => {
    expect(codeOf(await anna.call('GET', atNode('node-2', atNode('node-1', '/status'))))).toBe('508 proxyLoop');
    expect(codeOf(await anna.call('GET', atNode('node-2', '/events')))).toBe('422 proxyRefused');
  });

  test('a container is told name and role, never the token, and only operators may change it', async () => {
    const { body } = await anna.call('GET', '/proxy/containers/bert/a%20b/?c=d');
    expect(body).toMatchObject({
      id: bert.id,
      url: '/a%20b/?c=d',
      headers: { 'conclave-caller': 'anna', 'conclave-role': 'task' },
    });
    expect(JSON.stringify(body)).not.toContain(anna.token);
    expect(codeOf(await anna.call('POST', '/proxy/containers/bert/stop', {}))).toBe('403 roleForbids');
    expect((await asAdmin('POST', '/proxy/containers/bert/stop', [1])).body).toMatchObject({
      method: 'POST',
      body: '[1]',
    });
  });

  test("a container's page does not run in the node's origin, and a large answer is refused", async () => {
    const { headers } = await anna.call('GET', '/proxy/containers/bert/page');
    expect(['content-type', 'content-security-policy', 'set-cookie'].map((name) => headers.get(name))).toEqual([
      'application/octet-stream',
      "sandbox; default-src 'none'",
      null,
    ]);
    expect(codeOf(await anna.call('GET', '/proxy/containers/bert/large'))).toBe('422 proxyRefused');
  });

  test("a container's redirect is followed neither by the node nor by the client", async () => {
    const before = cleo.requests;
    const { status, headers } = await anna.call('GET', `/proxy/containers/anna/to?${cleo.url}/private`);
    expect([status, headers.get('location'), cleo.requests]).toEqual([307, null, before]);
  });

  test('after five failures the breaker of that target is open, which every node shows', async () => {
    cleo.isBusy = true;
    const before = cleo.requests;
    const codes: string[] = [];
    for (let tries = 0; tries < 6; tries++) codes.push(codeOf(await bert.call('GET', '/proxy/containers/cleo/')));
    expect([codes.at(-1), cleo.requests - before]).toEqual(['503 circuitOpen', 5]);
    expect((await bert.call('GET', '/proxy/containers/anna/')).status).toBe(200);
    const breaker = {
      node: 'node-2',
      target: `container ${cleo.id}`,
      state: 'open',
      answered: 0,
      failed: 5,
      refused: 1,
    };
    expect((await statistics()).breakers).toContainEqual(breaker);
  });
});

describe('the hub after failures', { timeout: 240_000 }, () => {
  test('accepted messages survive the loss of a node, and a replay has no effect after a restart of all', async () => {
    const message = { id: newId(), to: { container: 'bert' }, payload: 'once' };
    const { host_name: lost } = (await asAdmin('GET', `/agents/conclave.inbox:${anna.id}`)).body;
    const [doomed, other] = testbed.nodes.toSorted((a, b) => Number(b.name === lost) - Number(a.name === lost));
    anna.admin = doomed?.admin ?? '';
    expect((await anna.send(message)).body.repeated).toBe(false);
    await testbed.fleet.kill(lost);
    for (const container of [anna, bert]) container.admin = other?.admin ?? '';
    expect(await bert.take()).toMatchObject({ id: message.id, payload: 'once' });
    expect(codeOf(await anna.call('GET', `/proxy/nodes/${lost}/health/live`))).toBe('502 proxyFailed');

    await Promise.all(testbed.nodes.filter(({ name }) => name !== lost).map(({ name }) => testbed.fleet.kill(name)));
    await testbed.up(3);
    expect((await anna.send({ ...message, wait_ms: 60_000 })).body).toMatchObject({
      repeated: true,
      receivers: [{ state: 'answered' }],
    });
    expect(codeOf(await anna.send({ ...message, payload: 'other' }))).toBe('422 idReused');
    expect(codeOf(await anna.send({ ...message, id: newId(Date.now() - 24 * 3_600_000) }))).toBe('422 messageUntimely');
    await anna.send({ ...message, id: newId(), payload: 'next' });
    expect((await bert.take()).payload).toBe('next');
  });
});
