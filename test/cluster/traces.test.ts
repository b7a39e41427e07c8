import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { FleetNode } from '../../docker/fleet.ts';
import { findPython } from '../python.ts';
import { type Collected, Collector } from './harness/collector.ts';
import { settled } from './harness/storm.ts';
import { leaderOf, Testbed } from './harness/testbed.ts';

const python = findPython();
const secret = 'key-of-the-collector';
const patiently = { timeout: 30_000, interval: 50 };

/** Calls a service with its trace context, sends what its task lists, and sets a timer when a reply comes. */
const deskSource = `
export default {
  init: () => ({}),
  async handle(state, { call, send = [], reply, refuse }, { traceparent, tracestate = '' }) {
    if (refuse) throw new Error('a secret of the user');
    if (call) await fetch(call, { headers: { traceparent, tracestate } });
    return { state, result: traceparent, send, timers: reply ? [{ name: 'later', afterMs: 1, task: {} }] : [] };
  },
};`;

const pricerSource = `${readFileSync(new URL('../../examples/trading-python/conclave_agent.py', import.meta.url), 'utf8')}
import urllib.request

class Pricer(Agent):
    def handle(self, task):
        urllib.request.urlopen(urllib.request.Request(task["call"], headers=self.trace_headers)).read()

run(Pricer())
`;

/** The service that agents call. It answers when the test lets it, which keeps a task running until then. */
const calls = new Map<string, { headers: IncomingHttpHeaders; answer(): void }>();
const service = createServer(({ url = '', headers }, response) => {
  calls.set(url, { headers, answer: () => response.end() });
});
const urlOf = (path: string): string => `http://127.0.0.1:${(service.address() as AddressInfo).port}${path}`;
const called = (path: string) => vi.waitUntil(() => calls.get(path), patiently);

const collector = new Collector();
let testbed: Testbed;

const clientSpan = 'c1'.repeat(8);
function newTrace(flags = '01'): { traceId: string; traceparent: string } {
  const traceId = randomBytes(16).toString('hex');
  return { traceId, traceparent: `00-${traceId}-${clientSpan}-${flags}` };
}

