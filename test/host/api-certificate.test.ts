import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { fingerprintOf } from '../../node/cli/local-cluster/trust.ts';
import { readEnvironment } from '../../node/config/environment.ts';
import { ApiCertificate, openCertificate } from '../../node/host/api-certificate.ts';
import { makeSelfSigned } from '../../node/http/self-signed.ts';

const [one, other] = await Promise.all([makeSelfSigned([]), makeSelfSigned([])]);
let directory = '';
let lines: string[] = [];
const write = (...parts: unknown[]): void => void lines.push(String(parts.at(-1)));
const log = { info: write, warn: write };

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-tls-'));
  lines = [];
});
afterEach(async () => {
  vi.useRealTimers();
  await rm(directory, { recursive: true });
});

async function filesWith({ cert, key }: { cert?: string; key: string }) {
  const files = { certificateFile: join(directory, 'cert.pem'), keyFile: join(directory, 'key.pem') };
  if (cert !== undefined) await writeFile(files.certificateFile, cert);
  await writeFile(files.keyFile, key);
  return files;
}

function open(variables: Record<string, string>, make = makeSelfSigned) {
  const needed = { CONCLAVE_DATA: directory, CONCLAVE_NAME: 'n', CONCLAVE_TOKEN_PUBLIC_KEY_FILE: 'key.pem' };
  return openCertificate(readEnvironment({ ...needed, ...variables }), make, log);
}

describe("the operator's certificate", () => {
  const locked = createPrivateKey(one.key).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-128-cbc',
    passphrase: 'x',
  });

  test.each([
    ['a missing file', { key: one.key }, /^CONCLAVE_TLS_CERT_FILE .*cannot be read \(ENOENT/],
    ['swapped files', { cert: one.key, key: one.cert }, /^CONCLAVE_TLS_CERT_FILE .*a private key and no certificate/],
    ['a cut certificate', { ...one, cert: one.cert.slice(0, 200) }, /no certificate in PEM/],
    ['a damaged chain', { ...one, cert: one.cert + other.cert.slice(0, 200) }, /that TLS cannot use/],
    ['an empty key', { ...one, key: '' }, /^CONCLAVE_TLS_KEY_FILE .*no private key in PEM/],
    ['a key with a passphrase', { ...one, key: String(locked) }, /has a passphrase/],
    ['the key of another certificate', { ...one, key: other.key }, /does not belong to the first certificate/],
  ])('the error for %s names the cause', async (_case, pair, cause) => {
    const files = await filesWith(pair);
    expect(() => new ApiCertificate(files, log)).toThrow(cause);
  });

  test('an expired certificate is used with a warning', async () => {
    const files = await filesWith(one);
    vi.useFakeTimers({ now: Date.now() + 4_000 * 86_400_000, toFake: ['Date'] });
    expect(new ApiCertificate(files, log).current()).toEqual(one);
    expect(lines.at(-1)).toMatch(/only valid from .* renew it/);
  });

  test('a renewal takes effect when both files are replaced, and a half one is logged once', async () => {
    const certificate = new ApiCertificate(await filesWith(one), log);
    const inSeconds = (seconds: number) => certificate.current(performance.now() + seconds * 1_000);
    await filesWith({ ...one, cert: other.cert });
    expect([inSeconds(2), inSeconds(4)]).toEqual([one, one]);
    await filesWith(other);
    expect(inSeconds(6)).toEqual(other);
    expect(lines.slice(1)).toEqual([
      expect.stringMatching(/does not belong.*keeps its certificate/),
      expect.stringContaining(fingerprintOf(new X509Certificate(other.cert))),
    ]);
  });
});

