import { chmod, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { findAdminAddress, ownAddress } from '../../docker/admin-address.ts';
import { createDockerFleet, type DockerFleet } from '../../docker/docker-fleet.ts';
import { connectEngine, type Engine } from '../../docker/engine.ts';
import { type HttpsOptions, withHttps } from '../../node/cli/commands/https.ts';
import { bringUp } from '../../node/cli/local-cluster/bring-up.ts';
import { type Home, openHome } from '../../node/cli/local-cluster/home.ts';
import { trustHome } from '../../node/cli/local-cluster/home-certificate.ts';
import { freePorts } from '../ports.ts';
import { EngineImitation } from './engine-imitation.ts';
import { makeStandIn, type StandIn } from './stand-in.ts';

let standIn: StandIn;
let imitation: EngineImitation;
let engine: Engine;

/** As if the engine listened there. The addresses are reserved for documentation. */
const elsewhere = (host: string): Engine => Object.assign(engine, { endpoint: { ...engine.endpoint, host } });

/** Creates a container in which this program then seems to run. */
async function inside(HostConfig: object, networks: Record<string, string> = {}) {
  const { container } = await engine.makeContainer({ Image: 'any:1', HostConfig });
  const seen = imitation.containers.get(container.id);
  if (seen !== undefined)
    seen.networks = new Map(Object.entries(networks).map(([name, Gateway]) => [name, { Gateway }]));
  return findAdminAddress(engine, async () => container.id);
}

beforeEach(async () => {
  standIn = await makeStandIn();
  imitation = new EngineImitation();
  imitation.addImage('any:1');
  engine = await connectEngine({ DOCKER_HOST: await imitation.listen(join(standIn.directory, 'docker.sock')) });
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await imitation.close();
  await standIn.remove();
});

describe('the address of the admin ports', () => {
  it('the address is this machine for a local engine, also if this binary runs in a container', async () => {
    expect(await findAdminAddress(engine, async () => undefined)).toEqual(ownAddress);
    expect(await findAdminAddress(engine, async () => 'f'.repeat(64))).toEqual(ownAddress);
    elsewhere('tcp://localhost:2375');
    expect(await findAdminAddress(engine, async () => undefined)).toEqual(ownAddress);
  });

  it('the address is the gateway for a command line in a container of the engine, as in a dev container or a CI job', async () => {
    const gateway = { bind: '172.20.0.1', host: '172.20.0.1', isThisMachine: false };
    expect(await inside({ NetworkMode: 'ci' }, { none: '', ci: '172.20.0.1' })).toEqual(gateway);
    expect(await inside({ NetworkMode: 'host' })).toEqual(ownAddress);
    await expect(inside({ NetworkMode: 'none' }, { none: '' })).rejects.toThrow(
      /without a network.*Nothing was changed/,
    );
    imitation.settings.info = { OperatingSystem: 'Docker Desktop' };
    const desktop = { bind: '127.0.0.1', host: 'host.docker.internal', isThisMachine: false };
    expect(await inside({ NetworkMode: 'bridge' }, { bridge: '172.17.0.1' })).toEqual(desktop);
  });

  it("the address is that of the engine's machine, as ssh knows it if it is reached that way", async () => {
    elsewhere('tcp://192.0.2.7:2375');
    const remote = { bind: '192.0.2.7', host: '192.0.2.7', isThisMachine: false };
    expect(await findAdminAddress(engine, async () => undefined)).toEqual(remote);
    elsewhere('tcp://[2001:db8::7]:2375');
    expect(await findAdminAddress(engine, async () => undefined)).toMatchObject({ host: '[2001:db8::7]' });
    const ssh = join(standIn.directory, 'ssh');
    await writeFile(ssh, '#!/bin/sh\n[ "$*" = "-l me -G -- build" ] && printf "user me\\nhostname 192.0.2.8\\n"\n');
    await chmod(ssh, 0o755);
    vi.stubEnv('PATH', `${standIn.directory}:${process.env['PATH']}`);
    elsewhere('ssh://me@build');
    expect(await findAdminAddress(engine, async () => undefined)).toMatchObject({ bind: '192.0.2.8' });
  });
});

describe('nodes on a remote engine', () => {
  let fleet: DockerFleet;
  let home: Home;
  let portFirst: number;

  beforeEach(async () => {
    portFirst = await freePorts();
    home = openHome(join(standIn.directory, 'home'));
    fleet = await createDockerFleet({ ...standIn, name: 'far', home, portFirst, base: 'any:1', engine });
  });

  it('admin ports are published only where this binary reaches them', async () => {
    elsewhere('tcp://192.0.2.7:2375');
    const { nodes } = await fleet.up(1);
    const url = `http://192.0.2.7:${portFirst}`;
    expect(nodes.map(({ admin }) => admin)).toEqual([url]);
    const [container] = imitation.containers.values();
    expect(container?.config['Env']).toContain(`CONCLAVE_ADMIN_URL=${url}`);
    const bindings = { '8000/tcp': [{ HostIp: '192.0.2.7', HostPort: String(portFirst) }] };
    expect(container?.config.HostConfig?.['PortBindings']).toEqual(bindings);
  });

  const upWith = async (options: HttpsOptions) => {
    const { nodes } = await withHttps({ fleet, home }, { ...options, joins: false }, () => fleet.up(1));
    const [container] = imitation.containers.values();
    return { admin: nodes[0]?.admin, variables: container?.config['Env'] };
  };

  it("the nodes serve HTTPS, with a certificate for the engine's machine and the join address", async () => {
    elsewhere('tcp://192.0.2.7:2375');
    await home.writeHostSettings({ joinAddress: { host: '192.0.2.9', port: 7_000 } });
    expect((await upWith({})).admin).toBe(`https://192.0.2.7:${portFirst}`);
    const certificate = await trustHome(home.directory);
    for (const address of ['192.0.2.7', '192.0.2.9']) expect(certificate?.checkIP(address)).toBe(address);
  });

  it('plain HTTP needs the unsafe option, once', async () => {
    elsewhere('tcp://192.0.2.7:2375');
    const plain = {
      admin: `http://192.0.2.7:${portFirst}`,
      variables: expect.arrayContaining(['CONCLAVE_UNSAFE_PLAIN_HTTP=on']),
    };
    expect([await upWith({ unsafePlainHttp: true }), await upWith({})]).toEqual([plain, plain]);
    await home.allowPlainHttp(false);
    await expect(upWith({})).rejects.toThrow(/has nodes without HTTPS.*Nothing was changed.*--rolling/);
  });

  it.each([
    ['bridge', 'http:'],
    ['overlay', 'https:'],
  ])('on this machine, nodes in a watched network of the driver %s have %s', async (Driver, scheme) => {
    await engine.createNetwork({ Name: 'watched', Driver });
    expect(URL.parse((await upWith({ discover: ['watched'] })).admin ?? '')?.protocol).toBe(scheme);
  });

  it('unreachable admin ports are reported as soon as the nodes answer in their containers, and not before', async () => {
    imitation.settings.execExitCode = 1;
    await fleet.up(1);
    expect(await fleet.whyOutOfReach()).toBeUndefined();
    imitation.settings.refuse = ({ path }) =>
      path.endsWith('/exec') ? { status: 409, message: 'container is not running' } : undefined;
    expect(await fleet.whyOutOfReach()).toBeUndefined();
    Object.assign(imitation.settings, { execExitCode: 0, refuse: undefined });
    await expect(bringUp({ fleet, home, count: 1 })).rejects.toMatchObject({
      exitCode: 69,
      message: expect.stringMatching(
        /node-1 answers inside its container, but http:\/\/127\.0\.0\.1:\d+ cannot be reached.*down --volumes --name far/,
      ),
    });
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(portFirst, '127.0.0.1', resolve));
    expect(await fleet.whyOutOfReach()).toBeUndefined();
    server.close();
  });
});
