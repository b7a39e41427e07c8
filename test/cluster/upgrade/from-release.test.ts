import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { ensureOwnBase } from '../../../docker/base-image.ts';
import { connectEngine } from '../../../docker/engine.ts';
import { formats } from '../../../node/host/program.ts';
import { describeWithDocker } from '../../docker-engine.ts';
import { startContainer } from '../../fixtures/container.ts';
import { freePorts } from '../../ports.ts';
import { unpackStored } from '../harness/stored-cluster.ts';
import { Testbed } from '../harness/testbed.ts';
import { request } from '../hub/container.ts';
import { buildRelease, hasRelease } from './programs.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const patient = ['--timeout', '240'];
const polling = { timeout: 120_000, interval: 500 };

const counter = `export default {
  init: () => ({ total: 0, ticks: 0 }),
  handle(state, { add = 0, tick, timers = [] }) {
    const next = { total: state.total + add, ticks: state.ticks + (tick ? 1 : 0) };
    return { state: next, result: { ...next, greeting: process.env.GREETING }, timers };
  },
};`;
const waiting = `import { flow } from 'conclave/flow';
export default flow('patient', async (run) => [await run.step('clock', () => Date.now()), await run.event('go')]);`;
const asker = `export default {
  init: () => null,
  handle: (state, task) => ({ state: task.reply ? task : state, result: state, send: task.send ?? [] }),
};`;

/** The command line of one package, for one cluster on one host. */
class CommandLine {
  readonly #words: string[];
  readonly #home: string;

  constructor(packageDirectory: string, home: string, name: string) {
    this.#words = [join(packageDirectory, 'dist', 'cli.mjs'), '--name', name, '--json'];
    this.#home = home;
  }