test('a node makes its own certificate once, and keeps the fingerprint when its address changes', async () => {
  const make = vi.fn<typeof makeSelfSigned>(makeSelfSigned);
  const startAt = async (host: string) => {
    const certificate = await open({ CONCLAVE_HTTPS: 'on', CONCLAVE_ADMIN_URL: `https://${host}:8000` }, make);
    return new X509Certificate(certificate?.current().cert ?? '');
  };
  const [first, , moved] = [await startAt('a.test'), await startAt('a.test'), await startAt('[fd00::7]')];
  expect(make).toHaveBeenCalledTimes(2);
  expect([first.checkHost('a.test'), moved.checkIP('fd00::7'), moved.ca]).toEqual(['a.test', 'fd00::7', false]);
  expect(fingerprintOf(moved)).toBe(fingerprintOf(first));
  expect((await stat(join(directory, 'api-key.pem'))).mode & 0o777).toBe(0o600);
});

test.each([
  [{}, 'plain'],
  [{ CONCLAVE_ADMIN_HOST: '::1' }, 'plain'],
  [{ CONCLAVE_ADMIN_HOST: 'localhost', CONCLAVE_HTTPS: 'off' }, 'plain'],
  [{ CONCLAVE_ADMIN_HOST: '0.0.0.0', CONCLAVE_ADMIN_PUBLISHED_ON: '127.0.0.1' }, 'plain'],
  [{ CONCLAVE_UNSAFE_PLAIN_HTTP: 'on' }, 'plain'],
  [{ CONCLAVE_ADMIN_HOST: '0.0.0.0' }, 'HTTPS'],
  [{ CONCLAVE_ADMIN_HOST: '::' }, 'HTTPS'],
  [{ CONCLAVE_ADMIN_HOST: '127.example.org' }, 'HTTPS'],
  [{ CONCLAVE_ADMIN_HOST: '0.0.0.0', CONCLAVE_ADMIN_PUBLISHED_ON: '10.0.0.7' }, 'HTTPS'],
  [{ CONCLAVE_ADMIN_HOST: '0.0.0.0', CONCLAVE_UNSAFE_PLAIN_HTTP: 'off' }, 'HTTPS'],
  [{ CONCLAVE_ADMIN_HOST: '0.0.0.0', CONCLAVE_UNSAFE_PLAIN_HTTP: 'on' }, 'plain, with a warning'],
])('with the settings %j, the API is %s', async (variables, expected) => {
  const scheme = (await open(variables)) === undefined ? 'plain' : 'HTTPS';
  expect(lines.some((line) => line.includes('without HTTPS')) ? `${scheme}, with a warning` : scheme).toBe(expected);
});

test.each([
  [{ CONCLAVE_HTTPS: 'yes' }, /^CONCLAVE_HTTPS is "yes"/],
  [{ CONCLAVE_HTTPS: 'off', CONCLAVE_TLS_KEY_FILE: 'k' }, /^CONCLAVE_HTTPS is off, but/],
  [{ CONCLAVE_TLS_CERT_FILE: 'c' }, /^CONCLAVE_TLS_KEY_FILE is missing/],
  [{ CONCLAVE_HTTPS: 'on', CONCLAVE_ADMIN_URL: 'http://a.test' }, /^CONCLAVE_ADMIN_URL .*not an https URL/],
  [{ CONCLAVE_ADMIN_HOST: '::', CONCLAVE_HTTPS: 'off' }, /^CONCLAVE_HTTPS is off, but other.*UNSAFE_PLAIN_HTTP/],
  [{ CONCLAVE_ADMIN_HOST: '::', CONCLAVE_ADMIN_URL: 'http://a.test' }, /^CONCLAVE_ADMIN_URL .*UNSAFE_PLAIN_HTTP/],
  [{ CONCLAVE_HTTPS: 'on', CONCLAVE_UNSAFE_PLAIN_HTTP: 'on' }, /^CONCLAVE_UNSAFE_PLAIN_HTTP is on, but/],
  [{ CONCLAVE_UNSAFE_PLAIN_HTTP: 'true' }, /^CONCLAVE_UNSAFE_PLAIN_HTTP is "true"/],
])('the settings %j are refused', (variables, problem) => {
  expect(() => open(variables)).toThrow(problem);
});
