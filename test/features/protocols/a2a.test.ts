import { ListTasksRequest, SendMessageRequest, StreamResponse, Task, TaskState } from '@a2a-js/sdk';
import { type Client, ClientFactory, JsonRpcTransportFactory } from '@a2a-js/sdk/client';
import { expect, onTestFinished, test, vi } from 'vitest';
import { errors } from '../../../node/kernel/model/errors.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { tokenWith } from '../../fixtures/tokens.ts';
import { echo, flowsBehindServers, twice } from './listening.ts';

async function connect(url: string, role = 'operate', claims = {}): Promise<Client> {
  const authorization = `Bearer ${await tokenWith({ role, ...claims })}`;
  const fetchImpl: typeof fetch = (to, init) => fetch(to, { ...init, headers: { ...init?.headers, authorization } });
  return new ClientFactory({ transports: [new JsonRpcTransportFactory({ fetchImpl })] }).createFromUrl(url);
}

const request = (messageId: string, part: object, message = {}, configuration?: object) =>
  SendMessageRequest.fromJSON({ message: { messageId, role: 'ROLE_USER', parts: [part], ...message }, configuration });
const send = async (client: Client, ...message: Parameters<typeof request>) =>
  (await client.sendMessage(request(...message))) as Task;
const named = (id: string) => ({ tenant: '', id, metadata: undefined });
const list = (client: Client, filter: object) => client.listTasks(ListTasksRequest.fromJSON(filter));
const values = ({ artifacts }: Task) => artifacts.map(({ name, parts }) => [name, parts[0]?.content?.value]);

/** An event of a stream in a few words. */
function brief({ payload }: StreamResponse): string {
  if (payload?.$case === 'task') return `task ${TaskState[payload.value.status?.state ?? 0]} ${values(payload.value)}`;
  if (payload?.$case === 'statusUpdate') return `${TaskState[payload.value.status?.state ?? 0]}`;
  if (payload?.$case !== 'artifactUpdate') return JSON.stringify(StreamResponse.toJSON({ payload }));
  const { artifact, append, lastChunk } = payload.value;
  return `${artifact?.name} ${append ? '+=' : '='} "${artifact?.parts[0]?.content?.value}"${lastChunk ? ' last' : ''}`;
}

async function started() {
  const parts = await flowsBehindServers();
  parts.cluster.deploy('echo', [echo, flow('hidden', () => 1)], 2);
  parts.cluster.deploy('twice', [twice]);
  return { ...parts, ...(await parts.listen()) };
}

test('a card needs no token, has the address that the client used, and exists only for a flow that asks for one', async () => {
  const { server } = await started();
  const card = (path: string, headers = {}) =>
    server.inject({ url: path.replace('*', '.well-known/agent-card.json'), headers });
  const direct = await card('/a2a/echo/*', { host: 'node-2:8080' });
  expect(direct.json()).toMatchObject({
    description: 'Says it again.',
    supportedInterfaces: [{ url: 'http://node-2:8080/a2a/echo', protocolBinding: 'JSONRPC', protocolVersion: '1.0' }],
    capabilities: { streaming: true, pushNotifications: false },
  });
  expect((await card('/a2a/echo/*', { host: 'node-2:8080', 'if-none-match': direct.headers.etag })).statusCode).toBe(
    304,
  );
  const proxied = await card('/*?tenant=twice', { forwarded: 'for=192.0.2.1;host="agents.example";proto=https' });
  expect(proxied.json().supportedInterfaces).toMatchObject([{ url: 'https://agents.example/a2a', tenant: 'twice' }]);
  expect((await card('/*')).json().error.message).toContain('echo, twice');
  const [hidden, missing] = await Promise.all([card('/a2a/hidden/*'), card('/a2a/absent/*')]);
  expect([hidden.statusCode, hidden.body]).toEqual([404, missing.body.replaceAll('absent', 'hidden')]);
});

