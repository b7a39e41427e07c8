/**
 * Makes the fixture of a release: the directory of a cluster of one node that the release started, filled with what its
 * log version has, and stopped. Its keys are used nowhere else. Run it with a built copy of the release:
 *
 *     node test/cluster/releases/make.ts ../release 3
 *
 * From version 10 on, lower the default of `memberForgetMs` to a second in that copy: a node has to be forgotten.
 * The first release has a larger fixture in ../first-release.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startMockProvider } from '../../../examples/mock-provider/provider.ts';
import { type Told, views } from './told.ts';

const release = resolve(process.argv[2] ?? '');
const version = Number(process.argv[3]);
const port = Number(process.env['PORT'] ?? 27_900);
const home = mkdtempSync(join(tmpdir(), 'release-'));
const name = 'stored';

function conclave(args: string[], cluster = name): Record<string, unknown> {
  const words = [join(release, 'dist', 'cli.mjs'), '--name', cluster, '--json', ...args];
  const ran = spawnSync(process.execPath, words, { encoding: 'utf8', env: { ...process.env, CONCLAVE_HOME: home } });
  if (ran.status !== 0) throw new Error(`conclave ${args.join(' ')}: ${ran.stdout}${ran.stderr}`);
  return JSON.parse(ran.stdout) as Record<string, unknown>;
}

const { nodes } = conclave(['up', '1', '--processes', '--port', String(port)]) as { nodes: { pid: string }[] };
const token = String(conclave(['token'])['token']);

async function ask(method: string, path: string, body?: unknown): Promise<unknown> {
  const answer = await fetch(`http://127.0.0.1:${port}/api/v1/cluster${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, ...(body !== undefined && { 'content-type': 'application/json' }) },
    body: body === undefined ? null : JSON.stringify(body),
  });
  if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
  return answer.json();
}

const namedToken = (tokenName: string): string =>
  String(conclave(['token', '--role', 'read', '--token-name', tokenName, '--expires', '3650d'])['token']);

const waitingFlow = `
import { flow } from 'conclave/flow';
const { OPENAI_BASE_URL: url, OPENAI_API_KEY: key, GREETING: greeting } = process.env;
const body = JSON.stringify({ model: 'gpt-5', messages: [{ role: 'user', content: 'hello' }] });
const ask = () => fetch(url + '/chat/completions', { method: 'POST', headers: { authorization: 'Bearer ' + key }, body });
export default flow('patient', async (run) => {
  const said = await run.step('model', async () => (await (await ask()).json()).choices[0].message.content);
  return [said, await run.event('go'), greeting];
});`;

async function waitFor(path: string, text: string): Promise<void> {
  for (let looks = 0; looks < 600; looks++, await delay(100))
    if (JSON.stringify(await ask('GET', path)).includes(text)) return;
  throw new Error(`${path} does not have ${text}`);
}

/** What each log version brought. */
const features: Record<number, () => Promise<void> | void> = {
  async 2() {
    const counter = join(import.meta.dirname, '..', 'first-release', 'agents', 'counter');
    // With more than 1,000 agents a snapshot is written in parts. These wait for a node, and need no threads.
    const idle = { type: 'counter', replicas: 501, capabilities: ['absent'] };
    const file = join(home, 'cluster.json');
    writeFileSync(
      file,
      JSON.stringify({ types: { counter }, groups: { counter: { replicas: 1 }, left: idle, right: idle } }),
    );
    conclave(['apply', '--file', file]);
    conclave(['task', 'counter-1', JSON.stringify({ add: 5, note: 'word '.repeat(10_000) }), '--id', 'order-1']);
    conclave(['task', 'counter-1', '{"add":2}', '--id', 'order-2']);
    namedToken('kept');
    namedToken('revoked');
    conclave(['tokens', '--revoke', 'revoked']);
  },
  3() {
    conclave(['keys', 'rotate', 'network']);
    const file = join(home, 'password');
    writeFileSync(file, 'a password for this fixture');
    conclave(['accounts', 'add', 'reader', '--password-file', file]);
    conclave(['invite', '--join-address', '127.0.0.1:7000']);
  },
  4() {
    conclave(['timeouts', 'wan']);
    conclave(['site', 'invite', 'eu-1']);
  },
  async 5() {
    const mock = await startMockProvider();
    await ask('PUT', '/../providers/mock', { url: mock.url, secret: 'MOCK_KEY', requests_per_minute: 100 });
    await ask('PUT', '/../secrets/MOCK_KEY', { value: 'a key for this fixture' });
    await ask('PUT', '/../secrets/GREETING', { value: 'good morning', type: 'patient' });
    const folder = join(home, 'patient');
    mkdirSync(folder);
    writeFileSync(join(folder, 'flow.js'), waitingFlow);
    conclave(['deploy', folder]);
    await ask('POST', '/../flows/patient/runs', { id: 'first' });
    await waitFor('/../runs', '"status":"waiting"');
    await waitFor('/../usage', '"requests":1');
    await mock.close();
  },
};