  /** The process is killed when its standard error has the text `killAt`. */
  async run(
    args: readonly string[],
    { env = {}, input = '', killAt }: { env?: object; input?: string; killAt?: string } = {},
  ) {
    const { PATH, DOCKER_HOST } = process.env;
    const variables = { PATH, DOCKER_HOST, CONCLAVE_HOME: this.#home, ...env };
    const child = spawn(process.execPath, [...this.#words, ...args], { env: variables });
    child.stdin.on('error', () => {}).end(input);
    const texts = { out: '', all: '' };
    child.stdout.setEncoding('utf8').on('data', (text) => (texts.out += text));
    child.stderr.setEncoding('utf8').on('data', (text) => {
      texts.all += text;
      if (killAt !== undefined && texts.all.includes(killAt)) child.kill('SIGKILL');
    });
    const [code] = await once(child, 'close');
    return { code, out: texts.out, all: texts.all + texts.out };
  }

  /** Runs a command that has to succeed. */
  async json(...args: string[]) {
    const { code, out, all } = await this.run(args);
    if (code !== 0) throw new Error(`conclave ${args.join(' ')}: ${all}`);
    return JSON.parse(out);
  }

  async task(agent: string, payload: object, ...args: string[]) {
    return (await this.json('task', agent, JSON.stringify(payload), ...patient, ...args)).result;
  }
}

async function expectRefusal(cli: CommandLine, args: string[], code: number, text: RegExp, env = {}): Promise<void> {
  expect(await cli.run(args, { env })).toMatchObject({ code, all: expect.stringMatching(text) });
}

let release: string;
let hosts = 0;

async function newHost() {
  const home = await mkdtemp(join(tmpdir(), 'conclave-upgrade-'));
  const name = `upgrade-${process.pid}-${++hosts}`;
  const [old, now] = [release, root].map((from) => new CommandLine(from, home, name)) as [CommandLine, CommandLine];
  onTestFinished(async () => {
    await now.json('down', '--volumes', '--yes');
    await rm(home, { recursive: true });
  });
  const folderWith = async (folder: string, file: string, code: string): Promise<string> => {
    await mkdir(join(home, 'code', folder), { recursive: true });
    await writeFile(join(home, 'code', folder, file), code);
    return join(home, 'code', folder);
  };
  return { old, now, folderWith, port: await freePorts(3) };
}

/** What an upgrade must not change. */
async function identitiesOf(cli: CommandLine) {
  const { cluster, nodes, agents } = await cli.json('status', '--consistency', 'leader');
  const pick = (list: Record<string, unknown>[], ...fields: string[]) =>
    list.map((one) => fields.map((field) => one[field]));
  return { cluster, nodes: pick(nodes, 'id', 'name'), agents: pick(agents, 'id', 'type', 'version', 'status') };
}

async function upgradeWithEverything(kind: 'docker' | 'processes') {
  const host = await newHost();
  const { old, now, folderWith, port } = host;
  const base = kind === 'docker' ? ['--base', await ensureOwnBase(await connectEngine())] : [];
  const { admin } = await old.json('up', '3', `--${kind}`, '--port', `${port}`, '--pull', 'never', ...patient, ...base);
  expect(await old.run(['secret', 'put', 'GREETING', '--type', 'counter'], { input: 'good morning' })).toMatchObject({
    code: 0,
  });
  await old.json('deploy', await folderWith('counter', 'agent.js', counter), '--count', '2', ...patient);
  await old.json('deploy', await folderWith('patient', 'flow.js', waiting), ...patient);
  await old.task('counter-1', { add: 5 }, '--id', 'order-1');
  await old.task('counter-2', { timers: [{ name: 'clock', afterMs: 0, everyMs: 500, task: { tick: true } }] });
  await old.json('kv', 'put', 'colour', 'green');
  const { token } = await old.json('token', '--role', 'task', '--token-name', 'bot');
  const api = async (path: string, body?: object) => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const sent = body && { method: 'POST', body: JSON.stringify(body) };
    const answer = await fetch(`${admin}/api/v1${path}`, { headers, ...sent });
    expect(answer.ok, path).toBe(true);
    return answer.json();
  };
  await api('/flows/patient/runs', { id: 'first' });
  await expect.poll(() => api('/flows/patient/runs/first'), polling).toMatchObject({ status: 'waiting' });
  const waitsSinceMs = Date.now();
  await old.json('nodes', 'wait', ...patient);
  const before = await identitiesOf(old);

  const upgrade = ['upgrade-nodes', '--pull', 'never', ...patient];
  for (const args of [['status'], ['up', '4']]) await expectRefusal(now, args, 1, /another release.*upgrade-nodes/);
  await expectRefusal(now, upgrade, 4, /takes about \d+ s.*--yes/s);
  expect(await now.json(...upgrade, '--dry-run')).toMatchObject({ dry_run: true, downtime_s: expect.any(Number) });

  // A setting that the first new node rejects leaves the cluster with its release.
  const wrong = { CONCLAVE_LOG_LEVEL: 'loud' };
  await expectRefusal(now, [...upgrade, '--yes'], 70, /CONCLAVE_LOG_LEVEL.*former program again/s, wrong);
  await old.json('nodes', 'wait', ...patient);
  await old.task('counter-1', { add: 2 }, '--id', 'order-2');

  await now.run([...upgrade, '--yes'], { killAt: 'node-2: starting' });
  await expectRefusal(now, ['up'], 1, /another release.*upgrade-nodes/);
  const { backup, build } = await now.json(...upgrade);

  await expect.poll(() => identitiesOf(now), polling).toEqual(before);
  const nodes = [1, 2, 3].map(() => ({ status: 'active', program: { build } }));
  await expect.poll(() => now.json('status'), polling).toMatchObject({ nodes, log_version: formats.log });
  expect(await now.task('counter-1', { add: 5 }, '--id', 'order-1')).toMatchObject({ total: 5 });
  expect(await now.task('counter-1', { add: 1 })).toMatchObject({ total: 8, greeting: 'good morning' });
  const { ticks } = await now.task('counter-2', {});
  await expect.poll(async () => (await now.task('counter-2', {})).ticks, polling).toBeGreaterThan(ticks);
  expect((await now.run(['kv', 'get', 'colour'])).out).toMatch(/green/);
  await api('/flows/patient/runs/first/events/go', { id: 'once', value: 7 });
  await expect.poll(() => api('/flows/patient/runs/first'), polling).toMatchObject({ status: 'succeeded' });
  const [stepMs, event] = (await api('/flows/patient/runs/first')).result;
  expect([stepMs <= waitsSinceMs, event], 'the step has not run again').toEqual([true, 7]);

  await expectRefusal(now, ['upgrade-nodes', '--back'], 1, /no previous program/);
  await expectRefusal(now, ['upgrade-nodes', '--to', release], 1, /older protocol/);
  return { ...host, backup };
}

describe.skipIf(!(await hasRelease()))('the upgrade of a running cluster of release 0.1.0', () => {
  beforeAll(async () => {
    release = await buildRelease();
  });

  test('keeps all data of processes, and its backup leads back to that release', async () => {
    const { old, now, port, backup } = await upgradeWithEverything('processes');
    await now.json('up', '4', ...patient);
    await now.json('down', '--volumes', '--yes');
    await old.json('up', '1', '--processes', '--port', `${port}`, ...patient);
    await old.json('restore', backup, ...patient);
    expect(await old.task('counter-1', {})).toMatchObject({ total: 7 });
  });

  test('keeps the messages, ids and answers of the hub and the audit trail, and so does its backup', async () => {
    const { old, now, folderWith, port } = await newHost();
    const up = ['up', '1', '--processes', '--port', `${port}`, ...patient, '--registrant-networks', '127.0.0.1'];
    const { admin } = await old.json(...up);
    let { token } = await old.json('token');
    const api = async (method: string, path: string, body?: object) =>
      (await request(admin, token, method, path, body)).body;
    const { url } = await startContainer({ '/health': {} });
    await api('POST', '/registrants', { name: 'worker', url, lease_ms: 600_000 });
    await old.json('deploy', await folderWith('asker', 'agent.js', asker), ...patient);
    const { id: agent } = (await old.json('status')).agents[0];
    const message = { id: `${Date.now()}-order`, to: { container: 'worker' }, payload: 'order', ttl_ms: 600_000 };
    await api('POST', '/hub/messages', message);
    const payloads = async () =>
      (await api('GET', '/hub/inboxes/worker')).messages?.map(({ payload }: { payload: string }) => payload);
    await expect.poll(payloads, polling).toEqual(['order']);
    await old.task(agent, { send: [{ to: { container: 'worker' }, task: 'question', reply: 1, ttlMs: 600_000 }] });
    await expect.poll(payloads, polling).toEqual(['order', 'question']);
    const { entries } = await api('GET', '/audit');

    const { backup } = await now.json('upgrade-nodes', '--yes', ...patient);
    await expect.poll(payloads, polling).toEqual(['order', 'question']);
    expect(await api('POST', '/hub/messages', message)).toMatchObject({ repeated: true });
    for (const receipt of [1, 2]) await api('POST', `/hub/inboxes/worker/messages/${receipt}`, { payload: receipt });
    const answered = await api('GET', `/hub/messages/${message.id}?wait_ms=60000`);
    expect(answered.receivers).toMatchObject([{ state: 'answered', payload: 1 }]);
    await expect.poll(() => now.task(agent, {}), polling).toEqual({ reply: 1, ok: true, result: 2 });
    expect(await api('GET', '/hub/stats')).toMatchObject({ sent: 2, routed: 2, received: 2, waiting: 0 });
    expect((await api('GET', '/audit')).entries).toEqual(expect.arrayContaining(entries));

    await now.json('down', '--volumes', '--yes');
    await now.json(...up);
    await now.json('restore', backup, '--resume', ...patient);
    ({ token } = await now.json('token'));
    await expect.poll(() => api('GET', '/hub/stats'), polling).toMatchObject({ sent: 2, waiting: 2, silent: [] });
    expect((await api('GET', '/audit')).entries).toEqual(expect.arrayContaining(entries));
  });

  describeWithDocker('in containers', () => {
    test('keeps all data', async () => void (await upgradeWithEverything('docker')));
  });

  test('goes host by host, keeps what the old majority writes meanwhile, and gives an exposed API HTTPS', async () => {
    const [first, ...joined] = [await newHost(), await newHost(), await newHost()];
    const place = ({ port }: typeof first) => [
      ...['--processes', '--port', `${port}`, '--join-address', `127.0.0.1:${port + 1}`],
      ...patient,
    ];
    await first.old.json('up', '1', '--expose', ...place(first));
    const { text } = await first.old.json('invite', '--uses', '2');
    for (const [at, host] of joined.entries())
      await host.old.json('join', text, '--node-name', `host-${at + 2}`, ...place(host));
    await expect
      .poll(() => first.old.json('nodes'), polling)
      .toMatchObject({ nodes: [1, 2, 3].map(() => ({ voter: true })) });
    await first.old.json('deploy', await first.folderWith('counter', 'agent.js', counter), '--count', '1', ...patient);
    await first.old.task('counter-1', { add: 5 });
    await first.old.json('nodes', 'wait', ...patient);
    const { token } = await first.old.json('token');
    const before = await identitiesOf(first.old);

    expect(await first.now.json('upgrade-nodes', '--yes')).toMatchObject({
      other_members: ['host-2', 'host-3'],
      https: { fingerprint: expect.any(String) },
    });
    await joined[0]?.old.task('counter-1', { add: 2 }, '--token', token);
    for (const { now } of joined) {
      await expectRefusal(now, ['join'], 1, /another release/);
      expect(await now.json('upgrade-nodes', '--yes')).toMatchObject({ backup: null });
    }

    await first.now.json('nodes', 'wait', ...patient);
    await expect.poll(() => identitiesOf(first.now), polling).toEqual(before);
    expect((await first.now.json('nodes')).nodes).toContainEqual(
      expect.objectContaining({ name: 'node-1', admin: expect.stringMatching(/^https:/) }),
    );
    expect(await first.now.task('counter-1', {})).toMatchObject({ total: 7 });
  });
});

test('the stopped nodes of the first release are started by "upgrade-nodes --no-backup", and not by "up"', async () => {
  const story = async (testbed: Testbed): Promise<void> => {
    expect(await testbed.conclave('up')).toMatchObject({ code: 1, err: expect.stringContaining('upgrade-nodes') });
    expect(await testbed.conclave('upgrade-nodes', '--yes')).toMatchObject({
      code: 1,
      err: expect.stringContaining('--no-backup'),
    });
    // The stored path of the interpreter does not exist here. The second run corrects that setting.
    expect(await testbed.conclave('upgrade-nodes', '--yes', '--no-backup', ...patient)).toMatchObject({ code: 70 });
    vi.stubEnv('CONCLAVE_INTERPRETERS', `node=${process.execPath}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await testbed.conclave('upgrade-nodes', ...patient)).toMatchObject({ code: 0 });
    const { out } = await testbed.conclave('task', 'counter-1', '{"add":1}', '--json', ...patient);
    expect(JSON.parse(out)).toMatchObject({ result: 'total 7' });
  };
  await Testbed.with('processes', story, {
    fill: unpackStored(join(root, 'test', 'cluster', 'first-release', 'stored.tar.gz')),
  });
});
