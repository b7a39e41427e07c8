import { existsSync } from 'node:fs';
import { readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { installPacked, type Packed, runIn } from '../fixtures/packed.ts';
import { freePorts } from '../ports.ts';
import { findPython } from '../python.ts';

const python = findPython()?.program;

describe('projects that the packed package creates', { timeout: 600_000 }, () => {
  let packed: Packed;

  function conclave(cwd: string, ...args: string[]): Promise<string> {
    const command = join(packed.project, 'node_modules', 'conclave', 'bin', 'conclave.js');
    return runIn(cwd, process.execPath, [command, ...args], { CONCLAVE_HOME: join(packed.directory, 'home') });
  }
  const manifestOf = async (project: string) => JSON.parse(await readFile(join(project, 'package.json'), 'utf8'));

  /** A link stands in for `npm install`. */
  async function create(kind: string): Promise<string> {
    await conclave(packed.directory, 'init', kind, kind);
    const project = join(packed.directory, kind);
    expect((await manifestOf(project)).dependencies).toEqual({ conclave: `file:${packed.tarball}` });
    expect(await readFile(join(project, '.gitignore'), 'utf8')).toContain('.conclave/');
    await symlink(join(packed.project, 'node_modules'), join(project, 'node_modules'));
    return project;
  }

  async function expectPayment(project: string, flow: string): Promise<void> {
    await conclave(project, 'deploy', flow);
    const waiting = async () => JSON.parse(await conclave(project, 'approvals', flow, '--json')).approvals;
    const answer = async (): Promise<void> => {
      await expect.poll(waiting, { interval: 500 }).toHaveLength(1);
      await conclave(project, 'approve', (await waiting())[0].id);
    };
    const [said] = await Promise.all([conclave(project, 'run', flow, '{"amount":40}'), answer()]);
    expect(said).toMatch(/"paid": ?40/);
  }

  beforeAll(async () => {
    packed = await installPacked();
    const interpreters = python === undefined ? [] : ['--interpreters', `python3=${python}`];
    await conclave(packed.project, 'up', '1', '--processes', '--port', String(await freePorts()), ...interpreters);
  }, 300_000);

  afterAll(async () => {
    await conclave(packed.project, 'down', '--volumes', '--yes');
    await rm(packed.directory, { recursive: true, force: true });
  });

  test('the agent passes its test and its type check, and answers when deployed', async () => {
    const project = await create('agent');
    expect(await runIn(project, 'npm', ['test'])).toMatch(/pass 2\n/);
    await runIn(project, 'npm', ['run', 'typecheck']);
    await conclave(project, 'deploy', 'account');
    expect(await conclave(project, 'task', 'account-1', '{"add":5}')).toBe('5\n');
  });

  test('the flow passes its test and its type check, and pays when deployed', async () => {
    const project = await create('flow');
    // The test uses a node of its own, whatever the environment says.
    expect(await runIn(project, 'npm', ['test'], { CONCLAVE_ADMIN: 'no address' })).toMatch(/pass 2\n/);
    expect(existsSync(join(project, '.conclave'))).toBe(false);
    await runIn(project, 'npm', ['run', 'typecheck']);
    await expectPayment(project, 'refund');
  });

  test.skipIf(python === undefined)('the flow in Python passes its test, and pays when deployed', async () => {
    const project = await create('python');
    expect(await runIn(project, 'sh', ['-c', 'npm test 2>&1'])).toMatch(/Ran 2 tests.*\nOK\n/s);
    await expectPayment(project, 'expense');
  });

  test('a package whose origin is unknown puts a copy of itself into the project', async () => {
    await writeFile(join(packed.project, 'package.json'), '{ "dependencies": { "conclave": "^0.2.0" } }');
    await conclave(packed.directory, 'init', 'agent', 'vendored');
    const project = join(packed.directory, 'vendored');
    const { conclave: source } = (await manifestOf(project)).dependencies;
    expect(source).toMatch(/^file:vendor\/conclave-.*\.tgz$/);
    const listed = await runIn(project, 'tar', ['-tzf', source.slice('file:'.length)]);
    expect(listed.trim().split('\n').sort()).toEqual(packed.files.map((file) => `package/${file}`).sort());
  });
});
