import { randomInt } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ContainerCreateOptions } from 'dockerode';
import { expect, onTestFinished, test } from 'vitest';
import { secretsArchive } from '../../../docker/container.ts';
import type { Container } from '../../../docker/engine.ts';
import { connectEngine, type Engine } from '../../../docker/engine.ts';
import type { NodeSecrets } from '../../../docker/fleet.ts';
import { ensureImage } from '../../../docker/image.ts';
import { openHome } from '../../../node/cli/local-cluster/home.ts';
import { describeWithDocker } from '../../docker-engine.ts';
import { freePorts } from '../../ports.ts';
import { findPython, importPython, type Python } from '../../python.ts';
import { untilReady } from '../harness/node-process.ts';
import { changeHostsUnderLoad, succeed } from './hosts.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const python = findPython();
const prefix = `conclave-test-hosts-${process.pid}`;

interface Lan {
  name: string;
  /** The address with this last byte. */
  at(last: number): string;
}

const gatewayAt = 2;
const routerAt = 3;

/** Makes a network whose containers send packets for other networks to `gatewayAt`, not to the engine's machine. */
async function makeLan(engine: Engine, name: string): Promise<Lan> {
  for (let tries = 1; ; tries++) {
    const net = `10.${randomInt(200, 250)}.${randomInt(256)}`;
    const at = (last: number): string => `${net}.${last}`;
    const range = { Subnet: `${at(0)}/24`, Gateway: at(1) };
    const Config = [{ ...range, AuxiliaryAddresses: { DefaultGatewayIPv4: at(gatewayAt) } }];
    try {
      const network = await engine.createNetwork({ Name: name, IPAM: { Driver: 'default', Config } });
      onTestFinished(async () => void (await network.remove()));
      return { name, at };
    } catch (error) {
      if (tries === 10 || !/overlap/i.test(String(error))) throw error;
    }
  }
}

const placeIn = ({ at }: Lan, last: number) => ({ IPAMConfig: { IPv4Address: at(last) } });

async function create(engine: Engine, lan: Lan, last: number, options: ContainerCreateOptions): Promise<Container> {
  const container = await engine.createContainer({
    ...options,
    HostConfig: { ...options.HostConfig, NetworkMode: lan.name },
    NetworkingConfig: { EndpointsConfig: { [lan.name]: placeIn(lan, last) } },
  });
  onTestFinished(async () => void (await container.remove({ force: true, v: true })));
  return container;
}

/** The engine gives no container the address of a gateway, so the router adds both to its own (SIOCSIFADDR, SIOCSIFNETMASK). */
const takeGateways = `
import fcntl, signal, socket, struct, sys
for at, address in enumerate(sys.argv[1:]):
    request = struct.pack('16sH2x4s16x', b'lo:%d' % at, socket.AF_INET, socket.inet_aton(address))
    mask = struct.pack('16sH2x4s16x', b'lo:%d' % at, socket.AF_INET, socket.inet_aton('255.255.255.255'))
    fcntl.ioctl(socket.socket(), 0x8916, request)
    fcntl.ioctl(socket.socket(), 0x891C, mask)
signal.pause()`;

async function startRouter(engine: Engine, here: Lan, there: Lan): Promise<void> {
  const Image = `${prefix}-router:1`;
  await importPython(engine, python as Python, Image);
  onTestFinished(async () => void (await engine.getImage(Image).remove({ force: true })));
  const router = await create(engine, here, routerAt, {
    Image,
    Cmd: ['python3', '-c', takeGateways, here.at(gatewayAt), there.at(gatewayAt)],
    HostConfig: { CapAdd: ['NET_ADMIN'], Sysctls: { 'net.ipv4.ip_forward': '1' } },
  });
  await engine.getNetwork(there.name).connect({ Container: router.id, EndpointConfig: placeIn(there, routerAt) });
  await router.start();
}

describeWithDocker('hosts as containers on two networks with a router between them', () => {
  // CI has 15 minutes, and runs the same changes with processes as hosts.
  test.skipIf(python === undefined || process.env.CI)(
    'hosts join, are replaced and removed, and both keys change, with no task refused or lost',
    async () => {
      const engine = await connectEngine();
      const source = { distDirectory: join(root, 'dist'), dockerfile: join(root, 'docker', 'Dockerfile') };
      const Image = await ensureImage(engine, { ...source, pull: 'never' }, () => {});
      const directory = await mkdtemp(join(tmpdir(), 'conclave-hosts-'));
      onTestFinished(() => rm(directory, { recursive: true, force: true }));
      const [here, there] = [await makeLan(engine, `${prefix}-a`), await makeLan(engine, `${prefix}-b`)];
      await startRouter(engine, here, there);

      const portFirst = await freePorts(6);
      const nodes = new Map<string, Container>();
      let started = 0;
      // As under compose: a node has the name of its host, and announces the addresses that it finds there.
      const startNode = async (
        lan: Lan,
        Hostname: string,
        settings: string[],
        secrets: NodeSecrets,
      ): Promise<string> => {
        const number = started++;
        const HostPort = String(portFirst + number);
        const HostConfig = { PortBindings: { '8000/tcp': [{ HostIp: '127.0.0.1', HostPort }] } };
        const Env = [...settings, 'CONCLAVE_ADMIN_PUBLISHED_ON=127.0.0.1'];
        const container = await create(engine, lan, 10 + number, { Image, Hostname, Env, HostConfig });
        nodes.set(Hostname, container);
        await container.putArchive(secretsArchive(secrets), { path: '/data' });
        await container.start();
        await untilReady({ CONCLAVE_ADMIN_PORT: HostPort });
        return `http://127.0.0.1:${HostPort}`;
      };
      const keys = await openHome(join(directory, 'conclave')).makeSecrets();
      const founding = [
        'CONCLAVE_EXPECT=3',
        `CONCLAVE_JOIN=${[10, 11, 12].map(here.at).join(',')}`,
        'CONCLAVE_NETWORK_KEY_FILE=/data/secrets/network.key',
        'CONCLAVE_JOIN_KEY_FILE=/data/secrets/join.key',
        'CONCLAVE_TOKEN_PUBLIC_KEY_FILE=/data/secrets/token-public.pem',
      ];
      const admins = await Promise.all([1, 2, 3].map((number) => startNode(here, `node-${number}`, founding, keys)));
      const invited = ['CONCLAVE_INVITATION_FILE=/data/secrets/invitation'];
      await changeHostsUnderLoad({
        admins,
        conclave: (...args) => succeed(directory, [...args, '--admin', admins.join(',')]),
        join: (name, line) => startNode(there, name, invited, { invitation: Buffer.from(line) }),
        kill: async (name) => void (await nodes.get(name)?.kill()),
        hasEnded: async (name) => (await nodes.get(name)?.inspect())?.State.Running === false,
      });
      expect((await nodes.get('host-3')?.inspect())?.State.ExitCode).toBe(67);
    },
  );
});
