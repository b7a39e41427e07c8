import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFile, mkdir, readdir, readFile, readlink, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join, resolve } from 'node:path';
import { Writable } from 'node:stream';
import { decodeProtectedHeader, importSPKI, jwtVerify } from 'jose';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { isPortTaken } from '../../../docker/host-port.ts';
import { down } from '../../../node/cli/commands/down.ts';
import { logs } from '../../../node/cli/commands/logs.ts';
import { kill } from '../../../node/cli/commands/nodes.ts';
import { up } from '../../../node/cli/commands/up.ts';
import { askAny, bringUp, waitForMembers } from '../../../node/cli/local-cluster/bring-up.ts';
import { type Home, homeDirectory, openHome } from '../../../node/cli/local-cluster/home.ts';
import { claimHome } from '../../../node/cli/local-cluster/home-claim.ts';
import { createProcessFleet } from '../../../node/cli/local-cluster/process-fleet.ts';
import { lookAtProcess, type ProcessIdentity } from '../../../node/cli/local-cluster/process-identity.ts';
import { type ProcessRecord, ProcessRecords } from '../../../node/cli/local-cluster/process-record.ts';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import { type Console } from '../../../node/cli/output/output.ts';
import { runCommandLine } from '../../../node/cli/program.ts';
import { makeStandIn, type StandIn, until } from '../../docker/stand-in.ts';
import { freePorts } from '../../ports.ts';

const waitedMs = 60_000;

let standIn: StandIn;
let home: Home;
let port: number;
let printed: { out: string; err: string };

function console(onErr: (text: string) => void = () => {}): Console {
  const writable = (to: 'out' | 'err', on: (text: string) => void) =>
    new Writable({
      write(chunk, _, done) {
        printed[to] += String(chunk);
        on(String(chunk));
        done();
      },
    });
  return { out: writable('out', () => {}), err: writable('err', onErr) };
}

const options = () => ({
  name: 'local',
  processes: true,
  home: home.directory,
  distDirectory: standIn.distDirectory,
  port,
  timeoutMs: waitedMs,
});
const openProcesses = () =>
  createProcessFleet({ name: 'local', home, distDirectory: standIn.distDirectory, portFirst: port });

beforeEach(async () => {
  standIn = await makeStandIn();
  home = openHome(join(standIn.directory, 'state', 'local'));
  port = await freePorts(6);
  printed = { out: '', err: '' };
});
const removal = () => ({ ...options(), volumes: true, yes: true });

afterEach(async () => {
  await openProcesses().down();
  await standIn.remove();
});

