import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { withGiven } from '../../docker/upgrade/given-settings.ts';
import { KeptPrograms } from '../../docker/upgrade/kept-programs.ts';
import type { NodeSetup } from '../../docker/upgrade/node-setup.ts';
import { type FleetOptions, openFleet } from '../../node/cli/local-cluster/fleet.ts';
import { openHome } from '../../node/cli/local-cluster/home.ts';
import { withEngine } from '../../node/cli/options/fleet-options.ts';
import { freePorts } from '../ports.ts';
import { EngineImitation, type FakeContainer } from './engine-imitation.ts';
import { makeStandIn, type StandIn } from './stand-in.ts';

let standIn: StandIn;
let engines: [EngineImitation, EngineImitation];
let hosts: NonNullable<FleetOptions['hosts']>;
let portFirst: number;

const homeOf = (): string => join(standIn.directory, 'home');
const open = (options: Partial<FleetOptions> = {}) =>
  openFleet({ ...standIn, name: 'c', home: homeOf(), portFirst, base: 'any:1', pull: 'never', ...options });
const up = async (count: number, options: Partial<FleetOptions> = {}) => (await open(options)).fleet.up(count);
const nodesOn = (engine: EngineImitation): string[] =>
  [...engine.containers.values()].map(({ config }) => config.Labels?.['conclave.node'] ?? '').sort();

function variablesOf(node: string): Record<string, string> {
  const all = engines.flatMap(({ containers }) => [...containers.values()]);
  const lines = all.find(({ name }) => name.endsWith(node))?.config['Env'] as string[];
  return Object.fromEntries(lines.map((line) => line.split(/=(.*)/s).slice(0, 2)));
}

/** A setup for node-2, with a kept program. */
async function setupOn(base: string, secrets = {}): Promise<NodeSetup> {
  const build = 'a'.repeat(12);
  await new KeptPrograms(homeOf()).add(build, async (placeOf) => writeFile(await placeOf('node.mjs'), ''));
  const container = { base, secrets, expect: 2, portFirst };
  return {
    name: 'node-2',
    number: 2,
    build,
    formats: undefined,
    programs: {},
    settings: {},
    https: false,
    lacking: [],
    container,
  };
}

beforeEach(async () => {
  standIn = await makeStandIn();
  portFirst = await freePorts(5);
  const port = await freePorts(5);
  engines = [new EngineImitation({ info: { ID: 'a' } }), new EngineImitation({ info: { ID: 'b' } })];
  hosts = await Promise.all(
    engines.map(async (engine, at) => {
      engine.addImage('any:1');
      const host = await engine.listen(join(standIn.directory, `${at}.sock`));
      return { host, address: { host: `machine-${at}.test`, port } };
    }),
  );
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await Promise.all(engines.map((engine) => engine.close()));
  await standIn.remove();
});