test('the only flow with a card is found at the root, and a repeated message starts nothing at another node', async () => {
  const { cluster, listen } = await flowsBehindServers();
  cluster.deploy('echo', [echo], 3);
  const [one, other] = [await connect((await listen()).url), await connect((await listen()).url)];
  const task = await send(one, 'm', { data: { n: 1 } }, { contextId: 'talk' });
  expect(task).toMatchObject({ contextId: 'talk', status: { state: TaskState.TASK_STATE_COMPLETED } });
  expect(values(task)).toEqual([['result', { n: 1 }]]);
  expect(await send(other, 'm', { data: { n: 1 } }, { contextId: 'talk' })).toEqual(task);
  expect(await other.getTask(named(task.id))).toEqual(task);
  await expect(send(other, 'm', { text: 'else' })).rejects.toThrow('same "messageId"');
  expect((await list(other, {})).totalSize).toBe(1);
});

test('a stream is an artifact, which a new attempt replaces, and a subscriber at another node continues from the present', async () => {
  const { node, cluster, listen } = await flowsBehindServers();
  // The queries that wait at an agent fail when it crashes.
  const crashed = Promise.withResolvers<void>();
  const { query } = node.intercepts;
  const lost = crashed.promise.then(() => errors.deadlineExceeded({ what: 'the query', ttlMs: 1 }));
  node.intercepts.query = (operation, ...more) => Promise.race([query?.(operation, ...more), lost]) as never;
  const writer = flow(
    'writer',
    (run) =>
      run.stream('report', async function* ({ try: number, signal }) {
        yield `try ${number}`;
        if (number === 1) await new Promise((resolve) => signal.addEventListener('abort', resolve));
        yield ' done';
      }),
    { a2a: true },
  );
  cluster.deploy('writer', [writer]);
  const [one, other] = [await listen(), await listen()];
  const begun: StreamResponse[] = [];
  for await (const event of (await connect(one.url)).sendMessageStream(request('m', { text: 'tides' }))) {
    if (begun.push(event) === 3) break;
  }
  expect(begun.map(brief)).toEqual(['task TASK_STATE_SUBMITTED ', 'TASK_STATE_WORKING', 'report = "try 1"']);
  await one.server.close();
  const [id = ''] = (await cluster.service.runs({}, 1)).items.map((run) => run.id);
  const seen: string[] = [];
  for await (const event of (await connect(other.url, 'read')).resubscribeTask(named(id))) {
    if (seen.push(brief(event)) > 1) continue;
    cluster.crash('writer-1');
    Object.assign(node.intercepts, { query });
    crashed.resolve();
  }
  expect(seen).toEqual([
    'task TASK_STATE_WORKING report,try 1',
    'report = ""',
    'report += "try 2"',
    'report += " done"',
    'report += "" last',
    'result = "try 2 done" last',
    'TASK_STATE_COMPLETED',
  ]);
});

test('a message answers the open approval if the role may, and its repetition does not answer the next one', async () => {
  const { url, audit } = await started();
  const [starter, operator] = [await connect(`${url}/a2a/twice/`, 'task'), await connect(`${url}/a2a/twice/`)];
  const { id: taskId, status } = await send(starter, 'm', { text: 'go' });
  expect(status?.state).toBe(TaskState.TASK_STATE_INPUT_REQUIRED);
  expect(status?.message?.parts[1]?.content?.value).toMatchObject({ question: 'First?', details: { text: 'draft' } });
  await expect(send(starter, 'a', { text: 'yes' }, { taskId })).rejects.toThrow('needs operate');
  await expect(send(operator, 'a', { text: 'yes, but later' }, { taskId })).rejects.toThrow('no answer');
  await expect(send(operator, 'a', { text: 'yes' }, { taskId, contextId: 'other' })).rejects.toThrow('"contextId"');
  const second = await send(operator, 'a', { text: 'Yes' }, { taskId });
  expect(second.status?.message?.parts[1]?.content?.value).toMatchObject({ question: 'Second?' });
  expect(await send(operator, 'a', { text: 'Yes' }, { taskId })).toEqual(second);
  const done = await send(operator, 'b', { data: { approved: false, comment: 'late' } }, { taskId });
  const answers = [
    { approved: true, by: 'operator' },
    { approved: false, by: 'operator', comment: 'late' },
  ];
  expect(values(done)).toEqual([['result', answers]]);
  await expect(send(operator, 'c', { text: 'yes' }, { taskId })).rejects.toMatchObject({
    name: 'UnsupportedOperationError',
  });
  expect((await audit())[0].requester.name).toBe('operator');
});

