import { createSocket } from 'node:dgram';
import { expect, test } from 'vitest';
import { namesAt, placesOf } from '../../../node/host/network/host-names.ts';
import { attemptText } from '../../../node/host/network/join-attempt.ts';
import { DnsServer } from '../../dns-server.ts';

async function outcomeAt(server: string, address: string, names = namesAt([server])): Promise<string[] | string> {
  return placesOf(address, names).then(
    (places) => places.sort(),
    (lookupError: Error) => attemptText({ address, places: new Map(), lookupError }),
  );
}

test('a name is followed as it appears, changes and vanishes', async () => {
  const dns = await DnsServer.start();
  const names = namesAt([dns.address]);
  const look = () => outcomeAt(dns.address, '/dns/all.test/tcp/7000', names);
  expect(await look()).toBe('all.test:7000 is not in DNS');
  dns.addresses.set('all.test', ['127.0.0.2', '127.0.0.3']);
  expect(await look()).toEqual(['/ip4/127.0.0.2/tcp/7000', '/ip4/127.0.0.3/tcp/7000']);
  dns.addresses.set('all.test', ['127.0.0.4']);
  expect(await look()).toEqual(['/ip4/127.0.0.4/tcp/7000']);
  dns.addresses.set('all.test', []);
  expect(await look()).toBe('all.test:7000 is not in DNS');
});

test('SRV records give each target its port, and a target without an address is left out', async () => {
  const dns = await DnsServer.start();
  dns.addresses.set('a.test', ['127.0.0.2']);
  const targets = [7001, 7002].map((port) => ({ name: 'a.test', port }));
  dns.services.set('peer.test', [...targets, { name: 'gone.test', port: 7003 }]);
  expect(await outcomeAt(dns.address, 'srv:peer.test')).toEqual(['/ip4/127.0.0.2/tcp/7001', '/ip4/127.0.0.2/tcp/7002']);
  expect(await outcomeAt(dns.address, 'srv:other.test')).toBe('srv:other.test is not in DNS');
});

test('a DNS server that does not answer is told from an unknown name', async () => {
  const socket = createSocket('udp4');
  await new Promise<void>((bound) => socket.bind(0, '127.0.0.1', bound));
  const closed = `127.0.0.1:${socket.address().port}`;
  await new Promise<void>((done) => socket.close(done));
  expect(await outcomeAt(closed, '/dns/all.test/tcp/7000')).toMatch(/DNS server fails or does not answer \(E/);
});
