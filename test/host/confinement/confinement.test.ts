import { execFileSync, type StdioOptions, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { Confinement } from '../../../node/host/confinement/confinement.ts';
import { firstAbi, landlockAbi } from '../../../node/host/confinement/landlock.ts';
import { openLibc } from '../../../node/host/confinement/libc.ts';
import { bubblewrap, type Gap, landlock, seccomp, unconfined } from '../../../node/host/confinement/mechanisms.ts';
import { findPython } from '../../python.ts';
import { createAgents, createConfinement, createProcesses, launcher } from '../agents-kit.ts';
import { RunnerStage } from '../runner-stage.ts';
import { scripted } from '../scripted-agents.ts';
import { type Attempt, inJavaScript, inPython, type Outcomes } from './attempts.ts';

const abi = process.platform === 'linux' ? landlockAbi(openLibc()) : 0;
const python = findPython()?.program;
const hasBubblewrap = spawnSync('/usr/bin/bwrap', ['--unshare-user', '--ro-bind', '/', '/', 'true']).status === 0;

let directory: string;
let scratch: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'confinement-'));
  scratch = join(directory, 'scratch');
  mkdirSync(scratch);
});

afterEach(() => rmSync(directory, { recursive: true, force: true }));

function file(path: string, content = ''): string {
  const whole = join(directory, path);
  mkdirSync(dirname(whole), { recursive: true });
  writeFileSync(whole, content);
  return whole;
}

interface RunOptions {
  type?: string;
  variables?: Record<string, string>;
  /** A file that the node has open. */
  open?: number;
}

/** Runs a confined program, and returns what it has printed on both streams. */
async function run(confinement: Confinement, command: string[], options: RunOptions = {}): Promise<string> {
  const { type, variables = {}, open = 'ignore' } = options;
  const launch = confinement.confine({ command, variables }, type, { read: [], write: [scratch] });
  const [program = '', ...args] = launch.command;
  const stdio: StdioOptions = ['ignore', 'pipe', 'pipe', ...Array<'ignore'>(30).fill('ignore'), open];
  const { stdout, stderr } = spawn(program, args, { cwd: scratch, env: launch.variables, stdio });
  return (await Promise.all([stdout, stderr].map((stream) => (stream ? text(stream) : '')))).join('');
}

async function attempt(confinement: Confinement, attempts: Record<string, Attempt>, type?: string): Promise<Outcomes> {
  const script = `${inJavaScript(attempts)}.then((outcomes) => console.log(JSON.stringify(outcomes)))`;
  return JSON.parse(await run(confinement, [process.execPath, '-e', script], { ...(type && { type }) }));
}

const reachedIn = (outcomes: Outcomes): string[] =>
  Object.keys(outcomes).filter((name) => outcomes[name] === 'reached');