test.each(['start', 'answer', 'cancel'] as const)(
  'a read that fails after a change does not say that nothing was changed: %s',
  async (change) => {
    const { url, node } = await started();
    const client = await connect(`${url}/a2a/twice/`);
    const { id: taskId } = await send(client, 'm', { text: 'go' });
    const { query } = node.intercepts;
    const before = node.asked.length;
    // The read that follows a new run until it rests is repeated; the one after it is not.
    let isAtRest = false;
    node.intercepts.query = (operation, ...more) => {
      const isChanged = node.asked.slice(before).some(({ type }) => type === 'task');
      const isRefused = isChanged && (change !== 'start' || isAtRest);
      isAtRest ||= operation.question.includes('"approvals"');
      return isRefused ? errors.backlogFull({ what: 'queries', max: 1 }) : (query?.(operation, ...more) as never);
    };
    const requests = {
      start: () => send(client, 'n', { text: 'go' }),
      answer: () => send(client, 'a', { text: 'yes' }, { taskId }),
      cancel: () => client.cancelTask(named(taskId)),
    };
    await expect(requests[change]()).rejects.toThrow('whether the request took effect');
  },
);

test('tasks are listed by context and state, in pages, and can be cancelled until they end', async () => {
  const { url, cluster } = await started();
  const client = await connect(`${url}/a2a/twice/`);
  const ids: string[] = [];
  for (const [at, contextId] of ['x', 'x', 'y'].entries()) {
    ids.push((await send(client, `m${at}`, { text: 'go' }, { contextId })).id);
    // The order of a list needs different times.
    await cluster.pause(1);
  }
  const [a = '', b, c] = ids;
  expect((await client.cancelTask(named(a))).status?.state).toBe(TaskState.TASK_STATE_CANCELED);
  const idsOf = async (filter: object) => (await list(client, filter)).tasks.map(({ id }) => id);
  const page = await list(client, { pageSize: 2 });
  expect(page).toMatchObject({ tasks: [{ id: a }, { id: c }], totalSize: 3 });
  expect(await list(client, { pageToken: page.nextPageToken })).toMatchObject({
    tasks: [{ id: b }],
    nextPageToken: '',
  });
  expect(await idsOf({ contextId: 'x', status: 'TASK_STATE_INPUT_REQUIRED' })).toEqual([b]);
  expect(await idsOf({ statusTimestampAfter: page.tasks[0]?.status?.timestamp })).toEqual([a]);
  const echoing = await connect(`${url}/a2a/echo/`);
  const { id } = await send(echoing, 'm', { text: 'hello' });
  expect((await list(echoing, { includeArtifacts: true })).tasks.map(values)).toEqual([[['result', 'hello']]]);
  await expect(echoing.cancelTask(named(id))).rejects.toMatchObject({ name: 'TaskNotCancelableError' });
  await expect(echoing.resubscribeTask(named(id)).next()).rejects.toMatchObject({ name: 'UnsupportedOperationError' });
});