/** Leaves an entry that admits several nodes in the log. They are removed again, before agents could have replicas on them. */
function joinTogether(): void {
  conclave(['up', '9', '--processes']);
  const others = Array.from({ length: 8 }, (_, at) => `node-${9 - at}`);
  for (const node of others) conclave(['nodes', 'remove', node]);
  for (const node of others) rmSync(join(home, name, 'nodes', node), { recursive: true, force: true });
}

/** Leaves deployments in the log that return to kept code. They are applied anew at each start. */
async function returnToKeptCode(): Promise<void> {
  for (const word of ['old', 'new', 'old']) {
    const source = `export default { init: () => '${word}', handle: () => {} };`;
    await ask('PUT', '/groups/kept', { type: 'kept', source, replicas: 0 });
  }
}

/** Leaves an entry that forgets a type in the log: a restore brings one more type than the cluster has room for. */
async function restoreAtLimitOfTypes(): Promise<void> {
  const file = join(home, 'cluster.backup');
  const source = 'export default { init: () => 0, handle: () => ({ state: 1 }) };';
  await ask('POST', '/agents/deploy', { name: 'saved', agent_type: 'saved', source });
  conclave(['task', 'saved', '{}']);
  conclave(['backup', '--out', file]);
  conclave(['delete', 'saved']);
  for (let filler = 0; filler < 256; filler++) {
    await ask('PUT', `/groups/filler-${filler}`, { type: `filler-${filler}`, source, replicas: 0 });
    await ask('DELETE', `/groups/filler-${filler}`);
  }
  conclave(['restore', file, '--agent', 'saved']);
}

