// The entry of a bundle of its own: the library is large, and most nodes and commands never make a certificate.
import 'reflect-metadata';
import { createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { isIP } from 'node:net';
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from '@peculiar/x509';

const dayMs = 86_400_000;
/** Clients pin the key, so an early end would protect nothing. */
const validDays = 3_650;
/** A client's clock may be behind. */
const backdatedDays = 2;
/** Browsers do not accept Ed25519 in certificates. */
const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/**
 * Makes a certificate for these host names and IP addresses, and for the loopback interface. It is no CA: a client that
 * trusts it trusts nothing else. With `keyPem`, the key of an earlier certificate stays, and so does the fingerprint.
 */
export async function makeSelfSigned(
  hosts: readonly string[],
  keyPem?: string,
): Promise<{ cert: string; key: string }> {
  const key = keyPem === undefined ? generateKeyPairSync('ec', algorithm).privateKey : createPrivateKey(keyPem);
  const { subtle } = crypto;
  const [pkcs8, spki] = [
    key.export({ type: 'pkcs8', format: 'der' }),
    createPublicKey(key).export({ type: 'spki', format: 'der' }),
  ];
  const keys = {
    privateKey: await subtle.importKey('pkcs8', pkcs8, algorithm, false, ['sign']),
    publicKey: await subtle.importKey('spki', spki, algorithm, true, ['verify']),
  };
  const names = new Set(['localhost', '127.0.0.1', '::1', ...hosts.map((host) => host.replace(/^\[(.*)\]$/, '$1'))]);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    // A client with several of these certificates in one file finds the right one by its subject.
    name: `O=Conclave, CN=API ${spki.subarray(-8).toString('hex')}`,
    notBefore: new Date(Date.now() - backdatedDays * dayMs),
    notAfter: new Date(Date.now() + validDays * dayMs),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth]),
      new SubjectAlternativeNameExtension(
        [...names].map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value }) as const),
      ),
    ],
  });
  return { cert: `${certificate.toString('pem')}\n`, key: key.export({ type: 'pkcs8', format: 'pem' }).toString() };
}
