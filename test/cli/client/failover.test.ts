import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../node/cli/client/client.ts';
import { CallRefused, ClusterUnreachable } from '../../../node/cli/output/command-error.ts';
import { eventLine, followEvents } from '../../../node/features/observability/cli.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { type OperationType } from '../../../node/kernel/interface/operation.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../../fixtures/memory-node.ts';
import { makeToken } from '../../fixtures/tokens.ts';
import { freePorts } from '../../ports.ts';
import { Printed, run } from '../run.ts';

/** Nothing listens there. */
const port = await freePorts(2);
const [nowhere, alsoNowhere] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
let cluster: MemoryCluster;
let first: MemoryNode;
let second: MemoryNode;
const strange: Server[] = [];

beforeEach(async () => {
  cluster = await MemoryCluster.start({ nodes: 2, agents: ['a'] });
  [first, second] = [cluster.node(1), cluster.node(2)];
  await second.api.routes();
});
afterEach(() => {
  for (const server of strange.splice(0)) {
    server.closeAllConnections();
    server.close();
  }
});

/** A node that reports itself ready and then hangs with open connections. */
async function paused(): Promise<{ url: string; asked: string[] }> {
  const asked: string[] = [];
  const server = createServer((request, response) => {
    asked.push(`${request.method} ${request.url}`);
    if (request.url === '/health/ready') response.end('{}');
  });
  strange.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, asked };
}

const client = async (urls: readonly string[], giveUpAfterMs = 60_000) =>
  new Client(urls, await makeToken(), { giveUpAfterMs, watchIntervalMs: 30, probeTimeoutMs: 200, pauseMs: 10 });

/** For nodes that answer or refuse connections. On a busy machine, a short health check would give up a healthy one. */
const patientClient = async (urls: readonly string[]) =>
  new Client(urls, await makeToken(), { probeTimeoutMs: 60_000, pauseMs: 10 });

const taskIds = (asked: readonly Operation[]): string[] => asked.flatMap((o) => (o.type === 'task' ? [o.task] : []));

/** On a busy machine, a node may fail a health check and get the task once more. */
const differentTasks = (node: MemoryNode): Set<string> => new Set(taskIds(node.asked));

/** Lets `first` do an operation, or something else, and close its API before the answer. Clients try it first, and then `second`. */
function loseAnswerTo(type: OperationType, instead?: () => Promise<unknown>): void {
  first.intercepts[type] = async (_: unknown, real: () => Promise<unknown>) => {
    await (instead ?? real)();
    void first.api.close();
    return new Promise<never>(() => {});
  };
  second.readiness = { ready: false, reason: 'not yet' };
}

const webOf = (replicas: number) => cluster.call('PUT', '/groups/web', { type: 'counter', replicas });

