/**
 * Makes the fixtures of this folder with a built checkout of eefb72b7: the directories of a home with three nodes and of its
 * site, and a backup of the home. Their keys are used nowhere else.
 *
 *     node test/cluster/releases/eefb72b7/make.ts ../eefb72b7
 *
 * The home ends in the least convenient way. node-3 has stopped early, and needs a snapshot. node-1, the leader, has
 * entries that node-2 never got, and both were killed.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startMockProvider } from '../../../../examples/mock-provider/provider.ts';

/** What the test needs to know beside the directories. */
export interface Told {
  cluster: string;
  /** Issued tokens. */
  kept: string;
  revoked: string;
}

const here = import.meta.dirname;
const release = resolve(process.argv[2] ?? '');
const port = Number(process.env['PORT'] ?? 27_900);
const directory = mkdtempSync(join(tmpdir(), 'release-'));
const counter = join(here, '..', '..', 'first-release', 'agents', 'counter');
const pids: number[] = [];

function run(cluster: string, args: string[]): Record<string, unknown> {
  const words = [join(release, 'dist', 'cli.mjs'), '--name', cluster, '--json', '--timeout', '60', ...args];
  const ran = spawnSync(process.execPath, words, {
    encoding: 'utf8',
    env: { ...process.env, CONCLAVE_HOME: directory },
  });
  if (ran.status !== 0) throw new Error(`conclave ${args.join(' ')}: ${ran.stdout}${ran.stderr}`);
  return JSON.parse(ran.stdout) as Record<string, unknown>;
}
const conclave = (...args: string[]) => run('home', args);
const task = (agent: string, id: string, payload: object) =>
  conclave('task', agent, JSON.stringify(payload), '--id', id);

function up(cluster: string, count: number, firstPort: number): void {
  const { nodes } = run(cluster, ['up', `${count}`, '--processes', '--port', `${firstPort}`]);
  pids.push(...(nodes as { pid: string }[]).map(({ pid }) => Number(pid)));
}

async function end(pid: number, signal: NodeJS.Signals): Promise<void> {
  const runs = (): boolean => spawnSync('kill', ['-0', `${pid}`]).status === 0;
  if (runs()) process.kill(pid, signal);
  while (runs()) await delay(50);
}

let token = '';