/** Leaves the replacement of an agent of home in the log. The cluster is a site only meanwhile. */
async function replaceAgentOfHome(): Promise<void> {
  const file = join(home, 'site.backup');
  conclave(['up', '1', '--processes', '--port', String(port + 50)], 'other');
  try {
    const [invitation = ''] =
      /conclave-site-[^"\s]+/.exec(JSON.stringify(conclave(['site', 'invite', 'us-1'], 'other'))) ?? [];
    conclave(['site', 'join', invitation]);
    conclave(['deploy', 'trading', '--at', 'us-1'], 'other');
    await waitFor('/agents/trading-1', '"status":"active"');
    conclave(['backup', '--out', file]);
    conclave(['restore', file, '--agent', 'trading-1', '--replace']);
    conclave(['site', 'leave']);
  } finally {
    conclave(['down'], 'other');
  }
}

const callingAgent = `
const { OPENAI_BASE_URL: url, OPENAI_API_KEY: key } = process.env;
const body = JSON.stringify({ model: 'gpt-5', messages: [{ role: 'user', content: 'hello' }] });
const ask = () => fetch(url + '/chat/completions', { method: 'POST', headers: { authorization: 'Bearer ' + key }, body });
export default { init: () => 0, handle: async () => ({ state: 1, result: (await ask()).status }) };`;

/** Leaves a batch of usage in the log that follows one of a forgotten node. */
async function forgetNodeWithUsage(): Promise<void> {
  const mock = await startMockProvider();
  await ask('PUT', '/../providers/mock', { url: mock.url, secret: 'MOCK_KEY', requests_per_minute: 100 });
  const folder = join(home, 'caller');
  mkdirSync(folder);
  writeFileSync(join(folder, 'agent.js'), callingAgent);
  const callOn = async (node: string): Promise<void> => {
    const agent = `on-${node}`;
    conclave(['deploy', folder, '--as', agent, '--with', `node:${node}`, '--holders', '1']);
    await ask('POST', `/agents/${agent}/tasks`, { payload: {} });
    await waitFor('/../usage', agent);
    conclave(['delete', agent]);
  };
  conclave(['up', '2', '--processes']);
  const { nodes: both } = (await ask('GET', '/nodes')) as { nodes: { name: string }[] };
  const other = both.find((node) => node.name !== 'node-1')?.name ?? '';
  await callOn(other);
  conclave(['nodes', 'remove', other]);
  rmSync(join(home, name, 'nodes', other), { recursive: true, force: true });
  await waitFor('/events?follow=false', `${other} is gone and removed`);
  await callOn('node-1');
  await mock.close();
}

/** Leaves two rollbacks in the log that end without an agent. Both newer versions are kept for its state. */
async function leaveAgentTwice(): Promise<void> {
  const marker = join(home, 'is-failing');
  const agent = 'export default { init: () => 0, handle: () => ({ state: 1 }) };';
  const first = `import { existsSync } from 'node:fs'; if (existsSync('${marker}')) throw new Error('not now'); ${agent}`;
  await ask('POST', '/agents/deploy', { name: 'failing', agent_type: 'failing', source: first });
  conclave(['task', 'failing', '{}']);
  const folder = join(home, 'failing');
  mkdirSync(folder);
  writeFileSync(marker, '');
  for (const to of [2, 3]) {
    writeFileSync(join(folder, 'agent.js'), `setTimeout(() => { throw new Error('bug ${to}'); }, 3000); ${agent}`);
    conclave(['upgrade', folder, '--max-failures', '0']);
    await waitFor('/events?follow=false', `version ${to} of failing was rolled back`);
  }
  rmSync(marker);
  await waitFor('/agents/failing', '"status":"active"');
}

/** So much makes the node compact its log into a snapshot. */
async function compact(): Promise<void> {
  for (let written = 0; written < 34 * 1024 * 1024; written += 60_000)
    await ask('PUT', '/../kv/page', 'x'.repeat(60_000));
}

try {
  // Version 6 brought only a new entry, which has to stand behind the snapshot, like the last key.
  if (version === 6) await compact();
  if (version >= 6) joinTogether();
  for (let brought = 2; brought <= version; brought++) await features[brought]?.();
  if (version !== 6) await compact();
  if (version >= 7) await returnToKeptCode();
  if (version >= 11) await leaveAgentTwice();
  if (version >= 10) await forgetNodeWithUsage();
  if (version >= 9) await replaceAgentOfHome();
  if (version >= 8) await restoreAtLimitOfTypes();
  await ask('PUT', '/../kv/last', version);
  const told: Told = {};
  for (const { path, since, pick } of views) if (since <= version) told[path] = pick(await ask('GET', path));
  writeFileSync(join(home, name, 'told.json'), JSON.stringify(told));
} finally {
  const pid = nodes[0]?.pid ?? '';
  process.kill(Number(pid), 'SIGTERM');
  while (spawnSync('kill', ['-0', pid]).status === 0) await delay(50);
}
const leftOut = ['node.log', 'LOCK', 'LOG', 'LOG.old', 'types/*', 'data/flows', 'data/blobs', `${name}/programs`];
const excluded = leftOut.map((pattern) => `--exclude=${pattern}`);
execFileSync('tar', ['-C', home, '-czf', join(import.meta.dirname, `log-${version}.tar.gz`), ...excluded, name]);
rmSync(home, { recursive: true });
