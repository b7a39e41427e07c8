import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { checkpointTasks } from '../../../node/features/earlier/agent.ts';
import { earlierDialect } from '../../../node/features/earlier/host/dialect.ts';
import { AddressGuard } from '../../../node/features/registrants/host/address-guard.ts';
import { GuardedClient } from '../../../node/features/registrants/host/guarded-client.ts';

let container: Server;
type Answer = object | number;
/** The container's answers by path, as a status or a body, or a function that gives one. Any other path gets 404. */
let answers: Record<string, Answer | (() => Answer | Promise<Answer>)>;
let calls: { path: string; body: unknown; headers: string[] }[];

beforeEach(async () => {
  calls = [];
  answers = { '/agents/deploy': { success: true }, '/task': { status: 'completed' } };
  container = createServer(async (request, response) => {
    const { url: path = '', headers } = request;
    calls.push({ path, body: JSON.parse((await text(request)) || 'null'), headers: Object.keys(headers) });
    const given = answers[path] ?? 404;
    const answer = typeof given === 'function' ? await given() : given;
    response.writeHead(typeof answer === 'number' ? answer : 200).end(JSON.stringify(answer));
  }).listen(0, '127.0.0.1');
  await once(container, 'listening');
});
afterEach(() => container.close().closeAllConnections());

/** Opens a channel for the agent `a`. `ask` resolves with the response, or with the reason why the channel broke. */
function open({ networks = ['127.0.0.1'], isNeeded = false } = {}) {
  const client = new GuardedClient(new AddressGuard({ networks, nodeEndpoints: () => [] }));
  const url = `http://127.0.0.1:${(container.address() as AddressInfo).port}`;
  const registrant = { id: 'here', name: 'here', url, protocol: 'earlier' as const, capabilities: [] };
  const target = { registrant, config: '{"agent_type":"risk","agent_config":{"limit":5}}' };
  let settle = (_outcome: Record<string, unknown>): void => {};
  const channel = earlierDialect(client, () => isNeeded).open(
    { agent: 'a', agentType: 'earlier.risk', epoch: 1, state: undefined, source: '', target },
    { line: (line) => settle(JSON.parse(line)), broken: (broken) => settle({ broken }) },
  );
  const ask = (method: string, params: object = {}) =>
    new Promise<Record<string, unknown>>((resolve) => {
      settle = resolve;
      channel.send(JSON.stringify({ jsonrpc: '2.0', id: 1, method, params }));
    });
  return { ask, end: () => channel.end('asked') };
}

const paths = (): string[] => calls.map(({ path }) => path);

