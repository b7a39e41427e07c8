import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { readSection } from '../../../../node/config/setting.ts';
import { hostsOf } from '../../../../node/features/registrants/host/discovery/discovery.ts';
import { discoveryOf, registrantSettings } from '../../../../node/features/registrants/host/settings.ts';

const read = (variables: Record<string, string>) =>
  discoveryOf(readSection(registrantSettings, variables), () => ['198.18.0.7/16', 'fe80::1/64']);
const scan = (subnets: string, more = {}) => read({ CONCLAVE_DISCOVERY_SCAN: subnets, ...more });

describe('the settings of discovery', () => {
  test('discovery is off by default, and needs a socket together with its networks', () => {
    expect(read({})).toBeUndefined();
    expect(() => read({ CONCLAVE_DISCOVERY_NETWORKS: 'trading' })).toThrow('CONCLAVE_DISCOVERY_SOCKET is missing');
    expect(() => read({ CONCLAVE_DISCOVERY_SOCKET: '/run/d.sock' })).toThrow('CONCLAVE_DISCOVERY_NETWORKS is missing');
  });

  test('all subnets together have at most 1,024 addresses', () => {
    expect(scan('198.18.4.0/22:8001')?.subnets).toHaveLength(1);
    expect(() => scan('198.18.4.0/22:8001,198.18.9.1/32:8001')).toThrow('has 1025 addresses');
  });

  test('a subnet that is not ours is refused, unless the operator has allowed it', () => {
    expect(() => scan('192.0.2.0/24:8001')).toThrow('192.0.2.0/24, which is neither part of a network of this node');
    expect(() => scan('192.0.2.0/24:8001', { CONCLAVE_REGISTRANT_NETWORKS: '192.0.2.0/25' })).toThrow('neither');
    expect(scan('192.0.2.0/24:8001', { CONCLAVE_REGISTRANT_NETWORKS: '192.0.2.0/24' })?.subnets).toHaveLength(1);
  });

  test.each(['198.18.4.0/24', '198.18.4.0:8001', '198.18.4.0/33:80', '198.18.4.0/24:0', '198.18.4/24:80'])(
    '%s is no subnet with a port',
    (text) => expect(() => scan(text)).toThrow('not an IPv4 subnet and a port'),
  );

  test('any address of a subnet names the subnet', async () => {
    const octet = fc.integer({ min: 0, max: 255 });
    const check = (third: number, fourth: number, length: number): void => {
      const [subnet] = scan(`198.18.${third}.${fourth}/${length}:80`)?.subnets ?? [];
      const numberOf = (address: string): number => address.split('.').reduce((sum, part) => sum * 256 + +part, 0);
      const block = (address: string): number => Math.floor(numberOf(address) / 2 ** (32 - length));
      const blocks = new Set(subnet && hostsOf(subnet).map(block));
      expect([...blocks]).toEqual([block(`198.18.${third}.${fourth}`)]);
    };
    await fc.assert(fc.property(octet, octet, fc.integer({ min: 22, max: 32 }), check), { seed: 27, numRuns: 50 });
  });
});
