import { spawnSync } from 'node:child_process';
import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';

const asOldNode = `data:text/javascript,Object.defineProperty(process, 'version', { value: 'v22.12.0' })`;

let root: string;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'conclave-launcher-'));
  await cp(new URL('../bin', import.meta.url), join(root, 'bin'), { recursive: true });
  await writeFile(join(root, 'package.json'), '{ "type": "module" }');
  await mkdir(join(root, 'node_modules', '.bin'), { recursive: true });
});
afterEach(() => rm(root, { recursive: true, force: true }));

/** Puts a shell script in the place of the package's Node. */
const installNode = (script: string, mode = 0o755) =>
  writeFile(join(root, 'node_modules', '.bin', 'node'), `#!/bin/sh\n${script}\n`, { mode });

const launch = () =>
  spawnSync(process.execPath, ['--import', asOldNode, join(root, 'bin', 'conclave.js'), 'status'], {
    encoding: 'utf8',
  });

describe('the command line on a machine with an old Node', () => {
  test("runs on the package's Node, and ends with its exit code", async () => {
    await installNode('if [ "$1" = --version ]; then echo v26.0.0; else echo "$2"; exit 3; fi');
    expect(launch()).toMatchObject({ status: 3, stdout: 'status\n', stderr: '' });
  });

  test("names the system package to install if the package's Node lacks libatomic", async () => {
    const printed = 'node: error while loading shared libraries: libatomic.so.1: cannot open shared object file';
    await installNode(`echo '${printed}' >&2; exit 127`);
    const { status, stderr } = launch();
    expect(status).toBe(1);
    expect(stderr).toContain(`cannot start:\n${printed}\nNothing was changed. Install the system package "libatomic1"`);
    expect(stderr).not.toContain('npm ci');
  });

  test.each([
    ['its output', 'echo "GLIBC_2.28 not found" >&2; exit 1', 0o755, 'GLIBC_2.28 not found'],
    ['its exit code', 'exit 9', 0o755, 'it ended with code 9'],
    ['the signal that ended it', 'kill -KILL $$', 0o755, 'it was ended by SIGKILL'],
    ['the error of the system', '', 0o644, 'EACCES'],
  ])("reports %s if the package's Node does not start", async (_what, script, mode, cause) => {
    await installNode(script, mode);
    const { status, stderr } = launch();
    expect(status).toBe(1);
    expect(stderr).toContain(`${cause}\nNothing was changed. Correct that, or install Node 26`);
  });

  test(`advises "npm ci" if the package's Node is missing or too old`, async () => {
    expect(launch().stderr).toContain('is not installed.\nNothing was changed. Run "npm ci"');
    await installNode('echo v24.1.0');
    expect(launch().stderr).toContain('has the version "v24.1.0".\nNothing was changed. Run "npm ci"');
  });
});
