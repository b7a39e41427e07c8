import { describe, expect, test } from 'vitest';
import { sitePortOf } from '../../../../docker/site-port.ts';
import { readSection } from '../../../../node/config/setting.ts';
import { waysTo, wayText } from '../../../../node/features/sites/host/dial.ts';
import { siteLinksOf, siteSettings } from '../../../../node/features/sites/host/settings.ts';
import { homeAddresses } from '../../../../node/features/sites/host.ts';
import { toWord } from '../../../../node/lib/invitation-text.ts';
import { formatSiteInvitation, parseSiteInvitation, toSiteAddress } from '../../../../node/lib/site-invitation-text.ts';
import { gatewayIn, readProxy } from '../../../../node/outgoing/proxy.ts';
import { HomeLog } from './stage.ts';

const ways = (address: string, variables: Record<string, string>, machineHosts: string[] = []): string[] =>
  waysTo([address], { proxy: readProxy(variables), machineHosts }).map(wayText);

describe('the ways to an address', () => {
  const machine = ['host.docker.internal', '172.18.0.1'];

  test("include the machine's names in a container, for an address or a proxy on loopback only", () => {
    expect(ways('ws://127.0.0.1:7100', {}, machine)).toEqual(['127.0.0.1', ...machine].map((host) => `${host}:7100`));
    expect(ways('ws://home.test:7100', {}, machine)).toEqual(['home.test:7100']);
    expect(ways('ws://home.test:7100', { HTTPS_PROXY: 'localhost:3128' }, machine)).toEqual(
      ['localhost', ...machine].map((host) => `home.test:7100 through the proxy ${host}:3128`),
    );
  });

  test('find the gateway in the routing table', () => {
    const table = 'Iface\tDestination\tGateway\neth1\t000013AC\t00000000\t0001\neth0\t00000000\t010012AC\t0003\n';
    expect(gatewayIn(table)).toBe('172.18.0.1');
    expect(gatewayIn('Iface\tDestination\tGateway\n')).toBeUndefined();
  });

  test.each([
    ['ws://a.home.test:7100', 'home.test', true],
    ['ws://a.home.test:7100', 'other.test, .HOME.test', true],
    ['ws://myhome.test:7100', 'home.test', false],
    ['ws://home.test:7100', 'home.test:7101', false],
    ['wss://home.test', 'home.test:443', true],
    ['ws://10.1.2.3:7100', '10.0.0.0/8', true],
    ['ws://11.1.2.3:7100', '10.0.0.0/8,2.3,10.0.0.0/99', false],
    ['ws://[fd00::5]:7100', 'fd00::5', true],
    ['ws://home.test:7100', '*', true],
    ['ws://127.0.0.1:7100', '', true],
  ])('%s with NO_PROXY "%s" is direct: %s', (address, NO_PROXY, isDirect) => {
    expect(!ways(address, { HTTPS_PROXY: 'http://gate.test:3128', NO_PROXY })[0]?.includes('proxy')).toBe(isDirect);
  });

  test('follow CONCLAVE_SITE_PROXY before HTTPS_PROXY, and never repeat a value that is unusable', () => {
    expect(ways('ws://home.test:1', { CONCLAVE_SITE_PROXY: 'off', HTTPS_PROXY: 'gate.test:1' })).toEqual([
      'home.test:1',
    ]);
    expect(() => readProxy({ HTTPS_PROXY: 'socks5://ada:secret@gate.test' })).toThrow(
      /^HTTPS_PROXY is no http or https URL$/,
    );
  });

  test.each([
    ['50%off', '50%off'],
    ['50%25off', '50%off'],
    ['100%', '100%'],
    ['%ab%40', '%ab%40'],
    ['gr%C3%BCn 5%', 'grün 5%'],
  ])('take a percent sign in the login %s literally where it begins no valid escape', (given, meant) => {
    const { username, password } = new URL(readProxy({ HTTPS_PROXY: `http://${given}:${given}@gate.test` })?.url ?? '');
    // As the agent for the proxy reads them.
    expect([username, password].map(decodeURIComponent)).toEqual([meant, meant]);
  });
});