describe('a cluster on several engines', () => {
  it('nodes are spread, and find those of the other engine at its published ports', async () => {
    expect((await up(3, { hosts })).created).toEqual(['node-1', 'node-2', 'node-3']);
    expect(engines.map(nodesOn)).toEqual([['node-1', 'node-3'], ['node-2']]);
    const port = hosts[0]?.address?.port ?? 0;
    expect(variablesOf('node-3')).toMatchObject({
      CONCLAVE_EXPECT: '3',
      CONCLAVE_MACHINE: 'machine-0.test',
      CONCLAVE_ANNOUNCE: `/dns4/node-3.c/tcp/7000,/dns4/machine-0.test/tcp/${port + 2}`,
      CONCLAVE_JOIN: `/dns4/node-1.c/tcp/7000,/dns4/machine-1.test/tcp/${port + 1}`,
    });
    expect((await up(4)).created).toEqual(['node-4']);
    expect(variablesOf('node-4')).toMatchObject({ CONCLAVE_EXPECT: '0', CONCLAVE_MACHINE: 'machine-1.test' });
    await (await open()).fleet.down();
    expect([engines.flatMap(({ names }) => names), existsSync(homeOf())]).toEqual([[], false]);
  });

  it('an engine that is away is named, gets no node, and keeps the state directory from being removed', async () => {
    await up(2, { hosts });
    await engines[1].close();
    const { fleet, notice } = await open();
    const named = /engine of node-2 cannot be reached: .*1\.sock/;
    expect(notice).toMatch(named);
    expect((await fleet.up(3)).nodes.map(({ state }) => state)).toEqual(['running', 'unknown', 'running']);
    for (const refused of [() => fleet.kill('node-2'), () => fleet.replacer.setups(), () => fleet.down()])
      await expect(refused()).rejects.toMatchObject({ exitCode: 69, message: expect.stringMatching(named) });
    expect([engines[0].names, existsSync(join(homeOf(), 'secrets'))]).toEqual([[], true]);
    await expect(open({ forgetHost: [hosts[0]?.host ?? ''] })).rejects.toThrow(/is none\. Nothing was changed/);
    await (await open({ forgetHost: [hosts[1]?.host ?? ''] })).fleet.down();
    expect(existsSync(homeOf())).toBe(false);
  });

  it('a failure on one engine leaves nothing of a new cluster, and no trace of a further node', async () => {
    const refuse = ({ path }: { path: string }) =>
      path.endsWith('/start') ? { status: 500, message: 'no' } : undefined;
    engines[1].settings.refuse = refuse;
    await expect(up(3, { hosts })).rejects.toThrow(/On unix:.*1\.sock: Docker refused/);
    expect([engines.flatMap(({ names }) => names), existsSync(homeOf())]).toEqual([[], false]);
    engines[1].settings.refuse = undefined;
    await up(3, { hosts });
    engines[1].settings.refuse = refuse;
    await expect(up(4)).rejects.toThrow(/The nodes that run were left alone/);
    expect((await up(3)).nodes).toHaveLength(3);
  });

  it('engines that cannot make one cluster are refused before anything is changed', async () => {
    const [first, second] = hosts as [(typeof hosts)[0], (typeof hosts)[0]];
    await expect(open({ hosts: [first, { ...second, host: 'unix:///none.sock' }] })).rejects.toThrow(
      /none\.sock \(--host\)/,
    );
    await expect(open({ hosts: [{ host: first.host }] })).rejects.toThrow(/,address=10/);
    await expect(open({ hosts: [first, { ...second, address: first.address }] })).rejects.toThrow(/same machine/);
    await expect(open({ hosts, kind: 'processes' })).rejects.toThrow(/exclude each other/);
    await up(2, { hosts, home: join(standIn.directory, 'other') });
    await expect(up(2, { hosts })).rejects.toThrow(/nodes of another cluster "c"/);
    expect([engines.flatMap(nodesOn), existsSync(homeOf())]).toEqual([['node-1', 'node-2'], false]);
    await openHome(homeOf()).writeNote({ kind: 'docker', name: 'c' });
    await expect(open({ hosts })).rejects.toThrow(/was not started with "--host"/);
    await writeFile(join(homeOf(), 'engines.json'), '{"version":2}');
    await expect(open()).rejects.toThrow(/it has version 2/);
  });

  it.each(['host-1', 'ssh://host-1,port=1', 'tcp://host-1,address=0.0.0.0'])('"--host %s" is wrong usage', (text) => {
    expect(() => withEngine(text)).toThrow(/^Give /);
  });
});