function post({ admin }: FleetNode, path: string, body: object, headers: object = {}): Promise<Response> {
  return fetch(`${admin}/api/v1/cluster${path}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${testbed.token}`, 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
}

const giveDesk = (node: FleetNode, task: object, headers?: object): Promise<Response> =>
  post(node, '/agents/desk/tasks', { ttl_ms: 60_000, ...task }, headers);

const nodeOf = (span: Collected | undefined): unknown => span?.attributes['service.instance.id'];
const headerOf = (span: Collected | undefined): string => `00-${span?.traceId}-${span?.spanId}-01`;

/** The spans below a parent, one indented line each. A span whose parent did not arrive is missing. */
function outline(spans: readonly Collected[], parent: string | undefined, indent = ''): string[] {
  const lineOf = (span: Collected): string => {
    const { 'conclave.interrupted': interrupted, 'error.type': error } = span.attributes;
    return `${indent}${span.name} @${nodeOf(span)}${interrupted ? ' interrupted' : ''}${error ? ` ${error}` : ''}`;
  };
  const children = spans.filter((span) => span.parentSpanId === parent);
  return children.flatMap((span) => [lineOf(span), ...outline(spans, span.spanId, `${indent}  `)]);
}

async function untilOutline(traceId: string, lines: readonly string[]): Promise<void> {
  const seen = () => outline(collector.trace(traceId), clientSpan);
  await expect.poll(seen, patiently).toEqual(expect.arrayContaining([...lines]));
}

/** The host of the desk, and the two other nodes. */
async function places(): Promise<[FleetNode, FleetNode, FleetNode]> {
  const host = (await testbed.status()).agents.find(({ id }) => id === 'desk')?.host_name;
  const nodes = testbed.nodes.toSorted((a, b) => Number(b.name === host) - Number(a.name === host));
  return nodes as [FleetNode, FleetNode, FleetNode];
}

const tasksRoute = 'POST /api/v1/cluster/agents/:agent/tasks';

describe('a cluster that sends traces to a collector', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    await once(service.listen(0, '127.0.0.1'), 'listening');
    vi.stubEnv('OTEL_EXPORTER_OTLP_ENDPOINT', await collector.listen());
    vi.stubEnv('OTEL_EXPORTER_OTLP_HEADERS', `authorization=Bearer%20${secret}`);
    vi.stubEnv('OTEL_SERVICE_NAME', 'shop');
    vi.stubEnv('OTEL_BSP_SCHEDULE_DELAY', '50');
    if (python !== undefined) vi.stubEnv('CONCLAVE_INTERPRETERS', `python3=${python.program}`);
    testbed = await Testbed.open('processes');
    await testbed.up(3);
    await testbed.tolerateStalls();
    await testbed.ask('POST', '/agents/deploy', { agent_type: 'desk', name: 'desk', source: deskSource });
    await settled(testbed, 1);
  }, 240_000);

  afterAll(async () => {
    await testbed?.close();
    collector.close();
    service.close();
    service.closeAllConnections();
    vi.unstubAllEnvs();
  }, 60_000);

  test.skipIf(python === undefined)(
    'a task has one connected trace across two moves and a message to an agent in Python, where there is python3',
    async () => {
      const code = { runtime: 'process', source: pricerSource, interpreter: 'python3' };
      await testbed.ask('POST', '/agents/deploy', { agent_type: 'pricer', name: 'pricer', ...code });
      const pricerHost = (await settled(testbed, 2)).agents.find(({ id }) => id === 'pricer')?.host_name;
      const [first, second, third] = await places();
      const read = async (path: string) => JSON.stringify((await testbed.call(first.admin, path)).body);

      // The task waits at the first host, behind another one, until the agent moves.
      const busy = giveDesk(first, { id: 'busy', payload: { call: urlOf('/busy') } });
      const busyCall = await called('/busy');
      const moved = post(first, '/agents/desk/migrate', { target: second.name });
      await expect.poll(() => read('/agents/desk'), patiently).toContain('"waits_for_task":"busy"');
      const { traceId, traceparent } = newTrace();
      const send = [{ to: 'pricer', task: { call: urlOf('/price') }, reply: true }];
      const order = giveDesk(third, { id: 'order', payload: { send } }, { traceparent, tracestate: 'shop=7' });
      await expect.poll(() => read('/agents/desk/tasks'), patiently).toContain('"order"');
      busyCall.answer();
      const [answer] = await Promise.all([order, busy, moved]);

      // The agent moves again while its message is in the mailbox.
      const priceCall = await called('/price');
      expect((await post(first, '/agents/desk/migrate', { target: third.name })).ok).toBe(true);
      await vi.waitUntil(async () => (await places())[0] === third, patiently);
      priceCall.answer();

      await untilOutline(traceId, [
        `${tasksRoute} @${third.name}`,
        `  task desk @${first.name} interrupted`,
        `  task desk @${second.name}`,
        `    process desk @${second.name}`,
        `      send pricer @${third.name}`,
        `      task pricer @${pricerHost}`,
        `        process pricer @${pricerHost}`,
        `        replicate pricer @${pricerHost}`,
        `      task desk @${third.name}`,
        `        process desk @${third.name}`,
        `        replicate desk @${third.name}`,
        `    replicate desk @${second.name}`,
      ]);
      const unconnected = () => collector.trace(traceId).length - outline(collector.trace(traceId), clientSpan).length;
      await expect.poll(unconnected, patiently).toBe(0);

      const find = (name: string, node: unknown) =>
        collector.trace(traceId).find((span) => span.name === name && nodeOf(span) === node);
      expect(answer.headers.get('traceparent')).toBe(headerOf(find(tasksRoute, third.name)));
      expect(await answer.json()).toMatchObject({ result: headerOf(find('process desk', second.name)) });
      const pricing = find('process pricer', pricerHost);
      expect(priceCall.headers).toMatchObject({ traceparent: headerOf(pricing), tracestate: 'shop=7' });
      expect(pricing?.attributes).toMatchObject({
        'service.name': 'shop',
        'messaging.system': 'conclave',
        'messaging.operation.name': 'process',
        'messaging.destination.name': 'pricer',
      });
      expect(find('replicate desk', second.name)?.events.map(({ name }) => name)).toContain('conclave.stored');

      const setter = find('process desk', third.name)?.spanId;
      const isTimer = ({ parentSpanId, links }: Collected) => parentSpanId === undefined && links[0]?.spanId === setter;
      const timer = await vi.waitUntil(() => collector.spans.find(isTimer), patiently);
      expect(timer.traceId).not.toBe(traceId);
    },
  );

  test('the trace of a command leads from a follower to the leader and its log', async () => {
    const leader = await leaderOf(testbed);
    const follower = testbed.nodes.find(({ name }) => name !== leader) as FleetNode;
    const { traceId, traceparent } = newTrace();
    await post(follower, '/agents/deploy', { agent_type: 'trading', name: 'trader' }, { traceparent });
    await untilOutline(traceId, [
      `POST /api/v1/cluster/agents/deploy @${follower.name}`,
      `  perform deploy @${leader}`,
      `    commit agentsCreate @${leader}`,
    ]);
  });

  test('the spans of a refused task in a stream have the code of the error and not its text', async () => {
    const [host] = await places();
    const { traceId, traceparent } = newTrace();
    const answer = await giveDesk(host, { payload: { refuse: true } }, { traceparent, accept: 'text/event-stream' });
    expect(await answer.text()).toContain('a secret of the user');
    expect(answer.headers.get('traceparent')).toContain(traceId);
    await untilOutline(traceId, [`  task desk @${host.name} taskFailed`, `    process desk @${host.name} taskFailed`]);
    expect(JSON.stringify(collector.spans)).not.toContain('a secret of the user');
  });

  test('a trace that is not sampled reaches the agent and leaves no spans, and an invalid one is replaced', async () => {
    const [host] = await places();
    const unsampled = newTrace('00');
    const quiet = await giveDesk(host, { payload: {} }, { traceparent: unsampled.traceparent });
    expect(await quiet.json()).toMatchObject({ result: expect.stringMatching(`^00-${unsampled.traceId}-.{16}-00$`) });
    const invalid = newTrace('1');
    const answer = await giveDesk(host, { payload: {} }, { traceparent: invalid.traceparent, tracestate: 'shop=7' });
    const [, traceId = ''] = answer.headers.get('traceparent')?.split('-') ?? [];
    expect(traceId).not.toBe(invalid.traceId);
    await expect.poll(() => outline(collector.trace(traceId), undefined), patiently).toHaveLength(4);
    expect(collector.trace(traceId).filter(({ traceState }) => traceState)).toEqual([]);
    expect(collector.trace(unsampled.traceId)).toEqual([]);
  });

  test('tasks go on while the collector refuses or hangs, and the log has a warning without the secret', async () => {
    const [host] = await places();
    expect(collector.exports[0]?.authorization).toBe(`Bearer ${secret}`);
    collector.behaviour = 'refuses';
    expect((await giveDesk(host, { payload: {} })).status).toBe(200);
    const log = () => testbed.fleet.logs(host.name, 1_000);
    await expect.poll(log, patiently).toMatch(/Spans are lost: the collector at \S+ did not take them \(401\)/);
    expect(await log()).not.toContain(secret);
    collector.behaviour = 'hangs';
    const before = collector.exports.length;
    while (collector.exports.length === before) expect((await giveDesk(host, { payload: {} })).status).toBe(200);
    for (const node of testbed.nodes) expect((await giveDesk(node, { payload: {} })).status).toBe(200);
  });
});