describe.runIf(process.platform === 'linux')('the mechanisms of Linux', () => {
  const older = [1, 3, firstAbi.signals, firstAbi.unixSockets].filter((version) => version < abi);
  const mechanisms = [
    ...[...older, ...(abi > 0 ? [abi] : [])].map((version) => landlock(launcher, version)),
    ...(hasBubblewrap ? [bubblewrap(launcher)] : []),
    seccomp(launcher),
    unconfined,
  ];

  test.for(mechanisms)('a worker agent answers under $name', async (mechanism) => {
    const confinement = createConfinement({ mechanism });
    const stage = new RunnerStage((onReport) => createAgents({ directory, confinement, onReport }));
    stage.runner.start({ agent: 'a', agentType: 'a', epoch: 1, source: scripted, state: undefined });
    const task = `return String((await import('node:child_process')).execSync('echo $PPID')) === process.pid + '\\n'`;
    expect(await stage.run('a', 't', task).finally(() => stage.runner.stopAll())).toMatchObject({ value: true });
  });

  test.for(mechanisms)('$name leaves nothing open but what it declares', async (mechanism) => {
    const sockets = [join(directory, 'engine.sock'), `\0${directory}`];
    for (const path of sockets) {
      const server = createServer((socket) => socket.destroy()).listen(path);
      onTestFinished(() => void server.close());
      await once(server, 'listening');
    }
    const byGap: Record<Gap, Attempt[]> = {
      files: [
        ['read', file('data/key')],
        ['list', join(directory, 'data')],
        ['write', join(directory, 'planted')],
      ],
      processes: [['read', `/proc/${process.pid}/environ`]],
      sockets: sockets.map((path) => ['connect', path]),
      signals: [['signal', process.pid]],
    };
    const named = Object.entries(byGap).flatMap(([gap, all]) => all.map((one, at) => [`${gap} ${at}`, one] as const));
    const attempts: Record<string, Attempt> = { ...Object.fromEntries(named), own: ['write', 'own'] };
    const reached = reachedIn(await attempt(createConfinement({ mechanism }), attempts));
    const isDeclared = (name: string): boolean => mechanism.gaps.some((gap) => name.startsWith(gap));
    expect(reached.filter((name) => !isDeclared(name))).toEqual(['own']);
    // Only without any confinement does everything work, even a plain signal.
    expect(reached.includes('signals 0')).toBe(mechanism === unconfined);
    expect(reached.length === named.length + 1).toBe(mechanism === unconfined);
  });

  test.runIf(abi > 0)('Landlock without the right to truncate lets code empty only its own files', async () => {
    const [log, paper, own] = [file('data/log', 'kept'), file('paper', 'kept'), file('scratch/own', 'old')];
    const grants = [{ type: '*', path: paper, isWritable: false }];
    const script = `
      const { O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY } = fs.constants;
      for (const path of ${JSON.stringify([log, paper, own])})
        for (const mode of [O_RDONLY, O_WRONLY, O_RDWR, O_WRONLY | O_RDWR]) fs.open(path, mode | O_TRUNC, () => {});`;
    await run(createConfinement({ mechanism: landlock(launcher, 1), grants }), [process.execPath, '-e', script]);
    expect([log, paper, own].map((path) => readFileSync(path, 'utf8'))).toEqual(['kept', 'kept', '']);
  });

  test.runIf(python && abi > 0)('the filter allows only pairs of sockets that cannot get another peer', async () => {
    const program = `import socket
for kind in socket.SOCK_STREAM, socket.SOCK_SEQPACKET, socket.SOCK_DGRAM, socket.SOCK_RAW:
    try: print(len(socket.socketpair(socket.AF_UNIX, kind)))
    except PermissionError: print("refused")`;
    const confinement = createConfinement({ mechanism: landlock(launcher, 1), interpreters: [python ?? ''] });
    expect(await run(confinement, [python ?? '', '-c', program])).toBe('2\n2\nrefused\nrefused\n');
  });
});

