import { describe, expect, test, vi } from 'vitest';
import { capabilitiesOf, readEnvironment } from '../../node/config/environment.ts';
import { EnvironmentError } from '../../node/config/environment-error.ts';
import { configureFeatures } from '../../node/host/features.ts';

/** The file that the errors suggest for the secret of the webhook. It exists for these tests. */
const secretFile = vi.hoisted(() => '/etc/conclave/webhook.secret');
vi.mock(import('node:fs/promises'), async (importOriginal) => {
  const original = await importOriginal();
  const secret = Buffer.from(`whsec_${Buffer.alloc(32).toString('base64')}`);
  const readFile = async (...given: Parameters<typeof original.readFile>) =>
    given[0] === secretFile ? secret : original.readFile(...given);
  return { ...original, readFile: readFile as typeof original.readFile };
});

const needed = { CONCLAVE_DATA: 'data', CONCLAVE_NAME: 'n', CONCLAVE_TOKEN_PUBLIC_KEY_FILE: 'key.pem' };
const peer = '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN';

async function problemWith(variables: Record<string, string>): Promise<string> {
  try {
    const environment = readEnvironment({ ...needed, ...variables });
    await configureFeatures({
      environment,
      processVariables: {},
      agentVariables: {},
      bundleUrl: () => new URL(import.meta.url),
    });
  } catch (error) {
    expect(error).toBeInstanceOf(EnvironmentError);
    return (error as Error).message;
  }
  return '';
}

/** Settings that others require. */
const beside = (name: string): Record<string, string> =>
  name.startsWith('CONCLAVE_CONTAINER')
    ? { CONCLAVE_CONTAINERS: '/run/docker.sock', CONCLAVE_CONTAINER_IMAGES: 'talk:1' }
    : name.startsWith('CONCLAVE_WEBHOOK')
      ? { CONCLAVE_WEBHOOK_URL: 'https://a.example/hook', CONCLAVE_WEBHOOK_SECRET_FILE: secretFile }
      : {};