describe('a fleet of local processes', () => {
  it("up starts no node if the agents' variables have a key for models", async () => {
    const file = join(standIn.directory, 'agents.env');
    await writeFile(file, 'OPENAI_API_KEY=sk-1\n');
    vi.stubEnv('CONCLAVE_AGENT_ENV_FILE', file);
    onTestFinished(() => void vi.unstubAllEnvs());
    await expect(bringUp({ fleet: openProcesses(), home, count: 1 })).rejects.toThrow('sets OPENAI_API_KEY');
    expect(await openProcesses().list()).toEqual([]);
  });

  it('up starts the nodes and prints a table with next steps, and down leaves no trace', async () => {
    expect(await up(3, options(), console())).toBe(0);
    for (const part of [
      'node-1',
      'leader',
      'voter',
      `http://127.0.0.1:${port + 2}`,
      'node-1 leads',
      'conclave kill node-1 --name local',
    ])
      expect(printed.out).toContain(part);
    const pids = (await openProcesses().list()).map((node) => Number(node.handle));
    expect(await down(removal(), console())).toBe(0);
    // A process that has ended stays visible until its parent has read its exit code.
    await vi.waitFor(() => {
      for (const pid of pids) expect(() => process.kill(pid, 0)).toThrow('ESRCH');
    }, waitedMs);
    await expect(stat(home.directory)).rejects.toThrow('ENOENT');
    expect(await down(removal(), console())).toBe(0);
    expect(printed.out).toContain('nothing of cluster "local" to remove');
  });

  it('a second up changes nothing, a larger one adds nodes, and a smaller one is refused', async () => {
    expect(await up(2, { ...options(), json: true }, console())).toBe(0);
    const first = JSON.parse(printed.out);
    expect(first).toMatchObject({
      ok: true,
      kind: 'processes',
      created: ['node-1', 'node-2'],
      leader: { name: 'node-1' },
    });
    printed.out = '';
    expect(await up(3, { ...options(), json: true }, console())).toBe(0);
    const second = JSON.parse(printed.out);
    expect(second).toMatchObject({ created: ['node-3'], revived: [] });
    expect(second.nodes.slice(0, 2).map((node: { pid: string }) => node.pid)).toEqual(
      first.nodes.map((node: { pid: string }) => node.pid),
    );
    expect(await openProcesses().logs('node-3')).toContain('"expect":"0"');
    expect(await up(2, options(), console())).toBe(1);
    expect(printed.err).toContain('has 3 nodes, and "up" does not make it smaller. Nothing was changed.');
  });

  it('up gives each node the ports of the others, and none of them the HTTP port', async () => {
    await openProcesses().up(2);
    await openProcesses().up(3);
    const ports = (await new ProcessRecords(home.directory).list()).map((record) => record.peerPort);
    const joins = [ports.slice(1, 2), ports.slice(0, 1), ports.slice(0, 2)];
    for (const [index, others] of joins.entries()) {
      const join = others.map((other) => `/ip4/127.0.0.1/tcp/${other}`).join(',');
      const log = () => openProcesses().logs(`node-${index + 1}`);
      await vi.waitFor(async () => expect(await log()).toContain(`"join":"${join}"`), waitedMs);
    }
  });

  it('up names the peer port of a dead node if another program has taken it, and starts the others', async () => {
    for (const { name } of (await openProcesses().up(6)).nodes) await openProcesses().kill(name);
    const [{ peerPort }] = (await new ProcessRecords(home.directory).list()) as [ProcessRecord];
    const other = createServer().listen(peerPort, '127.0.0.1');
    onTestFinished(() => void other.close());
    await once(other, 'listening');
    expect(await up(6, options(), console())).toBe(1);
    expect(printed.err).toContain(`Port ${peerPort}, the peer port of node-1, is taken by another program.`);
    const down = (await openProcesses().list()).filter(({ state }) => state !== 'running');
    expect(down.map(({ name }) => name)).toEqual(['node-1']);
  });

  it('kill accepts the end of an id, and up restarts the dead node on its disk', async () => {
    await bringUp({ fleet: openProcesses(), home, count: 2 });
    expect(await kill('innode-2', options(), console())).toBe(0);
    expect(printed.out).toContain('node-2 was killed');
    expect((await openProcesses().list()).map((node) => node.state)).toEqual(['running', 'exited']);
    expect(await kill('node-2', options(), console())).toBe(1);
    expect(await kill('node-7', options(), console())).toBe(1);
    expect(printed.err).toContain('There is no node "node-7" in cluster "local"');
    const { revived } = await bringUp({ fleet: openProcesses(), home, count: 2 });
    expect(revived).toEqual(['node-2']);
    expect(await openProcesses().logs('node-2')).toContain('"boot":2');
  });

  it('up restarts a founder with a lost disk as a joining node, unless all disks were lost', async () => {
    const fleet = openProcesses();
    const told = async (node: string) => (await fleet.logs(node)).trimEnd().split('\n').at(-1) ?? '';
    const startAgain = async (node: string): Promise<string> => {
      const before = await told(node);
      await fleet.kill(node);
      await fleet.start(node);
      await vi.waitFor(async () => expect(await told(node)).not.toBe(before), waitedMs);
      return told(node);
    };
    await bringUp({ fleet, home, count: 1 });
    await bringUp({ fleet, home, count: 2 });
    expect(await startAgain('node-1')).toContain('"expect":"1"');
    await mkdir(join(home.directory, 'nodes', 'node-2', 'data', 'store'), { recursive: true });
    expect(await startAgain('node-1')).toMatch(/"expect":"0".*"join":"[^"]+"|"join":"[^"]+".*"expect":"0"/);
  });

  it('up can be repeated without its --port', async () => {
    expect(await up(1, options(), console())).toBe(0);
    vi.stubEnv('CONCLAVE_HOME', join(standIn.directory, 'state'));
    try {
      const again = ['up', '1', '--processes', '--name', 'local'];
      expect(await runCommandLine(again, console()), printed.err).toBe(0);
    } finally {
      vi.unstubAllEnvs();
    }
  });

  it('up succeeds with a drained node, and says how that one gets agents again', async () => {
    await standIn.drain('node-2');
    expect(await up(2, options(), console()), printed.err).toBe(0);
    expect(printed.err).toContain('node-2 is drained: "conclave drain node-2 --undo"');
  });

  it.skipIf(process.platform !== 'linux')('up remembers the interpreters of the nodes', async () => {
    const environmentOf = async (): Promise<string> => {
      const [{ handle } = { handle: '' }] = await openProcesses().list();
      return (await readFile(`/proc/${handle}/environ`, 'utf8')).replaceAll('\0', '\n');
    };
    const made = { ...options(), interpreters: ['node=/usr/bin/node'], containers: ['talk:1', 'talk:2'] };
    vi.stubEnv('CONCLAVE_LEASE_READS', 'true');
    vi.stubEnv('CONCLAVE_CAPABILITIES', 'gpu');
    vi.stubEnv('CONCLAVE_STRATEGIES', 'strategies');
    vi.stubEnv('CONCLAVE_AGENT_ENV_FILE', '');
    expect(await up(1, made, console())).toBe(0);
    vi.unstubAllEnvs();
    const given = /CONCLAVE_INTERPRETERS=node=\/usr\/bin\/node\n[^]*CONCLAVE_CONTAINER_IMAGES=talk:1,talk:2\n/;
    expect(await environmentOf()).toMatch(given);
    await openProcesses().kill('node-1');
    const again = { ...options(), port: undefined };
    expect(await up(1, again, console())).toBe(0);
    expect(await environmentOf()).toMatch(given);
    for (const setting of ['LEASE_READS=true', 'CAPABILITIES=gpu', `STRATEGIES=${resolve('strategies')}`]) {
      expect(await environmentOf()).toContain(`CONCLAVE_${setting}\n`);
    }
    expect(await up(1, { ...again, base: 'node:24' }, console())).toBe(1);
    expect(printed.err).toContain('"--base" is for nodes in Docker. Nothing was changed.');
  });

  it('up refuses interpreters that no node would get, and gives them to a restarted node', async () => {
    expect(await up(2, options(), console())).toBe(0);
    const more = { ...options(), interpreters: ['node=/usr/bin/node'] };
    expect(await up(2, more, console())).toBe(1);
    expect(printed.err).toMatch(
      /node-1, node-2 keep the settings.*"--interpreters" would change nothing\. Nothing was changed.*"--rolling"/,
    );
    await openProcesses().kill('node-1');
    expect(await up(2, more, console())).toBe(0);
    expect(printed.err).toContain('node-2 keeps its own --interpreters');
    await openProcesses().kill('node-2');
    expect(await up(2, more, console())).toBe(0);
    // Now all nodes have it.
    expect(await up(2, more, console())).toBe(0);
    vi.stubEnv('CONCLAVE_LABELS', 'disk=ssd');
    expect(await up(2, options(), console())).toBe(0);
    vi.unstubAllEnvs();
    expect(printed.err).toContain('node-1, node-2 keep their own CONCLAVE_LABELS');
  });

  it('up drops a setting that a node could not use, and no other', async () => {
    const voters = async (): Promise<unknown> =>
      (await new ProcessRecords(home.directory).list())[0]?.settings?.['CONCLAVE_VOTERS'];
    vi.stubEnv('CONCLAVE_VOTERS', '9');
    for (let tries = 0; tries < 2; tries++) expect(await up(1, options(), console())).toBe(70);
    vi.unstubAllEnvs();
    expect(await up(1, options(), console())).toBe(0);
    expect(await voters()).toBeUndefined();
    for (const [value, code] of [
      ['3', 0],
      ['9', 70],
    ] as const) {
      await openProcesses().kill('node-1');
      vi.stubEnv('CONCLAVE_VOTERS', value);
      expect(await up(1, options(), console())).toBe(code);
      vi.unstubAllEnvs();
    }
    expect(await up(1, options(), console())).toBe(0);
    expect(await voters()).toBe('3');
  });

  it('nodes can be paused, resumed and stopped', async () => {
    const fleet = openProcesses();
    await bringUp({ fleet, home, count: 1 });
    const state = async () => (await fleet.list())[0]?.state;
    await fleet.pause('node-1');
    await until('paused', async () => (await state()) === 'paused');
    await fleet.unpause('node-1');
    await until('running', async () => (await state()) === 'running');
    await fleet.stop('node-1');
    expect(await state()).toBe('exited');
    expect(await fleet.logs('node-1')).toContain('got SIGTERM');
  });

  it('logs prints the output of an agent from all its nodes in order, and that of a node', async () => {
    await bringUp({ fleet: openProcesses(), home, count: 2 });
    const say = (node: string, line: object) =>
      appendFile(join(home.directory, 'nodes', node, 'node.log'), `${JSON.stringify(line)}\n`);
    const at = Date.now() + 60_000;
    await say('node-2', { time: at, agent: 'a-1', msg: 'first' });
    await say('node-1', { time: at + 1, agent: 'a-1', kind: 'agentPlaced', msg: 'a-1 is moved' });
    await say('node-1', { time: at + 2, agent: 'a-1', msg: 'second' });
    // Both nodes have the event, one of them later.
    const failed = {
      level: 40,
      agent: 'a-1',
      kind: 'agentFailed',
      at_ms: at + 2,
      msg: 'a-1 failed on node-1: no desk',
    };
    await say('node-1', { time: at + 2, ...failed });
    await say('node-2', { time: at + 90, ...failed });
    await say('node-1', { time: at + 3, agent: 'a-2', msg: 'other' });
    const args = { ...options(), lines: 100 };
    expect(await logs('a-1', args, console())).toBe(0);
    expect(printed.out).toMatch(
      /^\S+Z {2}node-2 {2}first\n\S+Z {2}node-1 {2}second\n\S+Z {2}node-1 {2}a-1 failed on node-1: no desk\n$/,
    );
    printed.out = '';
    expect(await logs('node-1', { ...args, lines: 4, json: true }, console())).toBe(0);
    const { lines } = JSON.parse(printed.out) as { lines: { agent: string | null; text: string }[] };
    const said = [
      [null, 'a-1 is moved'],
      ['a-1', 'second'],
      ['a-1', 'a-1 failed on node-1: no desk'],
      ['a-2', 'other'],
    ];
    expect(lines.map(({ agent, text }) => [agent, text])).toEqual(said);
    expect(await logs('a-3', args, console())).toBe(1);
    expect(printed.err).toContain(
      'The last 20000 lines of the logs of node-1, node-2 have no output of an agent "a-3"',
    );
    await say('node-1', { time: at + 4, agent: 'a-3', kind: 'agentPlaced', level: 30, msg: 'a-3 on node-1' });
    expect(await logs('a-3', args, console())).toBe(0);
    expect(printed.err).toContain('a-3 has printed nothing');
  });

  it('no signal is sent to another process that got a recorded pid', async () => {
    const fleet = openProcesses();
    await bringUp({ fleet, home, count: 1 });
    await fleet.kill('node-1');
    const stranger = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)']);
    try {
      const path = join(home.directory, 'nodes', 'node-1', 'process.json');
      const record = JSON.parse(await readFile(path, 'utf8'));
      const { pid, command, started } = (await lookAtProcess(stranger.pid as number)) as ProcessIdentity;
      record.process = { pid, command, started: `${started}0` };
      await writeFile(path, JSON.stringify(record));
      await fleet.kill('node-1');
      await fleet.down();
      expect(process.kill(stranger.pid as number, 0)).toBe(true);
      expect([stranger.exitCode, stranger.signalCode]).toEqual([null, null]);
    } finally {
      stranger.kill('SIGKILL');
    }
  });

  it('up prints the last output of a node that exits at once', async () => {
    await standIn.failOn('node-2');
    expect(await up(2, options(), console())).toBe(70);
    expect(printed.err).toMatch(/node-2 ended.*Its last output:.*told to fail.*conclave down --volumes --name local/s);
  });

  it('up names the taken port and the option, and leaves nothing', async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port + 1, '127.0.0.1', resolve));
    expect(await up(3, options(), console())).toBe(1);
    expect(printed.err).toMatch(new RegExp(`Port ${port + 1}, the admin port of node-2.*"--port"`));
    await expect(stat(home.directory)).rejects.toThrow('ENOENT');
    server.close();
  });

  it('up does not suggest another port to a cluster that has nodes', async () => {
    await openProcesses().up(1);
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port + 1, '127.0.0.1', resolve));
    await expect(openProcesses().up(2)).rejects.toThrow(/admin port of node-2.*left alone\. End that program/);
    server.close();
  });

  it('up removes the nodes that it added if another one cannot be restarted', async () => {
    await openProcesses().up(1);
    await openProcesses().kill('node-1');
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    await expect(openProcesses().up(3)).rejects.toThrow(/admin port of node-1.*that run were left alone/);
    expect((await openProcesses().list()).map(({ state }) => state)).toEqual(['exited']);
    server.close();
  });

  /** Leaves a store without a record, as a user does who removes an unreadable one. Returns the store's path. */
  async function storeWithoutRecord(node: string): Promise<string> {
    const store = join(home.directory, 'nodes', node, 'data', 'store');
    await mkdir(store, { recursive: true });
    return store;
  }
  const failAtLastStep = ({ done }: { done?: boolean }): void => {
    if (done) throw new Error('the last step failed');
  };

  it('a failed up keeps the data of a node whose record was removed', async () => {
    await home.makeSecrets();
    const store = await storeWithoutRecord('node-1');
    await expect(openProcesses().up(1, failAtLastStep)).rejects.toThrow('the last step failed');
    await stat(store);
  });

  it('up makes no new keys for the data of a node whose record was removed', async () => {
    const store = await storeWithoutRecord('node-2');
    const failure = await openProcesses().up(1, failAtLastStep).catch(String);
    await stat(store);
    expect(failure).toMatch(/The secrets .* are no longer in/);
  });

  it('an interrupted up says what is left and how to remove it', async () => {
    let isHeard: boolean[] = [];
    // Like npm, which forwards the signal that the terminal has sent to both.
    const interruptTwice = (text: string): void => {
      if (text.includes('processes run')) isHeard = [process.emit('SIGINT'), process.emit('SIGINT')];
    };
    expect(await up(2, options(), console(interruptTwice))).toBe(130);
    expect(isHeard).toEqual([true, true]);
    expect(printed.err).toMatch(/Interrupted\. node-1, node-2 remain.*conclave down --volumes --name local/);
    expect(await down({ ...removal(), processes: undefined }, console())).toBe(0);
    await expect(stat(home.directory)).rejects.toThrow('ENOENT');
  });

  it('up gives up after the timeout and names the missing nodes', async () => {
    const fleet = openProcesses();
    await bringUp({ fleet, home, count: 2 });
    await fleet.pause('node-2');
    const late = waitForMembers({ fleet, home, timeoutMs: 2_000 });
    await expect(late).rejects.toMatchObject({
      exitCode: 124,
      // If the machine stalls the last request to node-1, there is no status, and both are missing.
      message: expect.stringMatching(/(leads; missing:|no leader yet; missing: node-1,) node-2; node-2 is paused/),
    });
  });
});