describe.runIf(abi > 0)('a confined process', () => {
  test('a hidden path stays hidden inside a grant, also behind a link, and its neighbours do not', async () => {
    const [key, paper, report] = [file('project/deep/key'), file('project/deep/paper'), file('out/report')];
    const signing = file('project/.conclave/signing-key');
    symlinkSync(key, join(directory, 'project/link'));
    symlinkSync(key, join(directory, 'named'));
    const confinement = createConfinement({
      hidden: [join(directory, 'named'), dirname(signing)],
      grants: [
        { type: 'reader', path: join(directory, 'project'), isWritable: false },
        { type: '*', path: dirname(report), isWritable: true },
      ],
    });
    const attempts: Record<string, Attempt> = {
      key: ['read', key],
      link: ['read', join(directory, 'project/link')],
      signing: ['read', signing],
      paper: ['read', paper],
      'change the paper': ['write', paper],
      report: ['write', report],
    };
    expect(reachedIn(await attempt(confinement, attempts, 'reader'))).toEqual(['paper', 'report']);
    expect(reachedIn(await attempt(confinement, attempts, 'other'))).toEqual(['report']);
  });

  test('a grant that an agent has replaced by a link opens nothing', async () => {
    const [key, inbox] = [file('data/key'), dirname(file('out/inbox/letter'))];
    const confinement = createConfinement({ grants: [{ type: '*', path: inbox, isWritable: false }] });
    rmSync(inbox, { recursive: true });
    symlinkSync(dirname(key), inbox);
    expect(await attempt(confinement, { key: ['read', key] })).toEqual({ key: 'EACCES' });
  });

  test("the system's programs, name resolution and time zones work, and the rest of /etc is closed", async () => {
    const script = `
      const { execSync } = require('node:child_process');
      console.log(String(execSync('TZ=Asia/Tokyo date -d @0 +%H; cat /etc/shadow 2>/dev/null || echo closed')).trim());
      require('node:dns').lookup('localhost', 4, (error, address) => console.log(error ?? address));`;
    const hour = execFileSync('date', ['-d', '@0', '+%H'], { env: { ...process.env, TZ: 'Asia/Tokyo' } });
    expect(await run(createConfinement(), [process.execPath, '-e', script])).toBe(`${hour}closed\n127.0.0.1\n`);
  });

  test('the variables of an agent run no code before the process is confined', async () => {
    const key = file('data/key', 'secret');
    writeFileSync(
      join(scratch, 'early.cjs'),
      `try { require('fs').readFileSync('${key}') } catch (e) { console.log(e.code) }`,
    );
    const variables = { NODE_OPTIONS: `--require ${scratch}/early.cjs`, LARGE: 'ä'.repeat(60_000) };
    const command = [process.execPath, '-p', 'process.env.LARGE.length'];
    expect(await run(createConfinement(), command, { variables })).toBe('EACCES\n60000\n');
  });

  test('a file that the node has open is not inherited', async () => {
    const open = openSync(file('data/key', 'secret'), 'r');
    onTestFinished(() => closeSync(open));
    const command = [
      process.execPath,
      '-e',
      `require('fs').read(33, (error, length) => console.log(error?.code ?? length))`,
    ];
    expect(await run(createConfinement({ mechanism: unconfined }), command, { open })).toBe('6\n');
    expect(await run(createConfinement(), command, { open })).toBe('EBADF\n');
  });

  test('a refusal in a task or in a start says how a path is granted', async () => {
    const read = `process.getBuiltinModule('node:fs').readFileSync('${file('paper')}');`;
    const interpreters = new Map([['node', process.execPath]]);
    const workers = new RunnerStage((onReport) => createAgents({ directory, onReport }));
    const programs = new RunnerStage((onReport) => createProcesses({ directory, interpreters, onReport }));
    onTestFinished(async () => void (await Promise.all([workers, programs].map(({ runner }) => runner.stopAll()))));
    const order = { agentType: 'a', epoch: 1, state: undefined };
    const refuses = `try { ${read} } catch ({ message }) { console.error(message); process.exit(1) }`;
    workers.runner.start({ ...order, agent: 'a', source: scripted });
    workers.runner.start({ ...order, agent: 'b', source: read });
    programs.runner.start({ ...order, agent: 'c', source: refuses, interpreter: 'node' });
    const advised = { reason: expect.stringMatching(/EACCES.*paper.*CONCLAVE_GRANTS/) };
    expect((await workers.run('a', 'read', read)).value).toEqual(advised);
    expect((await workers.run('a', 'other', 'throw new Error("no")')).value).toEqual({ reason: 'no' });
    expect([await workers.failure('b'), await programs.failure('c')]).toMatchObject([advised, advised]);
  });

  test('Node runs scripts although the data directory lies in a project, whose package.json is closed', async () => {
    const data = join(dirname(file('project/package.json', '{"type":"module"}')), 'data');
    const interpreters = new Map([['node', process.execPath]]);
    const workers = new RunnerStage((onReport) => createAgents({ directory: data, onReport }));
    const programs = new RunnerStage((onReport) => createProcesses({ directory: data, interpreters, onReport }));
    onTestFinished(async () => void (await Promise.all([workers, programs].map(({ runner }) => runner.stopAll()))));
    const order = { agent: 'a', agentType: 'a', epoch: 1, state: undefined };
    workers.runner.start({ ...order, source: scripted });
    programs.runner.start({ ...order, source: 'process.exit(42)', interpreter: 'node' });
    const task = `
      (await import('node:fs')).writeFileSync('tool.js', 'console.log(typeof require)');
      return String((await import('node:child_process')).execFileSync(process.execPath, ['tool.js']));`;
    expect.soft((await workers.run('a', 'tool', task)).value).toBe('function\n');
    expect((await programs.failure('a')).reason).toContain('42');
  });

  test('a program that cannot be executed ends with the reason', async () => {
    expect(await run(createConfinement(), [join(directory, 'missing')])).toMatch(/was not started.*ENOENT/);
  });

  test.runIf(python)('an interpreter in a venv has its packages, and not the project around them', async () => {
    const project = join(directory, 'project');
    execFileSync(python ?? '', ['-m', 'venv', '--without-pip', '--copies', project]);
    const interpreter = join(project, 'bin', 'python');
    const packages = execFileSync(interpreter, ['-c', 'import site; print(site.getsitepackages()[0], end="")']);
    writeFileSync(join(String(packages), 'installed.py'), '');
    const attempts = inPython({ project: ['read', file('project/.env')], limit: ['limit', process.pid] });
    const program = `import installed, ssl\n${attempts}\nprint(json.dumps(outcomes))`;
    const printed = await run(createConfinement({ interpreters: [interpreter] }), [interpreter, '-c', program]);
    expect(printed).toBe('{"project": "EACCES", "limit": "EPERM"}\n');
  });
});
