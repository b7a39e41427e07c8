/**
 * Makes the fixture of this folder with the first release (commit 256b772): the directory of a cluster that the release
 * started, filled and stopped, whose keys are used nowhere else. Run it with a built copy of that release:
 *
 *     git worktree add --detach ../first-release 256b772 && (cd ../first-release && npm ci)
 *     node test/cluster/first-release/make.ts ../first-release
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

const here = import.meta.dirname;
const name = 'stored';
const port = Number(process.env['PORT'] ?? 27_900);
const agents = ['counter-1', 'counter-2', 'diary', 'journal'];
/** Caches, locks and logs, which a start makes anew. */
const left = ['node.log', 'LOCK', 'LOG', 'LOG.old', 'types/*', 'processes/*/*'];

const release = resolve(process.argv[2] ?? '');
const home = mkdtempSync(join(tmpdir(), 'first-release-'));

/** Runs a command of the release; what it answers with `--json`. */
function conclave(...args: string[]): Record<string, unknown> {
  const ran = spawnSync(process.execPath, [join(release, 'dist', 'cli.mjs'), '--name', name, '--json', ...args], {
    encoding: 'utf8',
    env: { ...process.env, CONCLAVE_HOME: home, CONCLAVE_INTERPRETERS: `node=${process.execPath}` },
  });
  if (ran.status !== 0) throw new Error(`conclave ${args.join(' ')}: ${ran.stdout}${ran.stderr}`);
  return JSON.parse(ran.stdout) as Record<string, unknown>;
}

const task = (agent: string, id: string, payload: object): Record<string, unknown> =>
  conclave('task', agent, JSON.stringify(payload), '--id', id);

/** Sends a request with the token that the nodes take. */
async function ask(token: string, method: 'POST' | 'PUT', path: string, body: object | string): Promise<void> {
  const answer = await fetch(`http://127.0.0.1:${port}/api/v1/${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
  if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
}

/** The command line makes types of the runtime `process` only in Python, which not every machine has. */
async function deployJournal(token: string): Promise<void> {
  const source = readFileSync(join(here, 'agents', 'journal.cjs'), 'utf8');
  const code = { runtime: 'process', interpreter: 'node', source };
  await ask(token, 'POST', 'cluster/agents/deploy', { agent_type: 'journal', name: 'journal', ...code });
}

/** Writes as much as makes each node compact its log into a snapshot: 32 MiB. */
async function growLog(token: string): Promise<void> {
  const value = 'x'.repeat(60_000);
  for (let written = 0; written < 34 * 1024 * 1024; written += value.length) {
    await ask(token, 'PUT', 'kv/config/page', value);
  }
}

/** Agents of two runtimes, a group, tasks, messages, timers, topics, keys and a second version of a type. */
async function fill(): Promise<void> {
  const counter = join(here, 'agents', 'counter');
  const file = join(home, 'cluster.json');
  const group = { replicas: 2, topics: ['news'] };
  writeFileSync(file, JSON.stringify({ types: { counter }, groups: { counter: group } }));
  conclave('apply', '--file', file, '--wait');
  conclave('deploy', 'counter', '--as', 'diary', '--partition', 'autonomous');
  const token = String(conclave('token')['token']);
  await deployJournal(token);
  task('counter-1', 'order-17', { add: 5 });
  task('counter-1', 'told', { add: 1, tell: [{ to: 'diary', task: { note: 'from counter-1' }, reply: 'heard' }] });
  conclave('publish', 'news', '{"note":"news"}', '--id', 'edition-1');
  task('journal', 'line-1', { line: 'first' });
  // Larger than what a node stores in one record.
  task('diary', 'chapter', { note: 'word '.repeat(10_000) });
  await growLog(token);
  // Rings while the cluster is down: a start of any later day finds it due.
  task('counter-2', 'wake-up', { timers: [{ name: 'alarm', atMs: Date.now() + 120_000, task: { ring: 'alarm' } }] });
  const second = join(home, 'counter');
  execFileSync('cp', ['-r', counter, second]);
  const source = readFileSync(join(counter, 'agent.js'), 'utf8');
  writeFileSync(join(second, 'agent.js'), source.replace('result: state.total', "result: 'total ' + state.total"));
  conclave('upgrade', second, '--wait', '--settle-ms', '100');
  task('counter-2', 'order-18', { add: 7 });
  conclave('kv', 'put', 'config/limit', '100');
  conclave('rebalance', '--suspend');
}

/** What the release tells about its cluster, which a later program must tell, too. */
function account(): object {
  return {
    status: conclave('status'),
    states: Object.fromEntries(agents.map((agent) => [agent, conclave('state', agent)])),
    type: conclave('type', 'counter'),
    groups: conclave('groups'),
    keys: conclave('kv', 'list'),
  };
}

async function stop(nodes: readonly { pid: string }[]): Promise<void> {
  for (const { pid } of nodes) process.kill(Number(pid), 'SIGTERM');
  const runs = ({ pid }: { pid: string }): boolean => spawnSync('kill', ['-0', pid]).status === 0;
  while (nodes.some(runs)) await delay(50);
}

const { nodes } = conclave('up', '3', '--processes', '--port', String(port)) as { nodes: { pid: string }[] };
try {
  await fill();
  writeFileSync(join(home, name, 'told.json'), JSON.stringify(account(), null, 2));
} finally {
  await stop(nodes);
}
const excluded = left.map((pattern) => `--exclude=${pattern}`);
execFileSync('tar', ['-C', home, '-czf', join(here, 'stored.tar.gz'), ...excluded, name]);
rmSync(home, { recursive: true });
