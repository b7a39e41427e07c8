import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { openHome } from '../../node/cli/local-cluster/home.ts';
import { createProcessFleet } from '../../node/cli/local-cluster/process-fleet.ts';
import type { Report } from '../../node/cli/verify/run.ts';
import { freePorts } from '../ports.ts';

const command = fileURLToPath(new URL('../../bin/conclave.js', import.meta.url));
const directory = mkdtempSync(join(tmpdir(), 'conclave-verify-'));
const env = { PATH: process.env['PATH'] ?? '', CONCLAVE_HOME: directory };
const fleet = createProcessFleet({ name: 'conclave', home: openHome(join(directory, 'conclave')), distDirectory: '' });
const hasTmux = spawnSync('tmux', ['-V']).status === 0;
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 120_000, interval: 20 });
const states = async () => (await fleet.list()).map(({ state }) => state);

function start(args: string[], variables = {}) {
  const child = spawn(process.execPath, [command, ...args, '--json', '--timeout', '120'], {
    env: { ...env, ...variables },
  });
  let out = '';
  child.stdout.on('data', (chunk: Buffer) => {
    out += chunk.toString();
  });
  const ended = new Promise<{ code: number | null; out: string }>((resolve) =>
    child.on('close', (code) => resolve({ code, out })),
  );
  return { child, ended };
}

async function up(args: string[], variables = {}): Promise<void> {
  const { code, out } = await start(['up', ...args], variables).ended;
  if (code !== 0) throw new Error(out);
}

async function expectNothingLeft(): Promise<void> {
  expect(await states()).not.toContain('exited');
  expect(JSON.parse((await start(['agents']).ended).out)).toMatchObject({ agents: [] });
}

/** Three nodes at one site, and a fourth at another. With the profile `lan`, a stalled node would die and fail a phase. */
beforeAll(async () => {
  await up(['3', '--processes', '--port', String(await freePorts(4))], { CONCLAVE_TIMEOUTS: 'busy' });
  await up(['4'], { CONCLAVE_SITE: 'edge' });
});
afterAll(async () => {
  await fleet.down();
  rmSync(directory, { recursive: true, force: true });
});

describe('a cluster that "up" made', () => {
  test('verify passes every phase, warns of the site that has the majority, and leaves nothing behind', async () => {
    const { code, out } = await start(['verify', '--with-failures']).ended;
    expect(code, out).toBe(0);
    const { phases } = JSON.parse(out) as Report;
    expect(phases.filter(({ result }) => result !== 'ok')).toMatchObject([
      { name: 'sites', result: 'warning', text: '2 sites; the agent ran at 2; without default there is no majority' },
    ]);
    await expectNothingLeft();
  });

  test('verify brings back the killed node and deletes its agent after Ctrl-C', async () => {
    const { child, ended } = start(['verify', '--with-failures']);
    const before = (await fleet.list()).map(({ state, handle }) => state + handle);
    await until(async () =>
      expect((await fleet.list()).map(({ state, handle }) => state + handle)).not.toEqual(before),
    );
    child.kill('SIGINT');
    const { code, out } = await ended;
    expect([code, JSON.parse(out)]).toMatchObject([130, { ok: false, interrupted: true }]);
    await expectNothingLeft();
  });

  test.skipIf(!hasTmux)('top follows the size of its terminal, and restores the terminal (needs tmux)', async () => {
    const tmux = (...args: string[]): string =>
      execFileSync('tmux', ['-S', join(directory, 'tmux'), '-f', '/dev/null', ...args], { env, encoding: 'utf8' });
    const shows = (pattern: RegExp) => until(() => expect(tmux('capture-pane', '-p')).toMatch(pattern));
    const top = `sh -c 'echo $$ > "$CONCLAVE_HOME/pid"; exec "$0" "$1" top' "${process.execPath}" "${command}"`;
    const script = `a=$(stty -g); for run in 1 2; do ${top}; echo "code $?"; [ "$a" = "$(stty -g)" ] && echo restored; done; read end`;
    tmux('new-session', '-d', '-x', '80', '-y', '24', 'sh', '-c', script);
    try {
      await shows(/node-4 +active[^]*q quit/);
      tmux('resize-window', '-x', '120', '-y', '30');
      tmux('send-keys', '/', 'edge', 'Enter');
      await shows(/NODES 1 with "edge"\n.*SITE.*\nnode-4 .* edge /);
      tmux('send-keys', 'q');
      await shows(/NODES 4\n/);
      process.kill(Number(readFileSync(join(directory, 'pid'), 'utf8')), 'SIGTERM');
      await shows(/^code 0\nrestored\ncode 143\nrestored\n/);
      expect(tmux('display-message', '-p', '#{alternate_on} #{cursor_flag} #{wrap_flag}')).toBe('0 1 1\n');
    } finally {
      tmux('kill-server');
    }
  });
});