test('a task needs input while a flow below it waits for a person, and takes the answers', async () => {
  const { cluster, listen } = await flowsBehindServers();
  const pay = flow('pay', async (run) => [
    (await run.approval('Pay?', { usd: 5 })).approved,
    (await run.approval('Really?')).approved,
  ]);
  const order = flow('order', (run) => run.call('pay'));
  cluster.deploy('pay', [pay]);
  cluster.deploy('shop', [flow('shop', (run) => run.call(order, null), { a2a: true }), order], 2);
  const { url } = await listen();
  const client = await connect(url);
  const asking = (data: object) => ({
    state: TaskState.TASK_STATE_INPUT_REQUIRED,
    message: { parts: [{}, { content: { value: data } }] },
  });
  const { id: taskId, status } = await send(client, 'start', { text: 'tea' });
  expect(status).toMatchObject(asking({ question: 'Pay?', details: { usd: 5 } }));
  expect((await list(client, {})).tasks).toMatchObject([{ status: asking({ question: 'Pay?' }) }]);
  const limited = await connect(url, 'operate', { agent_type: 'shop' });
  expect(JSON.stringify(await limited.getTask(named(taskId)))).not.toContain('Pay?');
  await expect(send(limited, 'other', { text: 'yes' }, { taskId })).rejects.toThrow('approval');
  // The repeated message must not answer the next question.
  for (const _ of [1, 2])
    expect((await send(client, 'first', { text: 'yes' }, { taskId })).status).toMatchObject(
      asking({ question: 'Really?' }),
    );
  expect(values(await send(client, 'second', { text: 'no' }, { taskId }))).toEqual([['result', [true, false]]]);
});

test('the question of a called run goes when that run fails, and comes back with a retry', async () => {
  const { cluster, listen } = await flowsBehindServers();
  let isBroken = true;
  const check = () => (isBroken ? Promise.reject(new Error('down')) : undefined);
  const pay = flow('pay', (run) => Promise.all([run.approval('Pay?'), run.step('check', check, { retries: 0 })]));
  const catching = flow('catching', (run) => run.call(pay, null).catch(() => run.event('go')), { a2a: true });
  cluster.deploy('shop', [flow('shop', (run) => run.call(pay, null), { a2a: true }), catching, pay]);
  const { url } = await listen();
  const stateOf = async (name: string) => {
    const { status } = await (await connect(`${url}/a2a/${name}/`)).getTask(named(name));
    return TaskState[status?.state ?? 0];
  };
  const { run: caught } = await cluster.service.start('catching', '1', { id: 'catching', by: 'test' });
  await expect.poll(async () => (await cluster.service.locate('catching', caught.id)).current?.kind).toBe('event');
  expect(await stateOf('catching')).toBe('TASK_STATE_WORKING');
  await cluster.service.start('shop', '1', { id: 'shop', by: 'test' });
  await expect.poll(() => stateOf('shop')).toBe('TASK_STATE_FAILED');
  isBroken = false;
  await cluster.service.retry(await cluster.service.locate('shop', 'shop'));
  await expect.poll(() => stateOf('shop')).toBe('TASK_STATE_INPUT_REQUIRED');
});

test('a task is listed as waiting although older approvals fill a page', async () => {
  const { cluster, listen } = await flowsBehindServers();
  const details = { text: 'x'.repeat(60_000) };
  const asking = flow(
    'asking',
    (run, count: number) => Promise.all(Array.from({ length: count }, () => run.approval('Send?', details))),
    { a2a: true },
  );
  cluster.deploy('asking', [asking]);
  const client = await connect((await listen()).url);
  await send(client, 'many', { data: 20 });
  await send(client, 'one', { data: 1 });
  expect((await list(client, { status: 'TASK_STATE_INPUT_REQUIRED' })).totalSize).toBe(2);
});