async function ask(method: string, path: string, body?: unknown): Promise<unknown> {
  const answer = await fetch(`http://127.0.0.1:${port}/api/v1${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, ...(body !== undefined && { 'content-type': 'application/json' }) },
    body: body === undefined ? null : JSON.stringify(body),
  });
  if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
  return answer.json();
}

async function waitFor(path: string, text: string): Promise<void> {
  for (let looks = 0; looks < 600; looks++, await delay(100))
    if (JSON.stringify(await ask('GET', path).catch(String)).includes(text)) return;
  throw new Error(`${path} does not have ${text}`);
}

async function addAgents(): Promise<void> {
  const file = join(directory, 'cluster.json');
  writeFileSync(file, JSON.stringify({ types: { counter }, groups: { counter: { replicas: 2, topics: ['news'] } } }));
  conclave('apply', '--file', file, '--wait');
  task('counter-1', 'order-1', { add: 5, tell: [{ to: 'counter-2', task: { add: 3 }, reply: 'heard' }] });
  conclave('publish', 'news', '{"note":"news"}', '--id', 'edition-1');
  await waitFor('/cluster/agents/counter-1/state', '"replies":["heard"]');
  conclave('deploy', 'counter', '--as', 'on-3', '--with', 'node:node-3');
  task('on-3', 'first', { add: 1 });
}

/** The result of the second step is a blob, and so is the code of every flow. */
const waitingFlow = `
import { flow } from 'conclave/flow';
const { OPENAI_BASE_URL: url, OPENAI_API_KEY: key, GREETING: greeting } = process.env;
const body = JSON.stringify({ model: 'gpt-5', messages: [{ role: 'user', content: 'hello' }] });
const ask = () => fetch(url + '/chat/completions', { method: 'POST', headers: { authorization: 'Bearer ' + key }, body });
export default flow('patient', async (run) => {
  const said = await run.step('model', async () => (await (await ask()).json()).choices[0].message.content);
  const large = await run.step('large', () => said.repeat(20_000));
  return [said, large === said.repeat(20_000), await run.event('go'), greeting];
});`;

async function addWaitingRun(): Promise<void> {
  const mock = await startMockProvider();
  await ask('PUT', '/providers/mock', { url: mock.url, secret: 'MOCK_KEY' });
  await ask('PUT', '/secrets/MOCK_KEY', { value: 'a key for this fixture' });
  await ask('PUT', '/secrets/GREETING', { value: 'good morning', type: 'patient' });
  const folder = join(directory, 'patient');
  mkdirSync(folder);
  writeFileSync(join(folder, 'flow.js'), waitingFlow);
  conclave('deploy', folder);
  await ask('POST', '/flows/patient/runs', { id: 'first' });
  await waitFor('/runs', '"status":"waiting"');
  await waitFor('/usage', '"requests":1');
  await mock.close();
}

async function addSite(): Promise<void> {
  up('site', 1, port + 50);
  const [invitation = ''] = /conclave-site-[^"\s]+/.exec(JSON.stringify(conclave('site', 'invite', 'eu-1'))) ?? [];
  run('site', ['site', 'join', invitation, '--code', 'yes', '--tasks', 'yes']);
  conclave('deploy', counter, '--as', 'far', '--at', 'eu-1');
  await waitFor('/cluster/agents/far-1', '"status":"active"');
  task('far-1', 'far-order', { add: 11 });
}

function issueToken(name: string): string {
  return String(conclave('token', '--role', 'read', '--token-name', name, '--expires', '3650d')['token']);
}

const deployKept = (word: string): Promise<unknown> =>
  ask('PUT', '/cluster/groups/kept', {
    type: 'kept',
    source: `export default { init: () => '${word}', handle() {} };`,
    replicas: 0,
  });

try {
  up('home', 3, port);
  const [leader = 0, follower = 0, lagging = 0] = pids;
  token = String(conclave('token')['token']);
  await ask('PUT', '/cluster/timeouts', { profile: 'busy' });
  conclave('lead', 'node-1');
  await addAgents();
  await addWaitingRun();
  await addSite();
  const told: Told = {
    cluster: String(conclave('status')['cluster']),
    kept: issueToken('kept'),
    revoked: issueToken('revoked'),
  };
  conclave('tokens', '--revoke', 'revoked');
  writeFileSync(join(here, 'told.json'), `${JSON.stringify(told, null, 2)}\n`);

  // The only node that may run on-3 goes, so this message waits at its sender.
  await end(lagging, 'SIGKILL');
  await waitFor('/cluster/events?follow=false', 'node-3 is dead');
  task('counter-2', 'letter', { tell: [{ to: 'on-3', task: { note: 'waited' } }] });
  // So many entries make a node take a snapshot.
  for (let written = 0; written < 8_300; written += 100)
    await Promise.all(Array.from({ length: 100 }, () => ask('PUT', '/kv/page', written)));
  for (const word of ['old', 'new']) await deployKept(word);
  const ringsMs = Date.now() + 60_000;
  task('counter-2', 'wake-up', { timers: [{ name: 'alarm', atMs: ringsMs, task: { ring: 'alarm' } }] });
  conclave('backup', '--out', join(here, 'home.backup'));

  // The leader writes two entries for this deployment: it raises the log to version 7, and returns to the kept code.
  process.kill(follower, 'SIGSTOP');
  deployKept('old').catch(() => {});
  await delay(500);
  for (const pid of [leader, follower]) await end(pid, 'SIGKILL');
  if (Date.now() > ringsMs) throw new Error('The timer has rung already. Run the script on a calmer machine.');
  await end(pids[3] ?? 0, 'SIGTERM');
} finally {
  for (const pid of pids) await end(pid, 'SIGKILL');
}

/** Caches, locks and logs, which a start makes anew. */
const leftOut = ['node.log', 'LOCK', 'LOG', 'LOG.old', 'types/*', 'data/flows', 'data/blobs', 'programs'];
for (const cluster of ['home', 'site'])
  execFileSync('tar', [
    '-C',
    directory,
    '-czf',
    join(here, `${cluster}.tar.gz`),
    ...leftOut.map((name) => `--exclude=${name}`),
    cluster,
  ]);
rmSync(directory, { recursive: true });
