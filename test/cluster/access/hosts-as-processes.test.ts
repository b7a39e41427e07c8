import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { canListen } from '../../../docker/host-port.ts';
import { openFleet } from '../../../node/cli/local-cluster/fleet.ts';
import { trustHome } from '../../../node/cli/local-cluster/home-certificate.ts';
import { nodeNameOfHost } from '../../../node/lib/name-text.ts';
import { freePorts } from '../../ports.ts';
import { start, untilReady } from '../harness/node-process.ts';
import { changeHostsUnderLoad, startConclave, succeed } from './hosts.ts';

/** macOS has only 127.0.0.1. */
const hasAddresses = await canListen(0, '127.0.0.2');
const hostsMax = 12;

let directory: string;
let portFirst: number;
let hostsCount = 0;

/** A host: a directory, an address on loopback, and ports that nobody else has. */
function newHost() {
  const number = ++hostsCount;
  const port = portFirst + 3 * number;
  const home = join(directory, `host-${number}`);
  const ip = `127.0.0.${number + 1}`;
  const peerPort = portFirst + 3 * hostsMax;
  const options = ['--processes', '--port', String(port), '--join-address', `${ip}:${peerPort}`];
  const run = (args: string[], input?: string) => startConclave(home, args, input).ended;
  return { home, ip, port, peerPort, options, run, admin: `https://127.0.0.1:${port}` };
}

const fleetIn = async (home: string) =>
  (await openFleet({ name: 'conclave', home: join(home, 'conclave'), kind: 'processes' })).fleet;
const wordsOf = (line: string): string[] => line.trim().split(' ').slice(2);

describe.skipIf(!hasAddresses)('hosts as processes on 127.0.0.x', () => {
  let first: ReturnType<typeof newHost>;
  const conclave = (...args: string[]): Promise<string> => succeed(first.home, args);

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'conclave-hosts-'));
    portFirst = await freePorts(3 * hostsMax + 3);
    first = newHost();
    await conclave('up', '3', ...first.options);
  });

  afterAll(async () => {
    for (const host of await readdir(directory)) await (await fleetIn(join(directory, host))).down();
    await rm(directory, { recursive: true, force: true });
  });

  test('hosts join, are replaced and removed, and both keys change, with no task refused or lost', async () => {
    const homes = new Map<string, string>();
    await changeHostsUnderLoad({
      admins: [0, 1, 2].map((at) => `http://127.0.0.1:${first.port + at}`),
      conclave,
      async join(name, line) {
        const { home, options, admin } = newHost();
        homes.set(name, home);
        await succeed(home, [...wordsOf(line), '--node-name', name, ...options]);
        await trustHome(join(home, 'conclave'));
        return admin;
      },
      kill: async (name) => (await fleetIn(homes.get(name) ?? '')).kill(name),
      hasEnded: async (name) => (await (await fleetIn(homes.get(name) ?? '')).list())[0]?.state === 'exited',
    });
    const again = await startConclave(homes.get('host-3') ?? '', ['join']).ended;
    expect([again.code, again.err]).toEqual([
      expect.toSatisfy((code) => code > 0),
      expect.stringMatching(/removed.*conclave down/s),
    ]);
  });

  test('a join that fails or is interrupted spends no use, and the joined host has logs, restarts and down', async () => {
    const line = await conclave('invite', '--no-vote');
    const [host, late] = [newHost(), newHost()];
    const command = [...wordsOf(line), ...host.options];
    const mistyped = await host.run(['join', line.trim().slice(0, -1), ...host.options]);
    expect(mistyped).toMatchObject({ code: 2, err: expect.stringContaining('mistyped or incomplete') });
    const taken = await host.run([...command, '--node-name', 'node-1']);
    expect(taken).toMatchObject({ code: 77, err: expect.stringMatching(/has the name "node-1".*--node-name/) });
    expect(await readdir(host.home)).toEqual([]);

    const interrupted = startConclave(host.home, command);
    interrupted.child.stderr.on('data', () => {
      if (interrupted.texts.err.includes('1 process runs') && !interrupted.child.killed)
        interrupted.child.kill('SIGINT');
    });
    expect((await interrupted.ended).code).toBe(130);
    const pasted = `"${line.trim().replace(/.{60}/g, '$&\r\n')}"`;
    const name = nodeNameOfHost(hostname());
    expect(await succeed(host.home, ['join', '-', ...host.options], pasted)).toContain(`${name} is a member`);
    const usedUp = await late.run([...wordsOf(line), '--node-name', 'late', ...late.options]);
    expect(usedUp).toMatchObject({ code: 77, err: expect.stringContaining('is used up') });

    expect(await succeed(host.home, ['logs', name])).toContain('proved the fingerprint');
    expect(await host.run(['status'])).toMatchObject({
      code: 1,
      err: expect.stringMatching(/"conclave token".*--token/),
    });
    await (await fleetIn(host.home)).kill(name);
    await succeed(host.home, ['join']);
    expect(await succeed(host.home, ['nodes', '--token', (await conclave('token')).trim()])).toContain(host.admin);
    await succeed(host.home, ['down', '--volumes', '--yes']);
    expect(await readdir(host.home)).toEqual([]);
  });

  test("a node joins by a setting, and only the leader's clock decides whether the invitation has expired", async () => {
    const { home, ip, port, peerPort } = newHost();
    await mkdir(home);
    const file = join(home, 'invitation');
    const settingsWithClock = (offMs: number) => ({
      NODE_OPTIONS: `--import=data:text/javascript,globalThis.now=Date.now;Date.now=()=>now()+${offMs}`,
      CONCLAVE_DATA: join(home, 'data'),
      CONCLAVE_NAME: 'by-setting',
      CONCLAVE_LISTEN: `/ip4/${ip}/tcp/${peerPort}`,
      CONCLAVE_ADMIN_PORT: String(port),
      CONCLAVE_INVITATION_FILE: file,
    });
    const { text, invitation } = JSON.parse(await conclave('invite', '--expires', '1s', '--json'));
    await writeFile(file, text);
    await expect.poll(Date.now, { timeout: 60_000 }).toBeGreaterThan(invitation.expires_ms);
    const expired = await start(settingsWithClock(-86_400_000)).ended;
    expect(expired).toEqual({ code: 77, text: expect.stringMatching(/expired .* 24 hours behind/) });

    await writeFile(file, await conclave('invite', '--expires', '1h', '--no-vote'));
    const ahead = settingsWithClock(86_400_000);
    const node = start(ahead);
    onTestFinished(async () => {
      node.kill('SIGKILL');
      await node.ended;
    });
    await untilReady(ahead);
    await expect.poll(node.log).toContain('24 hours ahead of');
  });

  test('invite says how a cluster on loopback becomes reachable, and that works', async () => {
    const { home, options, run, ip, peerPort } = newHost();
    await succeed(home, ['up', '1', ...options.slice(0, -2)]);
    expect(await run(['invite'])).toMatchObject({
      code: 1,
      out: '',
      err: expect.stringMatching(/--join-address.*conclave kill node-1/),
    });
    await succeed(home, ['kill', 'node-1']);
    await succeed(home, ['up', '1', ...options]);
    const guest = newHost();
    const misled = wordsOf(await conclave('invite', '--join-address', `${ip}:${peerPort}`));
    const refused = await guest.run([...misled, ...guest.options]);
    expect(refused).toMatchObject({ code: 77, err: expect.stringContaining('is of another cluster') });
    expect(await run(['invite'])).toMatchObject({ code: 0, err: expect.stringContaining(`through ${ip}:${peerPort}`) });
  });
});