describe('a container that is made anew', () => {
  beforeEach(async () => {
    await up(2, { hosts });
    engines[1].containers.clear();
  });

  it('leaves its volume when it does not start, also one that an operator restored without labels', async () => {
    for (const volume of engines[1].volumes.values()) volume.labels = {};
    engines[1].settings.refuse = ({ path }) => (path.endsWith('/start') ? { status: 500, message: 'busy' } : undefined);
    await expect((await open()).fleet.replacer.replace(await setupOn('any:1'))).rejects.toThrow(/busy/);
    expect(engines[1].volumes.size).toBe(1);
  });

  it('loses the file of secrets whose variable is empty, and keeps the others', async () => {
    vi.stubEnv('CONCLAVE_AGENT_ENV_FILE', '');
    const { replacer } = (await open()).fleet;
    const setup = await setupOn('any:1', { agentVariables: 'QT0x', backupSecrets: 'Qj0y' });
    await replacer.replace(withGiven(setup, await replacer.given()));
    expect(variablesOf('node-2')).not.toHaveProperty('CONCLAVE_AGENT_ENV_FILE');
    expect(variablesOf('node-2')).toHaveProperty('CONCLAVE_BACKUP_SECRETS_FILE');
  });
});

describe('"--pull never"', () => {
  const expectNoPull = (): void =>
    expect(
      engines.flatMap(({ asked }) => asked).filter(({ query }) => query.has('fromImage') || query.has('pull')),
    ).toEqual([]);

  it('no engine of several pulls a base that it lacks, and no node starts', async () => {
    engines[1].images.clear();
    await expect(up(2, { hosts })).rejects.toThrow(/1\.sock.*"--pull never" keeps it from being pulled/);
    expect(engines.flatMap(nodesOn)).toEqual([]);
    expectNoPull();
  });

  it('an upgrade does not pull another base', async () => {
    await up(2, { hosts });
    const setup = await setupOn('other:1');
    await expect((await open()).fleet.replacer.prepare(setup, () => {})).rejects.toThrow(/"--pull never" keeps it/);
    expectNoPull();
  });
});

describe('the only founder of a cluster that has grown', () => {
  const founder = () =>
    [...engines[0].containers.values()].find(({ name }) => name.endsWith('node-1')) as FakeContainer;
  const end = (exitCode: number): void => void Object.assign(founder(), { state: 'exited', exitCode });

  async function grow(engineCount: number, founded = true): Promise<void> {
    await up(1, { hosts: hosts.slice(0, engineCount) });
    await openHome(homeOf()).writeNote({ kind: 'docker', name: 'c', founded });
    const { id } = founder();
    await up(2);
    expect(founder().id, 'a running node is left alone').toBe(id);
  }

  it.each([
    ['is down', 137, 1],
    ['lacks its keys on an emptied volume', 64, 1],
    ['has the other node on another engine', 137, 2],
  ])('only joins after up, if it %s', async (_, exitCode, engineCount) => {
    await grow(engineCount);
    end(exitCode);
    await up(2);
    expect(variablesOf('node-1')).toMatchObject({ CONCLAVE_EXPECT: '0', CONCLAVE_JOIN: expect.stringMatching(/tcp/) });
    expect(founder().state).toBe('running');
  });

  it('gets one new container for a rejoin, with its image and settings, and no newer key', async () => {
    vi.stubEnv('CONCLAVE_LOG_LEVEL', 'debug');
    await grow(1);
    vi.unstubAllEnvs();
    const { Image } = founder().config;
    end(65);
    engines[0].asked.length = 0;
    await (await open()).fleet.start('node-1');
    expect(variablesOf('node-1')).toMatchObject({ CONCLAVE_EXPECT: '0', CONCLAVE_LOG_LEVEL: 'debug' });
    expect(engines[0].asked.filter(({ method, body }) => method === 'PUT' && body.includes('network.key'))).toEqual([]);
    const { id } = founder();
    end(137);
    await up(2);
    expect(founder()).toMatchObject({ id, state: 'running', config: { Image } });
  });

  it('still founds the cluster if it has not done so yet', async () => {
    await grow(1, false);
    end(64);
    await up(2);
    expect(variablesOf('node-1')).toMatchObject({ CONCLAVE_EXPECT: '1' });
  });
});