test('requests are refused with the codes of the specification, and tokens hold as on the HTTP API', async () => {
  const { server, cluster } = await started();
  await cluster.service.start('hidden', '1', { id: 'of-hidden', by: 'test' });
  const operate = await tokenWith({ role: 'operate' });
  const post = (payload: object | string, token = operate, version = '1.0', url = '/a2a/echo') =>
    server.inject({
      method: 'POST',
      url,
      payload,
      headers: { authorization: `Bearer ${token}`, 'a2a-version': version },
    });
  const rpc = (method: string, params: object) => ({ jsonrpc: '2.0', id: 1, method, params });
  const sending = (part: object, more = {}) =>
    rpc('SendMessage', { message: { messageId: 'm', role: 'ROLE_USER', parts: [part] }, ...more });
  const hello = sending({ text: 'hello' });
  const refusals: [number, number, ...Parameters<typeof post>][] = [
    [200, -32700, '{'],
    [200, -32600, [hello]],
    [200, -32601, rpc('message/send', {})],
    [200, -32602, rpc('SendMessage', {})],
    [200, -32602, rpc('ListTasks', { pageSize: 101 })],
    [200, -32602, sending({ text: 'hello' }, { tenant: 'twice' })],
    [200, -32001, rpc('GetTask', { id: 'absent' })],
    [200, -32001, rpc('GetTask', { id: 'of-hidden' })],
    [200, -32003, rpc('CreateTaskPushNotificationConfig', { taskId: 't' })],
    [200, -32003, sending({ text: 'hello' }, { configuration: { taskPushNotificationConfig: {} } })],
    [200, -32004, rpc('GetExtendedAgentCard', {})],
    [200, -32005, sending({ raw: 'AAAA' })],
    [200, -32009, hello, operate, ''],
    [200, -32009, hello, operate, '2.0'],
    [404, -32603, hello, operate, '1.0', '/a2a/hidden'],
    [403, -32603, hello, await tokenWith({ role: 'read' })],
    [403, -32603, { ...hello, method: 'SendStreamingMessage' }, await tokenWith({ role: 'read' })],
    [403, -32603, rpc('CancelTask', { id: 't' }), await tokenWith({ role: 'task' })],
    [404, -32603, hello, await tokenWith({ role: 'admin', agent_type: 'twice' })],
  ];
  for (const [status, code, ...asked] of refusals) {
    const answer = await post(...asked);
    expect([answer.statusCode, answer.json().error?.code], answer.body).toEqual([status, code]);
  }
  expect((await cluster.service.runs({ flow: 'echo' }, 10)).items).toEqual([]);
  const long = JSON.stringify(sending({ data: [0] })).replace('[0]', '[0.12345678901234567890]');
  expect((await post(long, await tokenWith({ role: 'task', agent_type: 'echo' }))).statusCode).toBe(200);
  const [run] = (await cluster.service.runs({ flow: 'echo' }, 10)).items;
  expect((await cluster.service.detail({ agent: run?.agent ?? '', run: run?.id ?? '' })).input).toBe(
    '[0.12345678901234567890]',
  );
});

test('a subscription ends when its token is revoked', async () => {
  const { real, ...at } = await started();
  await real.listToken('reader');
  const url = `${at.url}/a2a/twice/`;
  const operator = await connect(url);
  const { id } = await send(operator, 'm', { text: 'go' });
  const events = (await connect(url, 'read', { jti: 'reader' })).resubscribeTask(named(id));
  await events.next();
  await real.call('DELETE', '/tokens/reader');
  await operator.cancelTask(named(id));
  await expect(events.next()).rejects.toThrow('it was revoked');
});

test('a message that waits at a node which is cut off gets an error with its task after 30 s', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const { url, node, cluster } = await started();
  const { query } = node.intercepts;
  const asked = Promise.withResolvers<void>();
  node.intercepts.query = (operation, ...more) => {
    if (JSON.parse(operation.question).kind !== 'events') return query?.(operation, ...more) as never;
    asked.resolve();
    return new Promise(() => {}) as never;
  };
  const failure = send(await connect(`${url}/a2a/twice/`), 'm', { text: 'go' }).catch((error: Error) => error.message);
  await asked.promise;
  for (const [ready, forMs] of [
    [false, 29_000],
    [true, 60_000],
    [false, 29_000],
  ] as const) {
    node.readiness = { ready, reason: 'too early' };
    await vi.advanceTimersByTimeAsync(forMs);
  }
  node.readiness = { ready: false, reason: 'it hears no leader' };
  await vi.advanceTimersByTimeAsync(1_000);
  const [run] = (await cluster.service.runs({}, 1)).items;
  expect(await failure).toMatch(new RegExp(`it hears no leader.*${run?.id}.*another node`));
});