describe('the addresses of home', () => {
  const withPort = (name: string) => ({
    admin: 'http://127.0.0.1:8000',
    sitePort: { addresses: [`ws://${name}:1`, 'ws://lo:1'] },
  });
  const plain = { admin: 'https://n3:8000' };

  test('are the ports for sites and the relay, and those of the API only without both', () => {
    const relay = 'a-secret-of-the-relay@meet.test:7100';
    expect(homeAddresses([withPort('n1'), withPort('n2'), plain], undefined)).toEqual([
      'ws://n1:1',
      'ws://n2:1',
      'ws://lo:1',
    ]);
    expect(homeAddresses([plain], relay)).toEqual(['ws://meet.test:7100']);
    expect(homeAddresses([plain], undefined)).toEqual(['wss://n3:8000']);
  });

  test.each([
    'home.test',
    'ws://a:b@home.test:1',
    'ws://home.test:1/path',
    'ftp://home.test:1',
    '0.0.0.0:1',
    'h:0',
    'h:70000',
  ])('do not include %s', (text) => expect(toSiteAddress(text)).toBeUndefined());

  test('follow from "--site-address"', () => {
    const one = (address: string, internal = false) => [{ address, internal, family: 'IPv4' }];
    const interfaces = { lo: one('127.0.0.1', true), eth0: one('10.0.0.5'), docker0: one('172.17.0.1') };
    const second = (text: string) => sitePortOf(text, 2, undefined, interfaces as never);
    expect(second('7100')).toEqual({ bind: '0.0.0.0', port: 7101, announce: '10.0.0.5:7101,127.0.0.1:7101' });
    expect(second('10.0.0.5:7100')).toMatchObject({ bind: '10.0.0.5', announce: '10.0.0.5:7101' });
    // The system does not list a bridge without containers.
    expect(second('172.18.0.1:7100')).toMatchObject({ bind: '172.18.0.1' });
    expect(second('localhost:7100')).toMatchObject({ bind: '127.0.0.1', announce: 'localhost:7101' });
    expect(second('home.test:7100')).toMatchObject({ bind: '0.0.0.0', announce: 'home.test:7101' });
  });

  test("follow from a node's settings, which are checked", () => {
    const read = (listen: string, ...announce: string[]) =>
      siteLinksOf(readSection(siteSettings, { CONCLAVE_SITE_LISTEN: listen, CONCLAVE_SITE_ANNOUNCE: announce.join() }));
    expect(read('')).toMatchObject({ listen: undefined, announce: [] });
    expect(read('[::1]:7100').announce).toEqual(['ws://[::1]:7100']);
    expect(read('7100', 'https://sites.test').announce).toEqual(['wss://sites.test']);
    expect(() => read('home.test:7100')).toThrow('CONCLAVE_SITE_LISTEN');
    expect(() => read('7100', 'home.test')).toThrow('CONCLAVE_SITE_ANNOUNCE');
  });
});

describe("the text of a site's invitation", () => {
  const invitation = new HomeLog().invitation('ws://home.test:7100', 'wss://sites.test');
  const text = formatSiteInvitation(invitation);

  test('is read as it is pasted', () => {
    expect(parseSiteInvitation(`npx conclave site join ${text.slice(0, 60)}\n> ${text.slice(60)} --nodes 1`)).toEqual(
      invitation,
    );
  });

  test('is refused when it is cut, of another version, or has an address that is none', () => {
    expect(() => parseSiteInvitation(text.slice(0, -1))).toThrow('is mistyped or incomplete');
    expect(() => parseSiteInvitation(toWord('conclave-site-', Uint8Array.of(8, 2)))).toThrow('cannot read');
    expect(() => parseSiteInvitation(formatSiteInvitation({ ...invitation, addresses: ['file:///x'] }))).toThrow(
      'cannot read',
    );
  });
});
