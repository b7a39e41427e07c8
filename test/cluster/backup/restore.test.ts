import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { runCommandLine } from '../../../node/cli/program.ts';
import { Printed } from '../../cli/run.ts';
import { Testbed } from '../harness/testbed.ts';

/** The full size is 1,000 agents with 100 MB. Each reading of an encrypted file costs most of a second for its key. */
const size = process.env['CI']
  ? { agents: 3, bytes: 200_000, oldNodes: 1, newNodes: 1, isEncrypted: false }
  : { agents: 1_000, bytes: 100_000, oldNodes: 5, newNodes: 3, isEncrypted: true };
const options = { timeout: 600_000 };
const cli = join(import.meta.dirname, '../../../dist/cli.mjs');
const agents = Array.from({ length: size.agents }, (_, at) => `clerk-${at + 1}`);
const passphrase = 'correct horse battery staple';

const source = `
export default {
  init: () => ({ filling: '', notes: [] }),
  handle(state, { fill, note, timers = [] }, { epoch }) {
    if (fill) state.filling = note.repeat(fill).slice(0, fill);
    if (note) state.notes.push(note);
    return { state, result: { notes: state.notes, length: state.filling.length, end: state.filling.slice(-20), epoch }, timers };
  },
};`;

interface Told {
  notes: string[];
  length: number;
  end: string;
  epoch: number;
}

let directory: string;
let file: string;
let fresh: Testbed;
/** What the old cluster answered before its backup, and the highest epoch that it gave out. */
let before: Told[];
let oldEpoch: number;
let oldToken: string;

async function tell(testbed: Testbed, agent: string, id: string, payload: object = {}): Promise<Told> {
  const answer = await testbed.ask('POST', `/agents/${agent}/tasks`, { id, payload, ttl_ms: 60_000 }, 180_000);
  return (answer as { result: Told }).result;
}

async function forAll(work: (agent: string) => Promise<Told>): Promise<Told[]> {
  const all: Told[] = [];
  for (let at = 0; at < agents.length; at += 25) all.push(...(await Promise.all(agents.slice(at, at + 25).map(work))));
  return all;
}

const access = ({ nodes, token }: Testbed) => ['--admin', nodes.map(({ admin }) => admin).join(), '--token', token];

async function restore(...words: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  const code = await runCommandLine(['restore', ...words, ...access(fresh), '--timeout', '120'], console);
  return { code, text: console.out.text + console.err.text };
}

async function fillAndBackUp(old: Testbed): Promise<void> {
  await old.up(size.oldNodes);
  oldToken = old.token;
  await old.ask('POST', '/agents/deploy', { agent_type: 'clerk', source, count: size.agents, isolation: 'type' });
  before = await forAll((agent) => tell(old, agent, 'first', { fill: size.bytes, note: agent }));
  await tell(old, 'clerk-1', 'alarm', { timers: [{ name: 'ring', afterMs: 3_600_000, task: { note: 'ring' } }] });
  const target = await open(file, 'w');
  const backup = spawn(process.execPath, [cli, 'backup', ...access(old)], {
    stdio: ['ignore', target.fd, 'inherit'],
  });
  expect(await once(backup, 'exit')).toEqual([0, null]);
  await target.close();
  await tell(old, 'clerk-1', 'late', { note: 'after the backup' });
  oldEpoch = (await old.status()).index;
}

beforeAll(async () => {
  vi.stubEnv('CONCLAVE_BACKUP_PASSPHRASE', size.isEncrypted ? passphrase : undefined);
  directory = await mkdtemp(join(tmpdir(), 'conclave-restore-test-'));
  file = join(directory, 'backup');
  await Testbed.with('processes', async (old) => {
    await fillAndBackUp(old);
    // Its ports are chosen while the old nodes still have theirs.
    fresh = await Testbed.open('processes');
  });
  await fresh.up(size.newNodes);
}, options.timeout);

afterAll(async () => {
  vi.unstubAllEnvs();
  await fresh?.close();
  await rm(directory, { recursive: true });
}, 60_000);

