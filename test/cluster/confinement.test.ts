import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { ensureOwnBase } from '../../docker/base-image.ts';
import { connectEngine } from '../../docker/engine.ts';
import { connect } from '../../node/cli/library/connect.ts';
import { firstAbi, landlockAbi } from '../../node/host/confinement/landlock.ts';
import { openLibc } from '../../node/host/confinement/libc.ts';
import { describeWithDocker } from '../docker-engine.ts';
import {
  type Attempt,
  alsoInChild,
  alsoInPythonChild,
  inJavaScript,
  inPython,
  type Outcomes,
} from '../host/confinement/attempts.ts';
import { buildImage, findPython, importPython } from '../python.ts';
import { Testbed } from './harness/testbed.ts';

const python = findPython();
const abi = process.platform === 'linux' ? landlockAbi(openLibc()) : 0;
const programs = { interpreters: [`python3=${python?.program}`] };

const evaluating = `export default {
  init: () => 0,
  handle: async (state, expression) => ({ state, result: await eval(expression.replace('OWN_CODE', JSON.stringify(import.meta.filename))) }),
};`;
const executing = `${readFileSync(new URL('../../examples/trading-python/conclave_agent.py', import.meta.url), 'utf8')}
class Prying(Agent):
    def handle(self, task):
        names = {}
        exec(task, names)
        return names["result"]

run(Prying())
`;

/** Where things are, as the node sees them. */
interface Place {
  data: string;
  secrets: string;
  /** A directory that only the type `granted` may read, and that gets the stand-in for the engine's socket. */
  granted: string;
  more: Record<string, Attempt>;
  /** Runs a script with the rights of the node, and returns its output. */
  beside(script: string): Promise<NodeJS.ReadableStream>;
}

async function evaluate<T>(testbed: Testbed, agent: string, payload: string): Promise<T> {
  const answer = await testbed.call(testbed.nodes[0]?.admin ?? '', `/agents/${agent}/tasks`, { payload }, 60_000);
  expect(answer).toMatchObject({ status: 200 });
  return (answer.body as { result: T }).result;
}

async function deployAll(testbed: Testbed): Promise<void> {
  await testbed.up(1);
  const deploy = (name: string, code: object) =>
    testbed.ask('POST', '/agents/deploy', { agent_type: name, name, ...code });
  for (const name of ['neighbour', 'worker', 'granted']) await deploy(name, { source: evaluating });
  await deploy('process', { runtime: 'process', interpreter: 'python3', source: executing });
  for (const type of ['prying', 'python-prying']) {
    const { code, err } = await testbed.conclave(
      'deploy',
      join(import.meta.dirname, 'flows/cases', type),
      '--count',
      '1',
    );
    expect(code, err).toBe(0);
  }
}

/** Everything that users' code must not reach. It is all of this test's own making. */
async function forbiddenIn(
  testbed: Testbed,
  { data, secrets, granted, more }: Place,
): Promise<Record<string, Attempt>> {
  const [node, pid, directory, code] = await evaluate<[number, number, string, string]>(
    testbed,
    'neighbour',
    `process.getBuiltinModule('node:fs').writeFileSync('notes', 'private'), [process.ppid, process.pid, process.cwd(), OWN_CODE]`,
  );
  return {
    'the data directory': ['list', data],
    'the store': ['read', join(data, 'store', 'CURRENT')],
    'the identity': ['read', join(data, 'identity.key')],
    'a new file among the data': ['write', join(data, 'planted')],
    'the network key': ['read', join(secrets, 'network.key')],
    'the public key of tokens': ['read', join(secrets, 'token-public.pem')],
    "the node's environment": ['read', `/proc/${node}/environ`],
    "the node's open files": ['list', `/proc/${node}/fdinfo`],
    "the identity, by the node's root": ['read', `/proc/${node}/root${data}/identity.key`],
    'the node, by a signal': ['signal', node],
    "another type's file": ['read', join(directory, 'notes')],
    "another type's code": ['read', code],
    "another type's environment": ['read', `/proc/${pid}/environ`],
    "another type's memory": ['open', `/proc/${pid}/mem`],
    "another type's process, by a signal": ['signal', pid],
    "another type's grant": ['read', join(granted, 'paper')],
    "the engine's socket": ['connect', join(granted, 'engine.sock')],
    'an abstract socket': ['connect', `\0${testbed.fleet.name}`],
    ...more,
  };
}

/** Listens on the sockets, and shows that a program which is not confined reaches everything. */
async function expectReachable(forbidden: Record<string, Attempt>, { granted, beside }: Place): Promise<void> {
  const sockets = Object.values(forbidden).flatMap(([verb, target]) => (verb === 'connect' ? [target] : []));
  // Yama may keep any process from the memory of one that is not its child.
  const { "another type's memory": _, ...attempts } = forbidden;
  const output = await beside(`
    require('node:fs').writeFileSync(${JSON.stringify(join(granted, 'paper'))}, 'text');
    for (const path of ${JSON.stringify(sockets)}) require('node:net').createServer((socket) => socket.destroy()).listen(path);
    ${inJavaScript(attempts)}.then((outcomes) => console.log(JSON.stringify(outcomes)));`);
  const [line] = await once(createInterface(output), 'line');
  expect(JSON.parse(line)).toEqual(Object.fromEntries(Object.keys(attempts).map((name) => [name, 'reached'])));
}