describe("the dialect of the earlier system's agent container", () => {
  it.each([[{ success: false, error: 'no room' }], [{}], [500]])(
    'the answer %j fails a deployment (fault 12)',
    async (answer) => {
      answers['/agents/deploy'] = answer;
      expect(await open().ask('init')).toMatchObject({
        error: { message: expect.stringContaining('refused the deployment') },
      });
    },
  );

  it('a migration carries the type, the configuration and the state (fault 12)', async () => {
    await open().ask('restore', { state: { container_id: 'there', agent_state: { count: 2 } } });
    expect(calls[0]?.body).toEqual({
      agent_id: 'a',
      agent_type: 'risk',
      agent_config: { limit: 5 },
      resource_requirements: {},
      deployment_timestamp: expect.stringMatching(/^[\d-]+T[\d:.]+$/),
      migration: true,
      previous_container: 'there',
      agent_state: { count: 2 },
    });
  });

  it('a failed task is an error, and does not deploy the agent again', async () => {
    const { ask } = open();
    const { result } = await ask('init');
    answers['/task'] = { status: 'failed', error: 'no such symbol' };
    const failed = await ask('handle', { id: 't', task: { type: 'buy', agent_id: 'b' } });
    expect(failed).toMatchObject({ error: { message: expect.stringContaining('no such symbol') } });
    expect(await ask('restore', result as object)).toMatchObject({ result });
    expect(calls.slice(1)).toMatchObject([{ path: '/task', body: { id: 't', type: 'buy', agent_id: 'a' } }]);
  });

  it('the standard container is asked for a state once after each task, gets no credentials, and is never told to exit (fault 10)', async () => {
    const { ask, end } = open();
    await ask('init');
    for (const id of ['t', 'u']) await ask('handle', { id, task: 7 });
    await end();
    const task = ['/task', '/agents/a/state'];
    expect(paths()).toEqual(['/agents/deploy', ...task, ...task, '/agents/a/stop']);
    expect(new Set(calls.flatMap(({ headers }) => headers))).toEqual(
      new Set(['host', 'connection', 'content-type', 'content-length']),
    );
  });

  it("a container's state is taken after a task and before a migration, or dropped", async () => {
    const { ask } = open();
    await ask('init');
    const stateAfter = async (task: unknown, answer: object | number) => {
      answers['/agents/a/state'] = answer;
      return ask('handle', { id: 't', task });
    };
    expect(await stateAfter({}, { n: 1 })).toMatchObject({ result: { state: { agent_state: { n: 1 } } } });
    expect(await stateAfter(checkpointTasks.fetch, { n: 2 })).toMatchObject({
      result: { state: { agent_state: { n: 2 } } },
    });
    expect(await stateAfter(checkpointTasks.drop, { n: 3 })).toMatchObject({
      result: { state: { agent_state: null } },
    });
    expect(paths().filter((path) => path === '/task')).toHaveLength(1);
    expect(await stateAfter(checkpointTasks.fetch, 500)).toHaveProperty('error');
  });

  it.each([404, 503])('a task is acknowledged with its state although one request for that gets %i', async (status) => {
    const { ask } = open();
    const states = [{ n: 1 }, status, { n: 2 }, { n: 3 }];
    answers['/agents/a/state'] = () => states.shift() ?? 500;
    await ask('init');
    for (const n of [1, 2, 3]) {
      expect(await ask('handle', { id: `t${n}`, task: {} })).toMatchObject({
        result: { state: { agent_state: { n } } },
      });
    }
  });

  it('a state route that has answered and then gives only 404 breaks the channel', async () => {
    const { ask } = open();
    const states = [{ n: 1 }];
    answers['/agents/a/state'] = () => states.shift() ?? 404;
    await ask('init');
    await ask('handle', { id: 't', task: {} });
    expect(await ask('handle', { id: 'u', task: {} })).toEqual({ broken: expect.stringContaining('status 404') });
  });

  it('a state route that gives only 503 after a task breaks the channel', async () => {
    const { ask } = open();
    answers['/agents/a/state'] = 503;
    await ask('init');
    expect(await ask('handle', { id: 't', task: {} })).toEqual({ broken: expect.stringContaining('status 503') });
  });

  it.each([404, 405, 501])('an agent keeps its state in a container without a state route (%i)', async (status) => {
    const { ask } = open();
    answers['/agents/a/state'] = status;
    await ask('restore', { state: { container_id: 'there', agent_state: { n: 1 } } });
    for (const task of [{}, checkpointTasks.fetch]) {
      expect(await ask('handle', { id: 't', task })).toMatchObject({ result: { state: { agent_state: { n: 1 } } } });
    }
  });

  it('a 404 for the first state of an agent does not keep later states from being taken', async () => {
    const { ask } = open();
    await ask('init');
    await ask('handle', { id: 't', task: {} });
    answers['/agents/a/state'] = { n: 2 };
    expect(await ask('handle', { id: 'u', task: {} })).toMatchObject({ result: { state: { agent_state: { n: 2 } } } });
  });

  it('an agent that is stopped during its deployment is stopped in the container after that', async () => {
    const { ask, end } = open();
    const ended = Promise.withResolvers<void>();
    let pathsDuringDeployment: string[] = [];
    answers['/agents/deploy'] = async () => {
      ended.resolve(end());
      // A stop that was sent at once would arrive before this later request.
      await open().ask('ping');
      pathsDuringDeployment = paths();
      return { success: true };
    };
    void ask('init');
    await ended.promise;
    expect(paths()).toEqual(['/agents/deploy', '/health', '/agents/a/stop']);
    expect(pathsDuringDeployment).toEqual(['/agents/deploy', '/health']);
  });

  it('an agent whose deployment was refused is not stopped', async () => {
    const { ask, end } = open();
    answers['/agents/deploy'] = { success: false };
    await ask('init');
    await end();
    expect(paths()).toEqual(['/agents/deploy']);
  });

  it('an agent that stays in its container under another host is not stopped', async () => {
    const { ask, end } = open({ isNeeded: true });
    await ask('init');
    await end();
    expect(paths()).toEqual(['/agents/deploy']);
  });

  it('a container that is unhealthy, or outside the allowed networks, breaks the channel (fault 7)', async () => {
    expect(await open({ networks: ['127.0.0.2'] }).ask('init')).toHaveProperty('broken');
    expect(calls).toEqual([]);
    expect(await open().ask('ping')).toEqual({ broken: 'container here: it answers /health with status 404' });
  });
});
