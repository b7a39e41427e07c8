import { join } from 'node:path';
import { decodeJwt } from 'jose';
import { afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { openHome } from '../../../node/cli/local-cluster/home.ts';
import { runCommandLine } from '../../../node/cli/program.ts';
import { tokens } from '../../../node/features/tokens/module.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../../fixtures/memory-node.ts';
import { atNode, Printed } from '../run.ts';

const here = atNode();
let tokenPublicKeyPem: string;
/** A node that accepts the tokens of the state directory. */
let own: MemoryNode;

beforeAll(async () => {
  const { tokenPublicKey } = await openHome(join(here.directory, 'one')).makeSecrets();
  tokenPublicKeyPem = Buffer.from(tokenPublicKey).toString();
});
beforeEach(async () => {
  own = (await MemoryCluster.start({ tokenPublicKeyPem })).node();
  vi.stubEnv('CONCLAVE_HOME', here.directory);
  vi.stubEnv('CONCLAVE_ADMIN', own.url);
});
afterEach(() => void vi.unstubAllEnvs());

async function conclave(line: string) {
  const console = { out: new Printed(), err: new Printed() };
  const code = await runCommandLine([...line.split(' '), '--name', 'one'], console);
  return { code, token: console.out.text.trim().replace(/.*#token=/, ''), err: console.err.text };
}

const listed = () => [...(own.host.node?.state.of(tokens).values() ?? [])];

it.each([
  ['token', { name: 'operator', role: 'admin', rights: [] }],
  ['token --right metrics --token-name prometheus', { name: 'prometheus', role: null, rights: ['metrics'] }],
  ['token --register worker-1', { name: 'worker-1', role: null, rights: ['register'], container: 'worker-1' }],
  ['token --role task --right approve --right metrics', { role: 'task', rights: ['approve', 'metrics'] }],
  ['open --print', { name: 'operator', role: 'operate' }],
  ['open --print --token-name anna --right approve', { name: 'anna', role: 'read', rights: ['approve'] }],
])('"%s" lists the token that it prints, as the nodes see it', async (line, expected) => {
  const { token, err } = await conclave(line);
  const headers = { authorization: `Bearer ${token}` };
  const seen = (await own.send('GET', '/api/v1/cluster/token', undefined, headers)).json();
  expect(seen, err).toMatchObject(expected);
  expect(listed()).toMatchObject([{ id: decodeJwt(token).jti, name: seen.name, rights: seen.rights }]);
  expect(listed()[0]?.role ?? null).toBe(seen.role);
});

it('a script that calls "token" for each request does not fill the list, and gets no revoked token', async () => {
  const idOf = async (line: string): Promise<unknown> => decodeJwt((await conclave(line)).token).jti;
  const first = await idOf('token');
  expect([await idOf('token'), listed().length]).toEqual([first, 1]);
  const others = ['--role read', '--expires 1h', '--expires 2d', '--type a', '--token-name ann', '--token-name ann'];
  for (const options of others) await idOf(`token ${options}`);
  expect((await conclave(`tokens --revoke ${first}`)).code).toBe(0);
  expect([(await idOf('token')) === first, listed().length]).toEqual([false, others.length + 2]);
});

it('an outdated CONCLAVE_TOKEN does not keep "token" from making the next one', async () => {
  vi.stubEnv('CONCLAVE_TOKEN', 'out.dat.ed');
  expect(await conclave('token --token-name next')).toMatchObject({ code: 0 });
  expect(listed()).toHaveLength(1);
});

it('a token that cannot be listed is printed only with --unsafe-irrevocable, and lasts an hour', async () => {
  await own.api.close();
  const refused = await conclave('token --timeout 1');
  expect(refused).toMatchObject({ token: '', err: expect.stringContaining('--unsafe-irrevocable') });
  expect(refused.code).not.toBe(0);
  const { exp = 0, iat = 0 } = decodeJwt((await conclave('token --unsafe-irrevocable')).token);
  expect(Math.round((exp - iat) / 60)).toBe(60);
});

it.each(['token --unsafe-irrevocable --expires 2h', 'token --right metrics --type a', 'token --register a --agent a'])(
  '"%s" is refused',
  async (line) => {
    expect(await conclave(line)).toMatchObject({ code: 2, token: '' });
    expect(listed()).toEqual([]);
  },
);
