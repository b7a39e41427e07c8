/**
 * Makes `runs.tar.gz` with a built checkout of eefb72b7: one node with so many runs and blobs that their conversion takes
 * many steps. All runs wait, since finished ones would expire.
 *
 *     node test/cluster/releases/eefb72b7/make-runs.ts ../eefb72b7
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { runs } from './runs.ts';

const cli = join(resolve(process.argv[2] ?? ''), 'dist', 'cli.mjs');
const port = process.env['PORT'] ?? '27900';
const directory = mkdtempSync(join(tmpdir(), 'release-'));

/** The step's result differs each time, so a step that ran again would show. */
const keeper = `
import { flow } from 'conclave/flow';
export default flow('keeper', async (run, { text, times }) => {
  const kept = await run.step('keep', () => Date.now() + text.repeat(times));
  const { beforeMs } = await run.event('go');
  return Number(kept.slice(0, 13)) < beforeMs && kept.slice(13) === text.repeat(times);
});`;

function conclave(...args: string[]): Record<string, unknown> {
  const env = { ...process.env, CONCLAVE_HOME: directory };
  const words = [cli, '--name', 'runs', '--json', '--timeout', '60', ...args];
  return JSON.parse(execFileSync(process.execPath, words, { encoding: 'utf8', env }));
}

const [node] = conclave('up', '1', '--processes', '--port', port)['nodes'] as [{ pid: string }];
try {
  const headers = { authorization: `Bearer ${conclave('token')['token']}`, 'content-type': 'application/json' };
  const ask = async (path: string, body?: object): Promise<{ status?: string }> => {
    const request = { method: body ? 'POST' : 'GET', headers, body: body ? JSON.stringify(body) : null };
    const answer = await fetch(`http://127.0.0.1:${port}/api/v1/flows/keeper/runs${path}`, request);
    if (!answer.ok) throw new Error(await answer.text());
    return (await answer.json()) as object;
  };
  const folder = join(directory, 'keeper');
  mkdirSync(folder);
  writeFileSync(join(folder, 'flow.js'), keeper);
  conclave('deploy', folder, '--count', '1');
  for (const run of runs) await ask('', run);
  for (const { id } of runs) while ((await ask(`/${id}`)).status !== 'waiting') await delay(100);
} finally {
  process.kill(Number(node.pid), 'SIGKILL');
}
await delay(1_000);

/** Caches, locks and logs, which a start makes anew. */
const leftOut = ['node.log', 'LOCK', 'LOG', 'LOG.old', 'types/*', 'data/flows', 'data/blobs', 'programs'];
const packed = join(import.meta.dirname, 'runs.tar.gz');
execFileSync('tar', ['-C', directory, '-czf', packed, ...leftOut.map((name) => `--exclude=${name}`), 'runs']);
rmSync(directory, { recursive: true });