describe('requests of a command', () => {
  it('a command skips a node that is down', async () => {
    const { code } = await run([nowhere, second.url], 'task', 'a', '1');
    expect(code).toBe(0);
    expect(second.asked).toHaveLength(1);
  });

  it('a command prefers a node that is ready', async () => {
    first.readiness = { ready: false, reason: 'it hears no leader' };
    expect((await run([first.url, second.url], 'status')).code).toBe(0);
    expect([first.asked.length, second.asked.length]).toEqual([0, 1]);
  });

  it('a command asks a node that is not ready if there is no other', async () => {
    first.readiness = { ready: false, reason: 'it hears no leader' };
    expect((await run([nowhere, first.url], 'status')).code).toBe(0);
  });

  it('a task goes to the next node under the same id if the first one cannot take it now', async () => {
    for (const node of [first, second]) {
      node.intercepts.task = ({ agent }, real) =>
        first.asked.length + second.asked.length < 4 ? errors.agentNotReady({ agent }) : real();
    }
    const made = await patientClient([first.url, second.url]);
    expect(await made.post('/agents/a/tasks', { payload: 1 })).toMatchObject({ result: { totalCount: 0 } });
    const ids = [...taskIds(first.asked), ...taskIds(second.asked)];
    expect(ids).toHaveLength(4);
    expect(new Set(ids).size).toBe(1);
    expect(taskIds(first.asked)).toHaveLength(2);
  });

  it('a task is sent again under the same id when the node dies during it', async () => {
    loseAnswerTo('task');
    const made = await patientClient([first.url, second.url]);
    expect(await made.post('/agents/a/tasks', { payload: { add: 1 } })).toMatchObject({ result: { totalCount: 1 } });
    expect(differentTasks(second)).toEqual(differentTasks(first));
    expect(differentTasks(second).size).toBe(1);
  });

  it('a command leaves a node that hangs with open connections', async () => {
    const still = await paused();
    second.readiness = { ready: false, reason: 'not yet' };
    const made = await client([still.url, second.url]);
    expect(await made.get('/agents/a')).toMatchObject({ id: 'a' });
    expect(still.asked).toContain('GET /api/v1/cluster/agents/a');
  });

  it('a deletion succeeds if the attempt without an answer has done it', async () => {
    loseAnswerTo('delete');
    expect(await (await patientClient([first.url, second.url])).delete('/agents/a')).toEqual({ agent: 'a' });
    await expect((await patientClient([second.url])).delete('/agents/a')).rejects.toBeInstanceOf(CallRefused);
  });

  it('the outcome of scaling a group is unknown if the answer was lost and the group has changed', async () => {
    await webOf(5);
    loseAnswerTo('scaleGroup', () => webOf(9));
    const scaled = (await patientClient([first.url, second.url])).put('/groups/web?if-replicas=5', { replicas: 8 });
    await expect(scaled).rejects.toMatchObject({ body: { code: 'outcomeUnknown', details: { replicas: 9 } } });
    const refused = (await patientClient([second.url])).put('/groups/web?if-replicas=5', { replicas: 8 });
    await expect(refused).rejects.toMatchObject({ body: { code: 'groupChanged' } });
  });

  it('a task is sent again under the same id if the node closed the connection as it arrived', async () => {
    first.intercepts.task = () => errors.requestIncomplete({ withinMs: 30_000 });
    second.readiness = { ready: false, reason: 'not yet' };
    const made = await patientClient([first.url, second.url]);
    expect(await made.post('/agents/a/tasks', { payload: 1 })).toMatchObject({ agent: 'a' });
    expect(differentTasks(second)).toEqual(differentTasks(first));
    expect(differentTasks(second).size).toBe(1);
  });

  it('a final refusal is not retried', async () => {
    const { code, err } = await run([first.url, first.url], 'task', 'a', '{"fail":"no"}');
    expect([code, err]).toEqual([1, expect.stringContaining('taskFailed: ')]);
    expect(first.asked).toHaveLength(1);
  });

  it('the exit code is 3 if no node answers in time, and the nodes are named', async () => {
    const { code, err } = await run([nowhere, alsoNowhere], 'status', '--timeout', '1');
    expect([code, err]).toEqual([3, expect.stringContaining(`No node answers at ${nowhere}, ${alsoNowhere}`)]);
  });

  it('an unknown outcome is reported as such, with how to repeat the task safely', async () => {
    for (const command of ['task', 'publish']) {
      const never = await run([nowhere], command, 'a', '1', '--timeout', '1', '--ttl-ms', '100');
      expect(never.err).toMatch(
        /Nothing was changed\. .* If you send it again with "--id [-0-9a-f]{36}", it takes effect once/,
      );
    }
    const { url } = await paused();
    const cut = await run([url], 'task', 'a', '1', '--id', 'order-1', '--timeout', '1', '--ttl-ms', '100');
    expect([cut.code, cut.err]).toEqual([
      3,
      expect.stringMatching(/It is not known whether the request took effect\. .*--id order-1"/),
    ]);
  });

  it('a task that may have been accepted meanwhile is not reported as refused', async () => {
    let asked = 0;
    first.intercepts.task = () => {
      asked += 1;
      return asked === 1 ? errors.backlogFull({ what: 'tasks', max: 10, retryAfterMs: 10 }) : new Promise(() => {});
    };
    const args = ['task', 'a', '1', '--id', 'order-2', '--timeout', '1', '--ttl-ms', '100'];
    const { code, err } = await run([first.url], ...args);
    expect([code, err]).toEqual([1, expect.stringMatching(/^outcomeUnknown: .*was refused: .*--id order-2"/)]);
  });

  it('the outcome of cancelling a move is unknown if the answer was lost and there is no move any more', async () => {
    await cluster.hang('a');
    const target = (await cluster.agent('a')).host === first.id ? 'node-2' : 'node-1';
    await cluster.call('POST', '/agents/a/migrate', { target, wait: false });
    loseAnswerTo('cancelMigration', () => cluster.call('DELETE', '/agents/a/migration'));
    const made = await patientClient([first.url, second.url]);
    await expect(made.delete('/agents/a/migration')).rejects.toMatchObject({ body: { code: 'outcomeUnknown' } });
  });

  it('a refusal is reported as such if nothing was sent before', async () => {
    await webOf(9);
    const made = await patientClient([nowhere, second.url]);
    const scaled = made.put('/groups/web?if-replicas=5', { replicas: 8 });
    await expect(scaled).rejects.toMatchObject({ body: { code: 'groupChanged' } });
  });

  it('a command contacts only the nodes that it was given', async () => {
    for (const args of [
      ['kv', 'delete', '../cluster/agents/a'],
      ['forks', 'a', '--delete', '..'],
      ['delete', '.'],
      ['kv', 'get', 'a//b'],
    ]) {
      expect(await run([first.url], ...args)).toMatchObject({
        code: 2,
        err: expect.stringContaining('cannot be a name'),
      });
    }
    expect(first.asked).toEqual([]);
  });

  it('the answer of a node is printed even if there was no time for another attempt', async () => {
    const why = 'it is stuck';
    let asked = 0;
    first.intercepts.state = ({ agent }) => {
      asked += 1;
      return asked === 1 ? errors.agentNotReady({ agent, why }) : new Promise(() => {});
    };
    const { code, err } = await run([first.url], 'state', 'x', '--timeout', '1');
    expect([code, err]).toEqual([1, expect.stringContaining('"x" does not answer: it is stuck')]);
  });

  it('a node that takes longer than the time limit is not reported as down', async () => {
    first.intercepts.state = () => new Promise(() => {});
    const { code, err } = await run([first.url], 'state', 'x', '--timeout', '1');
    expect([code, err]).toEqual([3, expect.stringMatching(/\(the time limit was reached; --timeout allows more\)/)]);
    expect(err).toMatch(/^No answer came from .* The nodes may be busy\./);
  });

  it('the exit code is 3 if no node knows a leader, and 1 if only the agent is not ready', async () => {
    first.intercepts.deploy = () => errors.leaderUnknown({});
    const leaderless = await run([first.url], 'deploy', 'x', '--timeout', '1');
    expect([leaderless.code, leaderless.err]).toEqual([3, expect.stringContaining('leaderUnknown: ')]);
    const keys = first.asked.map((o) => (o.type === 'deploy' ? o.request : ''));
    expect(keys.length).toBeGreaterThan(1);
    expect(new Set(keys).size).toBe(1);
    first.intercepts.state = ({ agent }) => errors.agentNotReady({ agent });
    expect((await run([first.url], 'state', 'x', '--timeout', '1')).code).toBe(1);
  });

  it('a command reports that another program listens on the port', async () => {
    let answered = 0;
    const server = createServer((_request, response) => response.writeHead(answered).end('<html>'));
    strange.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    for (const status of [404, 200]) {
      answered = status;
      const { code, err } = await run([`http://127.0.0.1:${(server.address() as AddressInfo).port}`], 'status');
      expect([code, err]).toEqual([
        1,
        expect.stringContaining(`answered with status ${status}, but not as a Conclave node does`),
      ]);
    }
  });
});

describe('events', () => {
  it('events prints a line for each stored event', async () => {
    const { index } = (await cluster.events()).findLast(({ kind }) => kind === 'agentActive') ?? { index: 0 };
    const { code, out } = await run([first.url], 'events');
    expect(code).toBe(0);
    expect(out).toMatch(new RegExp(`^[\\d-]{10} [\\d:]{8}\\.\\d{3} info +${index} agentActive +a .*$`, 'm'));
    expect(out).toMatch(/^\S+ \S+ info +clusterFounded +cluster \S+ founded$/m);
    const { json } = await run([first.url], 'events', '--since', `${index - 1}`, '--json');
    expect(json()).toMatchObject({ events: [{ kind: 'agentActive' }] });
    expect((await run([first.url], 'events', '--since', '999')).out).toBe('There are no such events.\n');
    await cluster.add({});
    await cluster.lose(2);
    const warnings = (await run([first.url], 'events', '--level', 'warn')).out;
    expect(warnings).toMatch(/^\S+ \S+ warn +\d+ memberDead/m);
    expect(warnings).not.toContain(' info ');
  });

  it('events prints "time unknown" for an event without a time', () => {
    const event = { index: 3, kind: 'votersChanged', text: 'voters: a', details: {} };
    expect(eventLine({ ...event, at_ms: null, level: 'info' })).toMatch(
      /^time unknown +info +3 votersChanged +voters: a$/,
    );
  });

  it('events keeps each event on its line, whatever an agent wrote', () => {
    const line = eventLine({
      index: 3,
      at_ms: 1,
      level: 'warn',
      kind: 'agentFailed',
      text: 'a failed:\n\u001b[2Jx',
      details: {},
    });
    expect(line).toMatch(/agentFailed +a failed: {2}\[2Jx$/);
  });

  it('events --follow continues with another node after the last event when one dies', async () => {
    const out = new Printed();
    const abort = new AbortController();
    const made = await patientClient([first.url, second.url]);
    const put = async (key: string) => (await second.send('PUT', `/api/v1/kv/${key}`, 'x')).json().index;
    const indexes = [await put('a'), await put('b')];
    second.readiness = { ready: false, reason: 'not yet' };
    const options = { since: indexes[0] - 1, json: true, signal: abort.signal };
    const following = followEvents(made, { out, err: new Printed() }, options);
    await expect.poll(() => out.text.split('\n')).toHaveLength(3);
    await first.api.close();
    indexes.push(await put('c'));
    await expect.poll(() => out.text.split('\n')).toHaveLength(4);
    expect(out.lines.map((line) => (JSON.parse(line) as { index: number }).index)).toEqual(indexes);
    abort.abort();
    await following;
  });

  it('events --follow ends when it is refused or no node answers', async () => {
    const options = { since: 0, json: false, signal: new AbortController().signal };
    const console = { out: new Printed(), err: new Printed() };
    const stranger = new Client([first.url], 'wrong', { pauseMs: 10 });
    await expect(followEvents(stranger, console, options)).rejects.toMatchObject({ body: { code: 'tokenInvalid' } });
    const lost = followEvents(await client([nowhere], 100), console, options);
    await expect(lost).rejects.toBeInstanceOf(ClusterUnreachable);
  });
});