const wrong: [string, string, RegExp][] = [
  ['CONCLAVE_LISTEN', 'nonsense', /has "nonsense", not a multiaddr of a host and a TCP port/],
  ['CONCLAVE_LISTEN', '/ip4/0.0.0.0/tcp/7000,/ip4/0.0.0.0/udp/7000', /has "\/ip4\/0\.0\.0\.0\/udp\/7000"/],
  ['CONCLAVE_LISTEN', '/ip4/0.0.0.0', /not a multiaddr of a host/],
  ['CONCLAVE_LISTEN', '/ip4/300.0.0.1/tcp/1', /not a multiaddr of a host/],
  ['CONCLAVE_LISTEN', '/ip4/0.0.0.0/tcp/70000', /not a multiaddr of a host/],
  ['CONCLAVE_ANNOUNCE', 'node-1:7000', /has "node-1:7000", not a multiaddr/],
  ['CONCLAVE_ANNOUNCE', '/ip4/10.0.0.7/tcp/0', /not a multiaddr/],
  ['CONCLAVE_ANNOUNCE', `/ip4/10.0.0.7/tcp/7000/p2p/${peer}`, /not a multiaddr/],
  ['CONCLAVE_LOG_LEVEL', 'verbose', /is "verbose", not one of trace, debug, info, warn, error, fatal, silent/],
  ['CONCLAVE_LOG_LEVEL', '', /is "", not one of/],
  ['CONCLAVE_VOTERS', '2', /is "2", not a whole number from 3 to 7/],
  ['CONCLAVE_VOTERS', '9', /is "9", not a whole number from 3 to 7/],
  ['CONCLAVE_EARLIER_API', 'true', /is "true", not one of off, on/],
  ['CONCLAVE_LEASE_READS', 'yes', /is "yes", not one of/],
  ['CONCLAVE_STOP_TIMEOUT', '9', /is "9", not a whole number from 10 to 86400/],
  ['CONCLAVE_FOUNDERS', 'a,b c', /has "b c", not up to 63 letters/],
  ['CONCLAVE_ON_DAMAGE', 'ignore', /is "ignore", not one of rejoin, stop/],
  ['CONCLAVE_CORS_ORIGINS', 'https://a.example/', /has "https:\/\/a.example\/", not the scheme/],
  ['CONCLAVE_CORS_ORIGINS', 'https://a.example,*', /has "\*"/],
  ['CONCLAVE_WEBHOOK_URL', 'a.example/hook', /is not an http or https URL/],
  ['CONCLAVE_WEBHOOK_URL', 'https://me:word@a.example/', /^(?!.*me:word).*has a user or a password/],
  ['CONCLAVE_WEBHOOK_SECRET_FILE', '', /is missing beside CONCLAVE_WEBHOOK_URL/],
  ['CONCLAVE_WEBHOOK_LEVEL', 'debug', /is "debug", not one of info, warn, error/],
  ['CONCLAVE_REGISTRANT_NETWORKS', '10.0.0.0/8,office', /has "office", which is neither an IP address nor a network/],
  ['CONCLAVE_INTERPRETERS', 'python3', /has "python3", not a name and the absolute path/],
  ['CONCLAVE_INTERPRETERS', 'python3=bin/python3', /not a name and the absolute path/],
  ['CONCLAVE_INTERPRETERS', '../x=/bin/x', /not a name/],
  ['CONCLAVE_CONTAINERS', 'docker.sock', /is no absolute path/],
  ['CONCLAVE_CONTAINERS', '', /is no absolute path/],
  ['CONCLAVE_CONTAINER_OWNER', 'a b', /not up to 128 letters/],
  ['CONCLAVE_SITE', 'eu\nwest', /has "eu\\nwest", which has a line break/],
  ['CONCLAVE_SITE', 'ü'.repeat(5_000), /has "ü{80}…", which has 5000 characters, at most 128 are taken/],
  ['CONCLAVE_MACHINE', 'rack\u200b7', /which has the character U\+200B, which is invisible/],
  ['CONCLAVE_CAPABILITIES', 'gpu,a\tb', /has "a\\tb", which has the character U\+0009/],
  ['CONCLAVE_NAME', 'n'.repeat(64), /is "n{64}", not up to 63 letters/],
  ['CONCLAVE_LABELS', `disk=${'s'.repeat(63)}`, /not a name of up to 63 letters .* a value of the same kind/],
  ['CONCLAVE_JOIN', 'host:notaport', /has "host:notaport", neither host:port nor a multiaddr/],
  ['CONCLAVE_JOIN', 'node-1,a:b:c', /has "a:b:c"/],
  ['CONCLAVE_JOIN', 'srv:', /has "srv:"/],
  ['CONCLAVE_DNS_SERVERS', 'consul:8600', /has "consul:8600", not an IP address/],
  ['CONCLAVE_DNS_SERVERS', '127.0.0.1:0', /not an IP address/],
  ['CONCLAVE_JOIN', 'host:', /has "host:"/],
  ['CONCLAVE_JOIN', 'host:0', /has "host:0"/],
  ['CONCLAVE_JOIN', 'host:70000', /has "host:70000"/],
  ['CONCLAVE_JOIN', '10.0.0.300:7000', /has "10\.0\.0\.300:7000"/],
  ['CONCLAVE_JOIN', 'a host:7000', /has "a host:7000"/],
  ['CONCLAVE_JOIN', '/dns4/node-1/tcp/7000/p2p/nobody', /has "\/dns4/],
];

describe('the environment of a node', () => {
  test.each(wrong)('%s=%s is refused', async (name, value, problem) => {
    const message = await problemWith({ ...beside(name), [name]: value });
    expect(message).toMatch(problem);
    expect(message).toMatch(new RegExp(`^${name} .*Nothing was started\\. Set it, for example: ${name}=\\S+$`));
    const example = message.slice(message.lastIndexOf(`${name}=`) + name.length + 1);
    expect(await problemWith({ ...beside(name), [name]: example })).toBe('');
  });

  test('containers need a socket and images together', async () => {
    const [socketPath, image] = ['/var/run/docker.sock', `a.example:5000/talk@sha256:${'0a'.repeat(32)}`];
    const both = { CONCLAVE_CONTAINERS: socketPath, CONCLAVE_CONTAINER_IMAGES: `talk:1, ${image}` };
    expect(readEnvironment({ ...needed, ...both }).containers).toEqual({ socketPath, images: ['talk:1', image] });
    const owner = 'conclave/node-1';
    expect(readEnvironment({ ...needed, ...both, CONCLAVE_CONTAINER_OWNER: owner }).containers?.owner).toBe(owner);
    expect(readEnvironment(needed).containers).toBeUndefined();
    expect(await problemWith({ CONCLAVE_CONTAINERS: socketPath })).toMatch(
      /^CONCLAVE_CONTAINER_IMAGES is missing beside/,
    );
    expect(await problemWith({ CONCLAVE_CONTAINER_IMAGES: 'talk:1' })).toMatch(
      /^CONCLAVE_CONTAINERS is missing beside/,
    );
    const many = Array.from({ length: 17 }, (_, at) => `talk:${at}`).join(',');
    for (const images of [many, '../x', 'Talk', 'talk 1']) {
      expect(await problemWith({ ...both, CONCLAVE_CONTAINER_IMAGES: images })).toMatch(
        /^CONCLAVE_CONTAINER_IMAGES has /,
      );
    }
  });

  test('the limit on capabilities allows for what the node can run', () => {
    const capabilities = Array.from({ length: 70 }, (_, at) => `c${at}`).join(',');
    const runs = {
      CONCLAVE_INTERPRETERS: 'python3=/usr/bin/python3',
      CONCLAVE_CONTAINERS: '/var/run/docker.sock',
      CONCLAVE_CONTAINER_IMAGES: 'talk:1,talk:2',
    };
    const read = readEnvironment({ ...needed, CONCLAVE_CAPABILITIES: capabilities, ...runs });
    const all = capabilitiesOf(read, ['discovery:desk']);
    expect([all.length, all[59], all.at(-1)]).toEqual([64, 'c59', 'discovery:desk']);
  });

  test('names of SRV records are told from hosts', () => {
    const { join } = readEnvironment({
      ...needed,
      CONCLAVE_JOIN: 'srv:a.service.consul,_peer._tcp.a.example,srv:7001',
    });
    expect(join).toEqual(['srv:a.service.consul', 'srv:_peer._tcp.a.example', '/dns/srv/tcp/7001']);
  });

  test('equal words have one form, however they were written', () => {
    const site = (text: string): string => readEnvironment({ ...needed, CONCLAVE_SITE: text }).site;
    expect([site('Zu\u0308rich'), site(' Z\u00fcrich\r\n'), site('"Zürich"')]).toEqual(Array(3).fill('Z\u00fcrich'));
    expect([site(''), site(' ')]).toEqual(['default', 'default']);
    const capabilities = 'cafe\u0301,caf\u00e9,gpu=2';
    expect(readEnvironment({ ...needed, CONCLAVE_CAPABILITIES: capabilities }).capabilities).toEqual([
      'caf\u00e9',
      'gpu=2',
    ]);
  });

  test('a file of variables that Windows saved can be read', () => {
    const saved = {
      CONCLAVE_DATA: '/data\r',
      CONCLAVE_NAME: 'node-1\r',
      CONCLAVE_VOTERS: '3\r',
      CONCLAVE_LOG_LEVEL: 'warn\r',
    };
    const read = readEnvironment({ ...needed, ...saved });
    expect(read).toMatchObject({ dataDirectory: '/data', name: 'node-1', voters: 3, logLevel: 'warn' });
  });

  test('every level of the log is accepted', () => {
    for (const level of ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent']) {
      expect(readEnvironment({ ...needed, CONCLAVE_LOG_LEVEL: level }).logLevel).toBe(level);
    }
    expect(readEnvironment(needed).logLevel).toBe('info');
  });

  test('addresses are accepted in every documented form', () => {
    const listen = '/ip4/0.0.0.0/tcp/7000, /ip6/::/tcp/0,/ip6zone/eth0/ip6/fe80::1/tcp/7000';
    const announce = '/dns4/node-1.example.org/tcp/7000';
    const join = `node_1,10.0.0.7:7001,node-2:7002,/ip6/fd00::1/tcp/7003,/dns4/node-3/tcp/7004/p2p/${peer},`;
    const variables = { CONCLAVE_LISTEN: listen, CONCLAVE_ANNOUNCE: announce, CONCLAVE_JOIN: join };
    const environment = readEnvironment({ ...needed, ...variables });
    expect(environment.listen).toEqual(listen.split(',').map((address) => address.trim()));
    expect(environment.announce).toEqual([announce]);
    expect(environment.join).toEqual([
      '/dns/node_1/tcp/7000',
      '/ip4/10.0.0.7/tcp/7001',
      '/dns/node-2/tcp/7002',
      '/ip6/fd00::1/tcp/7003',
      `/dns4/node-3/tcp/7004/p2p/${peer}`,
    ]);
    expect(readEnvironment(needed)).toMatchObject({ listen: ['/ip4/0.0.0.0/tcp/7000'], announce: [], join: [] });
  });
});

describe('the resources of a node', () => {
  test('the resources are those of the machine, unless the operator sets others', () => {
    const { offer } = readEnvironment({
      ...needed,
      CONCLAVE_RESOURCES: 'cpu=1.5,licence=2',
      CONCLAVE_LABELS: 'disk=ssd, rack',
      CONCLAVE_TAINTS: 'gpu=only',
      CONCLAVE_DEDICATED: 'trading',
    });
    expect(offer).toMatchObject({ labels: ['disk=ssd', 'rack'], taints: ['gpu=only'], dedicated: ['trading'] });
    const amounts = new Map(offer.capacity.map(({ name, amount }) => [name, amount]));
    expect([amounts.get('cpu'), amounts.get('licence')]).toEqual([1_500, 2]);
    expect(amounts.get('memory')).toBeGreaterThan(0);
  });

  test.each([
    ['CONCLAVE_RESOURCES', 'memory'],
    ['CONCLAVE_RESOURCES', 'memory=much'],
    ['CONCLAVE_RESOURCES', 'memory=-1'],
    ['CONCLAVE_RESOURCES', 'licence=1.5'],
    ['CONCLAVE_LABELS', 'a b=c'],
    ['CONCLAVE_TAINTS', '=x'],
    ['CONCLAVE_DEDICATED', 'a/b'],
  ])('%s=%s is refused with its name', (name, value) => {
    expect(() => readEnvironment({ ...needed, [name]: value })).toThrow(name);
  });
});

test('only the nodes that CONCLAVE_FOUNDERS names found a cluster', async () => {
  const expectOf = (founders: string): number => readEnvironment({ ...needed, CONCLAVE_FOUNDERS: founders }).expect;
  expect([expectOf('m,n,o'), expectOf('n,n'), expectOf('a,b,c')]).toEqual([3, 1, 0]);
  expect(await problemWith({ CONCLAVE_FOUNDERS: 'n', CONCLAVE_EXPECT: '1' })).toMatch(/excludes CONCLAVE_EXPECT/);
});