it('a port on which a program answers is taken, even if the system would allow a second listener', async () => {
  const server = createServer();
  const [taken, free] = [port, port + 1];
  await new Promise<void>((listening) => server.listen(taken, '127.0.0.1', listening));
  const asOnMacOs = async (): Promise<boolean> => true;
  expect(await isPortTaken(taken, '127.0.0.1', asOnMacOs)).toBe(true);
  expect(await isPortTaken(free, '127.0.0.1', asOnMacOs)).toBe(false);
  expect([await isPortTaken(taken), await isPortTaken(free)]).toEqual([true, false]);
  server.close();
});

describe('requests to the nodes', () => {
  /** Some ports that `fetch` refuses to connect to. */
  const portsOfOthers = [6_665, 6_666, 6_667, 6_668, 6_669, 6_697, 10_080, 5_060, 5_061, 6_000];

  it('nodes are reached on every port, also on those that browsers avoid', async () => {
    const status = { cluster: 'c', mode: 'normal', leader: null, nodes: [] };
    const server = createServer((_, answer) => answer.end(JSON.stringify(status)));
    const taken = await Promise.all(portsOfOthers.map((one) => isPortTaken(one)));
    const avoided = portsOfOthers.find((_, index) => !taken[index]);
    await new Promise<void>((listening) => server.listen(avoided, '127.0.0.1', listening));
    const admin = `http://127.0.0.1:${avoided}`;
    const node = { name: 'node-1', number: 1, exitCode: undefined, admin, handle: '', connected: true } as const;
    expect(await askAny([{ ...node, state: 'running' }], 'token')).toEqual(status);
    server.close();
  });
});

