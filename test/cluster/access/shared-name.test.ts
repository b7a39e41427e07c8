import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { readLogFrames, secretsArchive } from '../../../docker/container.ts';
import { connectEngine } from '../../../docker/engine.ts';
import { ensureImage } from '../../../docker/image.ts';
import { DnsServer } from '../../dns-server.ts';
import { describeWithDocker } from '../../docker-engine.ts';
import { freePorts } from '../../ports.ts';
import { newNode, type Started, start } from '../harness/node-process.ts';

/** Each way runs once in the suite; 20 and more on demand. */
const options = { repeats: Number(process.env.FOUNDING_TIMES ?? 1) - 1, timeout: 120_000 };
const names = ['a', 'b', 'c'];
const root = fileURLToPath(new URL('../../..', import.meta.url));

const eventsIn = (log: string): { kind?: string; name?: string; boot?: number }[] =>
  log.split('\n').flatMap((line) => (line.startsWith('{') && line.endsWith('}') ? JSON.parse(line) : []));

/** Waits until every node has logged that this start of each one was admitted. Returns the number of foundings. */
async function untilAllMembers(logs: () => Promise<string[]>, boot = 1): Promise<number> {
  const joinedIn = (log: string) =>
    eventsIn(log).flatMap((event) => (event.kind === 'memberJoined' && event.boot === boot ? event.name : []));
  const joined = async () => (await logs()).map((log) => [...new Set(joinedIn(log))].sort());
  await expect.poll(joined, { timeout: 90_000 }).toEqual(names.map(() => names));
  return (await logs()).flatMap(eventsIn).filter(({ kind }) => kind === 'clusterFounded').length;
}

/** Returns a function that starts three nodes at these places. They know nothing of each other but the join address. */
async function threeNodes(dns: DnsServer, joinAddress: string) {
  const { directory, env } = await newNode();
  return (places: readonly { ip: string; port: number }[]) => {
    const nodes: Started[] = places.map(({ ip, port }, at) =>
      start({
        ...env,
        CONCLAVE_NAME: names[at] ?? '',
        CONCLAVE_DATA: join(directory, `data-${at}`),
        CONCLAVE_ADMIN_PORT: '0',
        CONCLAVE_LISTEN: `/ip4/${ip}/tcp/${port}`,
        CONCLAVE_EXPECT: '3',
        // Admissions from before a node's start are logged at this level.
        CONCLAVE_LOG_LEVEL: 'debug',
        CONCLAVE_JOIN: joinAddress,
        CONCLAVE_DNS_SERVERS: dns.address,
      }),
    );
    const kill = async (): Promise<void> => {
      for (const node of nodes) node.kill('SIGKILL');
      await Promise.all(nodes.map(({ ended }) => ended));
    };
    onTestFinished(kill);
    return { logs: async () => nodes.map((node) => node.log()), kill };
  };
}

// Other systems have only one loopback address by default.
test.runIf(process.platform === 'linux')(
  'three nodes found one cluster by a name that appears late, and meet again when all its addresses change',
  options,
  async () => {
    const [dns, port] = [await DnsServer.start(), await freePorts()];
    const startAt = await threeNodes(dns, `all.test:${port}`);
    const [before, after] = [2, 5].map((first) => names.map((_, at) => `127.0.0.${first + at}`)) as [
      string[],
      string[],
    ];
    const founders = startAt(before.map((ip) => ({ ip, port })));
    await expect.poll(() => dns.misses, { timeout: 60_000 }).toBeGreaterThanOrEqual(6);
    dns.addresses.set('all.test', before);
    expect(await untilAllMembers(founders.logs)).toBe(1);
    await founders.kill();
    dns.addresses.set('all.test', after);
    expect(await untilAllMembers(startAt(after.map((ip) => ({ ip, port }))).logs, 2)).toBe(0);
  },
);

test('three nodes on one host found one cluster by the SRV records of one name', options, async () => {
  const dns = await DnsServer.start();
  const portFirst = await freePorts(names.length);
  const ports = names.map((_, at) => portFirst + at);
  dns.addresses.set('host.node.test', ['127.0.0.1']);
  dns.services.set(
    'conclave.service.test',
    ports.map((port) => ({ name: 'host.node.test', port })),
  );
  const startAt = await threeNodes(dns, 'srv:conclave.service.test');
  expect(await untilAllMembers(startAt(ports.map((port) => ({ ip: '127.0.0.1', port }))).logs)).toBe(1);
});

describeWithDocker('containers with one alias', () => {
  // CI has 15 minutes, and founds by a name with the processes above.
  test.skipIf(process.env.CI)('three containers found one cluster by their common alias', options, async () => {
    const [engine, { env }] = await Promise.all([connectEngine(), newNode()]);
    const source = { distDirectory: join(root, 'dist'), dockerfile: join(root, 'docker', 'Dockerfile') };
    const Image = await ensureImage(engine, { ...source, pull: 'never' }, () => {});
    const Name = `conclave-test-alias-${process.pid}-${Math.floor(performance.now())}`;
    const network = await engine.createNetwork({ Name, Internal: true });
    onTestFinished(() => network.remove());
    const secrets = {
      networkKey: await readFile(env['CONCLAVE_NETWORK_KEY_FILE'] ?? ''),
      joinKey: await readFile(env['CONCLAVE_JOIN_KEY_FILE'] ?? ''),
      tokenPublicKey: await readFile(env['CONCLAVE_TOKEN_PUBLIC_KEY_FILE'] ?? ''),
    };
    const run = async (name: string) => {
      const container = await engine.createContainer({
        Image,
        Env: [
          `CONCLAVE_NAME=${name}`,
          'CONCLAVE_JOIN=nodes',
          'CONCLAVE_EXPECT=3',
          'CONCLAVE_LOG_LEVEL=debug',
          'CONCLAVE_NETWORK_KEY_FILE=/data/secrets/network.key',
          'CONCLAVE_JOIN_KEY_FILE=/data/secrets/join.key',
          'CONCLAVE_TOKEN_PUBLIC_KEY_FILE=/data/secrets/token-public.pem',
        ],
        HostConfig: { NetworkMode: Name },
        NetworkingConfig: { EndpointsConfig: { [Name]: { Aliases: ['nodes'] } } },
      });
      onTestFinished(() => container.remove({ force: true, v: true }));
      await container.putArchive(secretsArchive(secrets), { path: '/data' });
      await container.start();
      return container;
    };
    const containers = await Promise.all(names.map(run));
    const logs = () => Promise.all(containers.map(async (one) => readLogFrames(await one.logs({ stdout: true }))));
    expect(await untilAllMembers(logs)).toBe(1);
  });
});