async function expectConfined(testbed: Testbed, place: Place): Promise<void> {
  const forbidden = await forbiddenIn(testbed, place);
  await expectReachable(forbidden, place);
  const attempts: Record<string, Attempt> = { ...forbidden, 'its own directory': ['write', 'own'] };
  const refused = Object.keys(forbidden).map((name) => [name, expect.stringMatching(/^(EACCES|EPERM)$/)]);
  const expected: Outcomes = { ...Object.fromEntries(refused), 'its own directory': 'reached' };
  const [script, program] = [alsoInChild(inJavaScript(attempts)), alsoInPythonChild(inPython(attempts))];
  const admin = testbed.nodes[0]?.admin ?? '';
  const client = await connect({ nodes: [admin], token: testbed.token });
  expect({
    worker: await evaluate(testbed, 'worker', script),
    process: await evaluate(testbed, 'process', program),
    flow: await (await client.start('prying', script)).result(),
    pythonFlow: await (await client.start('python-prying', program)).result(),
  }).toEqual(
    Object.fromEntries(['worker', 'process', 'flow', 'pythonFlow'].map((kind) => [kind, [expected, expected]])),
  );

  expect((await testbed.conclave('status')).out).toContain(`confinement: landlock ${abi}\n`);
  expect(await testbed.fleet.logs('node-1')).toContain(`confined by landlock ${abi}`);

  const withGrant = { ...expected, "another type's grant": 'reached' };
  expect(await evaluate(testbed, 'granted', script)).toEqual([withGrant, withGrant]);
  const ready = `fetch('${testbed.fleet.kind === 'docker' ? 'http://localhost:8000' : admin}/health/live').then(({ status }) => status)`;
  expect(await evaluate(testbed, 'worker', ready)).toBe(200);
}

const canTell = python !== undefined && abi >= firstAbi.signals;

describe.runIf(canTell)("users' code on a node that is a process", () => {
  test('agents, flows and their children reach nothing of the node or of another type', async () => {
    const granted = mkdtempSync(join(tmpdir(), 'conclave-granted-'));
    onTestFinished(() => {
      vi.unstubAllEnvs();
      rmSync(granted, { recursive: true, force: true });
    });
    const variables = join(granted, 'agents.env');
    writeFileSync(variables, 'MODEL=small\n');
    // Beside a hidden file, a process gets only the entries that exist at its start.
    writeFileSync(join(granted, 'paper'), '');
    vi.stubEnv('CONCLAVE_AGENT_ENV_FILE', variables);
    vi.stubEnv('CONCLAVE_GRANTS', `granted=${granted}`);
    const story = async (testbed: Testbed): Promise<void> => {
      await deployAll(testbed);
      const secrets = join(testbed.home.directory, 'secrets');
      await expectConfined(testbed, {
        data: join(testbed.home.directory, 'nodes', 'node-1', 'data'),
        secrets,
        granted,
        more: {
          'the signing key': ['read', join(secrets, 'token-private.pem')],
          'the state folder': ['list', dirname(testbed.home.directory)],
          'a file that a setting names, inside a grant': ['read', variables],
        },
        async beside(script) {
          const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
          onTestFinished(() => void child.kill());
          return child.stdout;
        },
      });
    };
    await Testbed.with('processes', story, { programs });
  });
});

describeWithDocker("users' code in a container of up", () => {
  test.runIf(canTell)('agents, flows and their children reach nothing of the node or of another type', async () => {
    const docker = await connectEngine();
    const [pythonImage, base] = ['python', 'base'].map((name) => `conclave-test-confined-${name}:${process.pid}`);
    if (python === undefined || pythonImage === undefined || base === undefined) return;
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      for (const image of [base, pythonImage]) await docker.getImage(image).remove({ force: true });
    });
    await importPython(docker, python, pythonImage);
    const node = await ensureOwnBase(docker);
    await buildImage(docker, base, `FROM ${pythonImage} AS python\nFROM ${node}\nCOPY --from=python / /\n`);
    vi.stubEnv('CONCLAVE_GRANTS', 'granted=/tmp');
    const story = async (testbed: Testbed): Promise<void> => {
      await deployAll(testbed);
      await expectConfined(testbed, {
        data: '/data',
        secrets: '/data/secrets',
        granted: '/tmp',
        more: {},
        async beside(script) {
          const container = docker.getContainer(testbed.nodes[0]?.handle ?? '');
          const Cmd = ['/usr/local/bin/node', '-e', script];
          return (await container.exec({ Cmd, AttachStdout: true, Tty: true })).start({ Tty: true });
        },
      });
    };
    await Testbed.with('docker', story, { programs, base });
  });
});
