import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { connectEngine } from '../../../docker/engine.ts';
import { homeDirectory, openHome } from '../../../node/cli/local-cluster/home.ts';
import { atNode } from '../run.ts';

const engine = await connectEngine().catch(() => undefined);
const here = atNode();
let project: string;

const shell = async (line: string) => (await promisify(execFile)('sh', ['-ec', line], { cwd: project })).stdout;
const homeIn = (folder: string) => openHome(homeDirectory('a', { env: {}, cwd: join(project, folder) }));
const read = (file: string) => readFile(join(project, file), 'utf8');

async function put(files: Record<string, string>): Promise<void> {
  for (const [file, text] of Object.entries(files)) {
    await mkdir(dirname(join(project, file)), { recursive: true });
    await writeFile(join(project, file), text);
  }
}

beforeEach(async () => {
  project = await mkdtemp(join(tmpdir(), 'conclave-project-'));
  await shell('git init -q');
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await rm(project, { recursive: true });
});

it('"git add ." takes no key', async () => {
  await homeIn('.').makeSecrets();
  expect(await shell('git add . && git ls-files')).toBe('.dockerignore\n');
});

it('any command hides a folder that an earlier release made', async () => {
  await put({ '.conclave/other/secrets/network.key': 'key' });
  vi.stubEnv('CONCLAVE_HOME', join(project, '.conclave'));
  await here.conclave('status');
  expect(await shell('git add . && git ls-files')).toBe('.dockerignore\n');
});

it.skipIf(engine === undefined).each(['.', 'services/agents'])(
  '"COPY . ." takes no key from %s (needs a Docker engine)',
  { timeout: 60_000 },
  async (folder) => {
    await put({ Dockerfile: 'FROM scratch\nCOPY . .\n', 'own.txt': '' });
    await homeIn(folder).makeSecrets();
    const files = await shell(`
      image=$(docker build -q .); trap 'docker rm $container; docker rmi $image' EXIT
      container=$(docker create $image none); docker export $container | tar t`);
    expect(files).toContain('own.txt');
    expect(files).not.toContain('.conclave');
  },
);

it("a user's ignore files keep their lines, and get the rule once, after their exceptions", async () => {
  const own = { '.dockerignore': 'dist', 'Dockerfile.dockerignore': '**/.conclave\r\n!**/*.pem\r\n' };
  await put(own);
  await homeIn('.').makeSecrets();
  await homeIn('.').makeSecrets();
  expect(await read('.dockerignore')).toMatch(/^dist\n#.*\n\*\*\/\.conclave\n$/);
  expect(await read('Dockerfile.dockerignore')).toMatch(/^\S+\r\n!\S+\r\n#.*\n\*\*\/\.conclave\n$/);
});

it('an ignore file that cannot be written is reported, and stops no command', async () => {
  await mkdir(join(project, '.dockerignore'));
  await homeIn('.').makeSecrets();
  vi.stubEnv('CONCLAVE_HOME', join(project, '.conclave'));
  expect(await here.conclave('status')).toMatchObject({ code: 0, err: expect.stringContaining('.dockerignore') });
});

it('the folder goes with its last cluster', async () => {
  const home = homeIn('.');
  await home.makeSecrets();
  await home.forget();
  expect(await readdir(project)).not.toContain('.conclave');
});
