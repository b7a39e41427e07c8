import { hostname } from 'node:os';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { readEnvironment } from '../../node/config/environment.ts';
import { readInvitation } from '../../node/config/invitation-settings.ts';
import { nodeNameOfHost } from '../../node/lib/name-text.ts';

const invited = { CONCLAVE_DATA: '/data', CONCLAVE_INVITATION_FILE: '/run/invitation' };

test('a node with an invitation needs no key files, and has the name of its host', () => {
  expect(readEnvironment(invited)).toMatchObject({
    name: nodeNameOfHost(hostname()),
    networkKeyFile: '/data/invited/network.key',
    tokenPublicKeyFile: '/data/invited/token-public.pem',
  });
});

test('the name of a host is made to fit that of a node', () => {
  const names = ['host-2.example', '_Büro PC', 'x'.repeat(70), '東京'];
  expect(names.map(nodeNameOfHost)).toEqual(['host-2.example', 'B-ro-PC', 'x'.repeat(63), 'node']);
});

test.each(['CONCLAVE_NETWORK_KEY_FILE', 'CONCLAVE_TOKEN_PUBLIC_KEY_FILE', 'CONCLAVE_JOIN_KEY_FILE', 'CONCLAVE_EXPECT'])(
  'an invitation excludes %s',
  (name) => {
    expect(() => readEnvironment({ ...invited, [name]: '3' })).toThrow(`CONCLAVE_INVITATION_FILE excludes ${name}`);
  },
);

test('a missing or wrong invitation file stops only a node that has not joined yet', async () => {
  const other = fileURLToPath(import.meta.url);
  await expect(readInvitation(`${other}.none`, true)).rejects.toThrow('names a file that cannot be read');
  await expect(readInvitation(other, true)).rejects.toThrow('names a file whose invitation does not begin with');
  expect(await readInvitation(`${other}.none`, false)).toBeUndefined();
});
