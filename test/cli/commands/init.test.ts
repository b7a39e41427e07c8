import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { installedFrom } from '../../../node/cli/commands/init/conclave-source.ts';
import { run } from '../run.ts';

const root = join(import.meta.dirname, '..', '..', '..');
let project: string;

beforeEach(async () => {
  project = await mkdtemp(join(tmpdir(), 'conclave-init-'));
});
afterEach(() => rm(project, { recursive: true }));

async function write(files: Record<string, string | object>): Promise<void> {
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(project, name)), { recursive: true });
    await writeFile(join(project, name), typeof content === 'string' ? content : JSON.stringify(content));
  }
}
const read = (name: string): Promise<string> => readFile(join(project, name), 'utf8');
const manifest = async (name = 'package.json') => JSON.parse(await read(name));
const init = (kind: string, folder = '', ...more: string[]) => run([], 'init', kind, join(project, folder), ...more);

describe('init', () => {
  it('init creates a project that depends on the checkout, and prints the next commands', async () => {
    const { code, out } = await init('agent', 'My Shop');
    expect(code).toBe(0);
    expect(out).toContain(`Next:\n  cd '${project}/My Shop'\n  npm install\n  npm test\n`);
    const names = await readdir(join(project, 'My Shop'));
    expect(names.sort()).toEqual(['.gitignore', 'account', 'package.json', 'tsconfig.json']);
    expect(await manifest('My Shop/package.json')).toMatchObject({
      name: 'my-shop',
      type: 'module',
      dependencies: { conclave: `file:${root}` },
    });
  });

  it('init completes what "npm init -y" and "npm install" have left', async () => {
    const scripts = { test: 'echo "Error: no test specified" && exit 1' };
    const dependencies = { conclave: 'file:../conclave.tgz' };
    await write({ 'package.json': { type: 'commonjs', scripts, dependencies }, 'node_modules/a/index.js': '' });
    expect((await init('flow')).out).toContain('Set in package.json:\n  type\n  scripts.test\n');
    expect(await manifest()).toMatchObject({ type: 'module', scripts: { test: 'node --test' }, dependencies });
  });

  it('init keeps the files, scripts, versions and module system of a project that has code', async () => {
    const own = { scripts: { test: 'jest' }, devDependencies: { typescript: '5', conclave: 'file:x' } };
    await write({ 'package.json': own, 'src/index.js': '', 'tsconfig.json': 'mine', '.gitignore': 'mine' });
    const answer = (await init('agent', '', '--json')).json();
    expect(answer).toMatchObject({ kept: ['tsconfig.json', '.gitignore'] });
    expect(answer).toHaveProperty('next', expect.arrayContaining(['npm run test:typescript']));
    expect([await read('tsconfig.json'), await read('.gitignore')]).toEqual(['mine', 'mine']);
    expect(await manifest()).toMatchObject(own);
    expect(Object.keys(await manifest())).toEqual(Object.keys(own));
    expect(await manifest('account/package.json')).toEqual({ type: 'module' });
  });

  it('all kinds can share a project', async () => {
    for (const kind of ['python', 'agent', 'flow']) expect((await init(kind)).code).toBe(0);
    expect(await manifest()).toMatchObject({
      type: 'module',
      scripts: { test: 'python3 -m unittest', 'test:typescript': 'node --test' },
    });
  });

  it.each([
    [{ 'account/agent.ts': 'mine' }, 1, /account exists already\. Nothing was changed/],
    [{ 'package.json': '{' }, 2, /package\.json cannot be read.*Nothing was changed/],
    [{ 'package.json': 'null' }, 2, /has no JSON object/],
  ])('init changes nothing in a project with %j', async (files, code, message) => {
    await write(files);
    const before = await readdir(project, { recursive: true });
    expect(await init('agent')).toMatchObject({ code, err: expect.stringMatching(message) });
    expect(await readdir(project, { recursive: true })).toEqual(before);
  });

  it('init refuses an unknown kind, and a file as its folder', async () => {
    expect(await init('rust')).toMatchObject({ code: 2, err: expect.stringContaining('agent, flow, python') });
    await write({ file: '' });
    expect(await init('agent', 'file')).toMatchObject({ code: 1, err: expect.stringContaining('cannot be created') });
  });
});

describe('the origin of an installed package', () => {
  async function originOf(declared: string, resolved?: string): Promise<string | undefined> {
    await write({
      'package.json': { dependencies: { conclave: declared } },
      'node_modules/.package-lock.json': { packages: { 'node_modules/conclave': { resolved } } },
      'conclave.tgz': '',
    });
    return installedFrom(join(project, 'node_modules', 'conclave'));
  }

  it.each(['git+file:///srv/conclave#v0.2.0', 'git+ssh://git@git.example/conclave', 'https://files.example/c.tgz'])(
    '%s is passed on as it is',
    async (url) => expect(await originOf(url)).toBe(url),
  );

  it('a tarball gets its absolute path, and a range of versions the address from the lock file', async () => {
    expect(await originOf('file:conclave.tgz')).toBe(`file:${project}/conclave.tgz`);
    expect(await originOf('^0.2.0', 'https://files.example/c.tgz')).toBe('https://files.example/c.tgz');
  });

  it.each(['^0.2.0', 'file:gone.tgz', 'git+https://ann:secret@git.example/conclave'])(
    '%s is not passed on',
    async (declared) => expect(await originOf(declared)).toBeUndefined(),
  );
});
