import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { AuditAnswer } from '../../../node/features/observability/http.ts';
import { freePorts } from '../../ports.ts';
import { findPython } from '../../python.ts';
import { Testbed } from '../harness/testbed.ts';

const python = findPython()?.program ?? '';
const login = 'admin@trading.system';
const passwords = { scripts: 'for the scripts', sites: 'for the containers' };
const children: ChildProcess[] = [];
let testbed: Testbed;
let redisUrl: string;

/** A line that an agent container printed. */
type Said = { event: string; container_id?: string; status?: number };
type Container = { child: ChildProcess; port: number; said: Said[]; id(): string };

const argumentsOf = (script: string): string[] => ['-B', '-S', join(import.meta.dirname, script)];
const adminOf = (node: number): string => testbed.nodes[node]?.admin ?? '';

function start(script: string, env: Record<string, string> = {}) {
  const child = spawn(python, argumentsOf(script), { env, stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  return { child, lines: createInterface(child.stdout) };
}

/** Runs a client against the second node, and returns its lines. Rejects if one of its steps fails. */
async function runClient(script: string, ...given: string[]): Promise<string[]> {
  const env = { CENTRAL_MANAGER_URL: adminOf(1), ADMIN_PASSWORD: passwords.scripts };
  const { stdout } = await promisify(execFile)(python, [...argumentsOf(script), ...given], { env });
  return stdout.trimEnd().split('\n');
}

async function startContainer(name: string, heartbeatS: number, password = passwords.sites): Promise<Container> {
  const port = await freePorts();
  const { child, lines } = start('agent_container.py', {
    CENTRAL_MANAGER_URL: adminOf(0),
    REDIS_URL: redisUrl,
    ADMIN_PASSWORD: password,
    CONTAINER_NAME: name,
    AGENT_ID: name,
    EXTERNAL_IP: '127.0.0.1',
    AGENT_PORT: String(port),
    TEST_HEARTBEAT_S: String(heartbeatS),
  });
  const said: Said[] = [];
  lines.on('line', (line) => said.push(JSON.parse(line)));
  await testbed.until(`${name} listens`, async () => said.length >= 2);
  expect(said.slice(0, 2)).toMatchObject([{ event: 'registered' }, { event: 'listening' }]);
  return { child, port, said, id: () => said.findLast(({ event }) => event === 'registered')?.container_id ?? '' };
}

async function says({ said }: Container, what: object): Promise<void> {
  await expect.poll(() => said, { timeout: 120_000 }).toContainEqual(expect.objectContaining(what));
}

let token = '';

/** Calls a route of the earlier system at the third node, and fails unless it answers with that status. */
async function earlier(method: string, path: string, body?: object, status = 200, bearer = token) {
  const headers = { authorization: `Bearer ${bearer}` };
  const answer = await fetch(`${adminOf(2)}/api/v1${path}`, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  });
  const text = await answer.text();
  expect(answer.status, text).toBe(status);
  return JSON.parse(text);
}

describe.skipIf(python === '')("the earlier system's clients, written anew in Python", () => {
  let sites: Container[];

  beforeAll(async () => {
    testbed = await Testbed.open('processes', { programs: { earlierApi: true, registrantNetworks: ['127.0.0.1'] } });
    const [[port]] = await Promise.all([once(start('redis_stand_in.py').lines, 'line'), testbed.up(3)]);
    redisUrl = `redis://127.0.0.1:${port}`;
    await testbed.ask('POST', '/accounts', { name: login, role: 'admin', password: passwords.scripts });
    await testbed.ask('POST', '/accounts', { name: 'sites', login, role: 'task', password: passwords.sites });
    token = (await earlier('POST', '/auth/login', { email: login, password: passwords.scripts })).access_token;
  });

  afterAll(async () => {
    for (const child of children) child.kill('SIGKILL');
    await testbed.close();
  });

  test('the scripts for integration, networks and sites get what they expect', async () => {
    sites = await Promise.all([startContainer('site-1', 30), startContainer('site-2', 30, passwords.scripts)]);
    expect(await runClient('other_clients.py')).toHaveLength(5);
  });

  test('an agent container registers, beats, gets an agent and a task, dies, and its agent is elsewhere', async () => {
    const doomed = await startContainer('doomed', 0.2);
    expect(doomed.id()).toMatch(/^doomed-\d{14}$/);
    await says(doomed, { event: 'heartbeat', status: 200, answer: { status: 'acknowledged' } });
    const config = { agent_type: 'risk', agent_config: { limit: 5 } };
    // Fault 13: the heartbeat has not erased the memory limit.
    const wish = { ...config, preferred_container: doomed.id(), constraints: { min_memory: 2 * 1024 ** 3 } };
    const deployed = await earlier('POST', '/cluster/agents/deploy', wish);
    const agent = deployed.agent_id;
    expect(deployed).toMatchObject({ container_name: 'doomed', deployment_details: { message: 'Agent deployed' } });
    const task = (type: string) => testbed.ask('POST', `/agents/${agent}/tasks`, { payload: { type } }, 120_000);
    expect(await task('first')).toMatchObject({ result: { status: 'completed', result: { task_type: 'first' } } });
    await says(doomed, { event: 'task' });

    doomed.child.kill('SIGKILL');
    await once(doomed.child, 'exit');
    expect(await task('second')).toMatchObject({ result: { result: { task_type: 'second' } } });
    const { container_id: place } = await earlier('GET', `/cluster/agents/${agent}/deployment`);
    const order = { ...config, agent_id: agent, migration: true, previous_container: doomed.id() };
    await says(sites.find(({ id }) => id() === place) as Container, { order: expect.objectContaining(order) });
    await earlier('DELETE', `/cluster/containers/${doomed.id()}`);
  });

  test('a container that is deleted loses its agents to others, and returns after the 403 (faults 11, 14)', async () => {
    const container = await startContainer('returning', 0.2);
    const first = container.id();
    const wish = { agent_type: 'risk', preferred_container: first };
    const { agent_id: agent } = await earlier('POST', '/cluster/agents/deploy', wish);
    container.child.kill('SIGSTOP');
    expect(await earlier('DELETE', `/cluster/containers/${first}`)).toMatchObject({ success: true });
    const others = sites.map(({ id }) => id());
    await testbed.until('the agent is elsewhere', async () =>
      others.includes((await earlier('GET', '/cluster/agents/deployments'))[agent]),
    );
    container.child.kill('SIGCONT');
    await says(container, { event: 'heartbeat', status: 403 });
    await testbed.until(
      'it has registered again',
      async () => container.said.filter(({ event }) => event === 'registered').length === 2,
    );
    const again = await earlier('POST', '/cluster/agents/deploy', { ...wish, preferred_container: container.id() });
    expect(again.container_id).toBe(container.id());
  });

  test('the demo client passes its seven steps', async () => {
    // The script registers the address of a running container, which only that container's account may do.
    const { port } = sites[1] as Container;
    const steps = await runClient('demo.py', '127.0.0.1', String(port));
    expect(steps.map((line) => line[0]).join('')).toBe('1234567');
  });

  test('the visualiser draws the containers with their health and load', async () => {
    const picture = await runClient('visualiser.py');
    expect(picture[0]).toBe('Cluster: 5 of 5 containers active');
    expect(picture).toContainEqual(expect.stringMatching(/^ {2}returning: green, cpu 20 %, memory 30 %, \d+ agents$/));
    expect(picture.slice(-3)).toEqual([
      'Agents: 16',
      'Discovery: stopped, last scan Never',
      'Messages: 1 sent, 1 routed',
    ]);
  });

  test("no account speaks for another one's container, or takes its address (fault 3)", async () => {
    const [ofSites, ofScripts] = sites as [Container, Container];
    const id = ofSites.id();
    await earlier('POST', `/cluster/containers/${id}/heartbeat`, { container_id: id, health_score: 0 }, 403);
    const neighbour = { container_name: 'thief', host_address: '127.0.0.1', api_port: ofSites.port };
    await earlier('POST', '/cluster/containers/register', neighbour, 400);
    const { access_token: site } = await earlier('POST', '/auth/login', { email: login, password: passwords.sites });
    const message = (from: string) =>
      `/cluster/communication/message?source_container=${from}&target_container=&message_type=event`;
    await earlier('POST', message(ofScripts.id()), {}, 403, site);
    expect(await earlier('POST', message(id), {}, 200, site)).toEqual({ message_id: 'event_broadcast' });
    await earlier('DELETE', `/cluster/containers/${ofScripts.id()}`, undefined, 403, site);
  });

  test('an address outside the allowed networks is refused (fault 7)', async () => {
    const outside = { container_name: 'outside', host_address: '127.0.0.2' };
    const { detail } = await earlier('POST', '/cluster/containers/register', outside, 400);
    expect(detail).toContain('CONCLAVE_REGISTRANT_NETWORKS');
  });

  test('a minimum that no container has is refused, and leaves no agent', async () => {
    const before = await earlier('GET', '/cluster/agents/deployments');
    await earlier(
      'POST',
      '/cluster/agents/deploy',
      { agent_type: 'big', constraints: { min_memory: 2 ** 32 + 1 } },
      400,
    );
    expect(await earlier('GET', '/cluster/agents/deployments')).toEqual(before);
  });

  test("the audit trail has the accounts' names", async () => {
    const { entries } = (await testbed.call(adminOf(0), '/audit?limit=1000')).body as AuditAnswer;
    const changes = entries.map(({ kind, requester }) => `${requester?.name}: ${kind}`);
    expect(changes).toEqual(
      expect.arrayContaining(['operator: accountAdded', 'sites: registrantAdded', `${login}: agentsCreated`]),
    );
  });

  test('the token of a login works at a node that has restarted, and ends with its account', async () => {
    await testbed.fleet.kill('node-3');
    await testbed.up(3);
    await earlier('GET', '/cluster/status');
    await testbed.ask('DELETE', `/accounts/${login}`);
    await earlier('GET', '/cluster/status', undefined, 401);
  });
});