describe('all machines of a cluster are gone, and one file is left', () => {
  test('a torn, altered or foreign file, a wrong passphrase and a dry run change nothing', options, async () => {
    const whole = await readFile(file);
    const altered = Buffer.from(whole);
    altered.writeUInt8(altered.readUInt8(whole.length - 100) ^ 1, whole.length - 100);
    const damaged = join(directory, 'damaged');
    for (const [problem, bytes] of Object.entries({ torn: whole.subarray(0, -1), altered, foreign: source })) {
      await writeFile(damaged, bytes);
      expect(await restore(damaged)).toEqual({ code: 1, text: expect.stringContaining(`is ${problem}`) });
    }
    await writeFile(damaged, 'another passphrase of some length');
    if (size.isEncrypted)
      expect((await restore(file, '--passphrase-file', damaged)).text).toContain('The passphrase is wrong');
    expect(await restore(file, '--dry-run')).toEqual({
      code: 0,
      text: expect.stringContaining('is empty. It would get'),
    });
    const { body } = await fresh.call(fresh.nodes[0]?.admin ?? '', '/restore', undefined, 60_000);
    expect(body).toMatchObject({ contents: null, restore: null });
    expect((await fresh.status()).index).toBeLessThan(1_000);
  });

  test('a new cluster gets every agent from a pipe, as it was at the backup, in higher epochs', options, async () => {
    const restoring = execFile(process.execPath, [
      cli,
      'restore',
      '-',
      '--take-over',
      '--unsafe-old-tokens',
      '--json',
      '--timeout',
      '120',
      ...access(fresh),
    ]);
    restoring.stdin?.end(await readFile(file));
    restoring.stderr?.pipe(process.stderr);
    const printed = (await restoring.stdout?.toArray())?.join('') ?? '';
    expect(JSON.parse(printed)).toMatchObject({ ok: true, action: 'restore', agents: size.agents });
    const admin = fresh.nodes[0]?.admin ?? '';
    fresh.token = oldToken;
    await fresh.until('the old token is valid', async () => {
      const answers = await Promise.all(fresh.nodes.map((node) => fresh.call(node.admin, '/token', undefined, 60_000)));
      return answers.every(({ status }) => status === 200);
    });
    const after = await forAll((agent) => tell(fresh, agent, 'second'));
    expect(after).toEqual(before.map((told) => ({ ...told, epoch: expect.any(Number) })));
    expect(Math.min(...after.map(({ epoch }) => epoch))).toBeGreaterThan(oldEpoch + 1_000_000_000);
    expect(await tell(fresh, 'clerk-2', 'first', { fill: size.bytes, note: 'clerk-2' })).toEqual(before[1]);
    const mailbox = await fresh.call(admin, '/agents/clerk-1/mailbox', undefined, 60_000);
    expect(mailbox.body).toMatchObject({ timers: [{ name: 'ring' }] });
    expect((await restore(file)).text).toContain('was restored from this backup already');
  });

  test('one agent comes back beside the living one, and replaces it only on request', options, async () => {
    const { epoch } = await tell(fresh, 'clerk-1', 'third', { note: 'in the new cluster' });
    expect(await restore(file, '--agent', 'clerk-1')).toEqual({
      code: 1,
      text: expect.stringContaining('"--replace"'),
    });
    expect((await restore(file, '--agent', 'clerk-1', '--as', 'copy', '--resume')).code).toBe(0);
    expect((await tell(fresh, 'copy', 'fourth')).notes).toEqual(['clerk-1']);
    expect((await tell(fresh, 'clerk-1', 'fourth')).notes).toEqual(['clerk-1', 'in the new cluster']);
    expect((await restore(file, '--agent', 'clerk-1', '--replace', '--resume')).code).toBe(0);
    const replaced = await tell(fresh, 'clerk-1', 'fifth');
    expect(replaced.notes).toEqual(['clerk-1']);
    expect(replaced.epoch).toBeGreaterThan(epoch);
  });
});
