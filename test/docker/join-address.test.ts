import { expect, test } from 'vitest';
import { ownAddress } from '../../docker/admin-address.ts';
import { containerOptions } from '../../docker/container.ts';
import type { HostSettings } from '../../docker/fleet.ts';
import { boundHostOf } from '../../docker/join-address.ts';

const joinAddress = { host: 'host-1.example', port: 7_100 };

function optionsOf(number: number, hostSettings: HostSettings) {
  const place = { cluster: 'c', number, home: '/home', portFirst: 8_000, address: ownAddress, peerBind: '0.0.0.0' };
  const extras = { programs: {}, settings: {}, secrets: {}, engine: undefined };
  const { Env = [], HostConfig } = containerOptions({
    ...place,
    ...extras,
    image: 'i',
    expect: 1,
    join: [],
    hostSettings,
  });
  return { Env, ports: HostConfig?.PortBindings };
}

test('a container publishes its peer port only with a join address, and its admin port stays on loopback', () => {
  const admin = { '8000/tcp': [{ HostIp: '127.0.0.1', HostPort: '8002' }] };
  expect(optionsOf(3, {}).ports).toEqual(admin);
  const { Env, ports } = optionsOf(3, { joinAddress });
  expect(ports).toEqual({ ...admin, '7000/tcp': [{ HostIp: '0.0.0.0', HostPort: '7102' }] });
  expect(Env).toContain('CONCLAVE_ANNOUNCE=/dns4/node-3.c/tcp/7000,/dns4/host-1.example/tcp/7102');
});

test('the container of a joined host has an invitation in place of keys, and founds no cluster', () => {
  const { Env } = optionsOf(1, { joinAddress, nodeName: 'guest' });
  expect(Env.filter((line) => /_(NAME|ANNOUNCE|EXPECT|KEY_FILE|INVITATION_FILE)=/.test(line))).toEqual([
    'CONCLAVE_NAME=guest',
    'CONCLAVE_ANNOUNCE=/dns4/host-1.example/tcp/7100',
    'CONCLAVE_EXPECT=0',
    'CONCLAVE_INVITATION_FILE=/data/secrets/invitation',
  ]);
});

test('nodes listen only on the join address if it is an IP address of this machine, else on all', async () => {
  const own = { host: '127.0.0.1', port: 7_000 };
  expect([await boundHostOf(own), await boundHostOf(own, false), await boundHostOf(joinAddress)]).toEqual([
    '127.0.0.1',
    '0.0.0.0',
    '0.0.0.0',
  ]);
});