describe('the state directory', () => {
  it('the state directory is below the working directory unless CONCLAVE_HOME names another place', () => {
    expect(homeDirectory('a', { env: {}, cwd: '/w' })).toBe('/w/.conclave/a');
    expect(homeDirectory('a', { env: { CONCLAVE_HOME: '/h' }, cwd: '/w' })).toBe('/h/a');
    for (const name of ['', '../up', 'A', 'a/b', '-a'])
      expect(() => homeDirectory(name)).toThrow('cannot name a cluster');
  });

  it('its tokens are valid for its public key, and only for the admin API', async () => {
    await expect(signToken(home)).rejects.toThrow('no key for tokens');
    const { tokenPublicKey } = await home.makeSecrets();
    const token = await signToken(home.directory);
    expect(decodeProtectedHeader(token)).toEqual({ alg: 'EdDSA', typ: 'at+jwt' });
    const key = await importSPKI(Buffer.from(tokenPublicKey).toString('utf8'), 'EdDSA');
    const { payload } = await jwtVerify(token, key, { issuer: 'conclave', audience: 'conclave-admin', typ: 'at+jwt' });
    expect(payload.sub).toBe('operator');
    expect((payload.exp ?? 0) - (payload.iat ?? 0)).toBe(12 * 3600);
  });

  it('incomplete keys, and those of a cluster with another name, are kept', async () => {
    await home.makeSecrets();
    const secrets = join(home.directory, 'secrets');
    const signingKey = await readFile(join(secrets, 'token-private.pem'), 'utf8');
    await rm(join(secrets, 'network.key'));
    expect(await up(1, options(), console())).toBe(1);
    expect(printed.err).toMatch(/has keys of a cluster.*network\.key is missing.*Nothing was changed.*"--name"/);
    await writeFile(join(secrets, 'network.key'), '');
    await home.writeNote({ kind: 'docker', name: 'other' });
    const fleet = openProcesses();
    await expect(bringUp({ fleet, home, count: 1 })).rejects.toThrow(/keys of cluster "other".*"--name other"/);
    expect(await readFile(join(secrets, 'token-private.pem'), 'utf8')).toBe(signingKey);
  });

  it('a new cluster starts with existing keys only if the signing key is there, too', async () => {
    await home.makeSecrets();
    await rm(join(home.directory, 'secrets', 'token-private.pem'));
    expect(await up(1, options(), console())).toBe(1);
    expect(printed.err).toMatch(/has keys of a cluster.*token-private\.pem is missing.*Nothing was changed/);
    expect(await openProcesses().list()).toEqual([]);
  });

  it('an unusable state directory is explained', async () => {
    await mkdir(join(home.directory, '..'), { recursive: true });
    await writeFile(home.directory, '');
    for (const command of [
      up(1, options(), console()),
      down(removal(), console()),
      kill('node-1', options(), console()),
    ])
      expect(await command).toBe(1);
    const lines = printed.err.trim().split('\n');
    expect(lines).toEqual(
      Array(3).fill(expect.stringMatching(/^The state directory .*local cannot be used: ENOTDIR.*CONCLAVE_HOME/)),
    );
    await rm(home.directory);
  });

  it('files that do not belong to the cluster survive its removal', async () => {
    const own = join(home.directory, 'nodes', 'notes.txt');
    await mkdir(join(home.directory, 'nodes', 'node-1'), { recursive: true });
    await writeFile(own, 'mine');
    await home.makeSecrets();
    await home.forget();
    expect(await readdir(home.directory, { recursive: true })).toEqual(['nodes', 'nodes/notes.txt']);
  });

  it('up refuses to watch a network that no engine has, also for processes', async () => {
    expect(await up(1, { ...options(), discover: ['no-such-network'] }, console())).toBe(1);
    expect(printed.err).toMatch(/needs a Docker engine|has no network "no-such-network"/);
    expect(await openProcesses().list()).toEqual([]);
  });

  it('up refuses keys that it did not make, and down leaves them', async () => {
    await home.makeSecrets();
    const note = join(home.directory, 'cluster.json');
    await rm(note);
    const keys = await readdir(join(home.directory, 'secrets'));
    expect(await down(removal(), console())).toBe(0);
    expect(await up(1, options(), console())).toBe(1);
    expect(printed.err).toMatch(/has keys that "conclave up" did not make.*Nothing was changed.*"--name"/);
    expect(await openProcesses().list()).toEqual([]);
    expect(await down(removal(), console())).toBe(0);
    expect(await readdir(home.directory)).toEqual(['secrets']);
    expect(await readdir(join(home.directory, 'secrets'))).toEqual(keys);
  });

  it('down removes the keys of a cluster that the first release made', async () => {
    await home.makeSecrets();
    await writeFile(join(home.directory, 'cluster.json'), '{"kind":"processes","name":"local","founded":true}');
    expect(await up(1, options(), console())).toBe(0);
    expect(await down(removal(), console())).toBe(0);
    await expect(stat(home.directory)).rejects.toThrow('ENOENT');
  });

  it('a new network key has the standard format', async () => {
    const { networkKey } = await home.makeSecrets();
    expect(Buffer.from(networkKey).toString('utf8')).toMatch(
      /^\/key\/swarm\/psk\/1\.0\.0\/\n\/base16\/\n[0-9a-f]{64}$/,
    );
  });

  it('one command at a time starts or stops the cluster', async () => {
    const held = await claimHome(home);
    await expect(claimHome(home)).rejects.toThrow(/Another command \(process \d+\).*Nothing was changed/);
    await held[Symbol.asyncDispose]();
    await (await claimHome(home))[Symbol.asyncDispose]();
    await expect(readdir(home.directory)).rejects.toThrow('ENOENT');
  });

  it('an empty lock file from a full disk does not block commands', async () => {
    await mkdir(home.directory, { recursive: true });
    await writeFile(join(home.directory, 'claim.json'), '');
    await (await claimHome(home))[Symbol.asyncDispose]();
    await expect(readdir(home.directory)).rejects.toThrow('ENOENT');
  });

  it('the lock of a dead process is taken over', async () => {
    const held = await claimHome(home);
    const path = join(home.directory, 'claim.json');
    const claim = await readlink(path);
    // A longer log would need room on a disk that may be full.
    expect(claim.length).toBeLessThan(60);
    await rm(path);
    await symlink(JSON.stringify({ ...JSON.parse(claim), started: '1' }), path);
    await (await claimHome(home))[Symbol.asyncDispose]();
    await held[Symbol.asyncDispose]();
  });
});
