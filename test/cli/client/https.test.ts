import { X509Certificate } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, test, vi } from 'vitest';
import { openHome } from '../../../node/cli/local-cluster/home.ts';
import { readCertificate, trustHome } from '../../../node/cli/local-cluster/home-certificate.ts';
import { probe } from '../../../node/cli/local-cluster/http-request.ts';
import { fingerprintOf, trustGiven } from '../../../node/cli/local-cluster/trust.ts';
import { makeSelfSigned } from '../../../node/http/self-signed.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../../fixtures/memory-node.ts';
import { nodeView } from '../../fixtures/views.ts';
import { run } from '../run.ts';

const [one, other] = await Promise.all([makeSelfSigned([]), makeSelfSigned([])]);
const pinOf = ({ cert }: typeof one): string => fingerprintOf(new X509Certificate(cert));
const directory = await mkdtemp(join(tmpdir(), 'conclave-trust-'));
const [oneFile, otherFile] = [join(directory, 'one.pem'), join(directory, 'other.pem')];
await Promise.all([writeFile(oneFile, one.cert), writeFile(otherFile, other.cert)]);
afterAll(() => rm(directory, { recursive: true }));

let node: MemoryNode;
let pair = one;
let address = '';
let requests = 0;
beforeEach(async () => {
  [pair, requests] = [one, 0];
  node = (await MemoryCluster.start({ server: { credentials: () => pair } })).node();
  await node.api.routes();
  node.api.server.on('request', () => (requests += 1));
  address = node.url.replace('http://', '');
});
afterEach(() => {
  trustGiven({ fingerprints: [] });
  vi.unstubAllEnvs();
});

test.each([
  ['the fingerprint of its key', '--tls-fingerprint', `${pinOf(other)},${pinOf(one)}`],
  ['the fingerprint that a browser shows', '--tls-fingerprint', new X509Certificate(one.cert).fingerprint256],
  ['a file', '--tls-ca', oneFile],
])('a command accepts a certificate by %s', async (_way, ...options) => {
  expect(await run([address], 'nodes', ...options)).toMatchObject({ code: 0, err: '' });
});

test.each([
  [[], /not signed by a trusted authority/],
  [['--tls-fingerprint', pinOf(other)], /is not the expected one/],
  [['--tls-ca', otherFile], /not signed by a trusted authority/],
])('with the options %j no request reaches the server, and the error shows its fingerprint', async (options, cause) => {
  const { code, err } = await run([`https://${address}`], 'delete', 'a', ...options);
  expect([code, requests]).toEqual([3, 0]);
  expect(err).toMatch(cause);
  expect(err).toContain(`${pinOf(one)}, `);
  expect(err).toContain('Nothing was changed');
});

test('commands trust the certificate of "keys certificate", which keeps its key and outlasts "down"', async () => {
  vi.stubEnv('CONCLAVE_HOME', directory);
  const home = openHome(join(directory, 'conclave'));
  await home.makeSecrets('operator');
  const made = async (...hosts: string[]) => {
    expect((await run([], 'keys', 'certificate', ...hosts)).out).toMatch(
      /^CONCLAVE_TLS_CERT_FILE=.*\nCONCLAVE_TLS_KEY/,
    );
    return trustHome(home.directory);
  };
  const [first, second] = [await made('a.test'), await made('*.b.c.test', '10.0.0.5')];
  const names = [second?.checkHost('a.test'), second?.checkHost('x.b.c.test'), second?.checkIP('10.0.0.5')];
  expect(names).toEqual([undefined, '*.b.c.test', '10.0.0.5']);
  expect(first && second?.publicKey.equals(first.publicKey)).toBe(true);
  expect((await run([], 'keys', 'certificate', 'a.test:8000')).code).toBe(2);
  await home.forget();
  pair = (await readCertificate(home.directory)) ?? one;
  expect(await run([`https://${address}`], 'nodes')).toMatchObject({ code: 0, err: '' });
});

test('a new connection gets a renewed certificate', async () => {
  pair = other;
  expect((await run([address], 'nodes', '--tls-fingerprint', pinOf(other))).code).toBe(0);
});

test('open shows the fingerprint that the browser will show', async () => {
  const { out, err } = await run([address], 'open', '--print', '--tls-ca', oneFile);
  expect(out).toContain(`https://${address}/#token=`);
  expect(err).toContain(new X509Certificate(one.cert).fingerprint256);
});

test('open leads a browser through loopback to the node with the right certificate, until Ctrl-C', async () => {
  const [browser, shown] = [join(directory, 'browser'), join(directory, 'shown')];
  await writeFile(browser, `#!/bin/sh\necho "$1" > ${shown}\n`, { mode: 0o700 });
  vi.stubEnv('BROWSER', browser);
  const listeners = process.listeners('SIGINT');
  const opened = run([address], 'open', '--tls-fingerprint', pinOf(one));
  await expect.poll(() => process.listenerCount('SIGINT')).toBeGreaterThan(listeners.length);
  const { origin, hash } = new URL(await readFile(shown, 'utf8'));
  expect([origin, hash]).toEqual([
    expect.stringMatching(/^http:\/\/127\.0\.0\.1:/),
    expect.stringMatching(/^#token=./),
  ]);
  expect(await probe(`${origin}/health/live`, 60_000)).toBe(200);

  [pair, requests] = [other, 0];
  await expect(probe(`${origin}/health/live`, 60_000)).rejects.toMatchObject({ code: 'ECONNRESET' });
  expect(requests).toBe(0);
  process.listeners('SIGINT').at(-1)?.('SIGINT');
  expect(await opened).toMatchObject({ code: 0, out: expect.stringContaining('Ctrl-C'), err: '' });
  await expect(probe(`${origin}/health/live`, 60_000)).rejects.toMatchObject({ code: 'ECONNREFUSED' });
});

test('plain HTTP gets a hint at a node with HTTPS, and is refused beside a fingerprint', async () => {
  expect((await run([address], 'delete', 'a', '--timeout', '1')).err).toContain('use https://');
  expect((await run([node.url], 'nodes', '--tls-fingerprint', pinOf(one))).code).toBe(2);
  expect((await run([address], 'nodes', '--tls-fingerprint', 'sha256//short')).code).toBe(2);
});

test('status warns of the nodes whose API is open without HTTPS', async () => {
  node.intercepts.status = async (_, real) => {
    const status = await real();
    return { ...status, nodes: [...status.nodes, nodeView(2, { plainApi: true })] };
  };
  const { out } = await run([address], 'status', '--tls-ca', oneFile);
  expect(out).toContain('Warning: the API of node-2 is open to the network without HTTPS');
});
