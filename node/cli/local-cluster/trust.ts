import { createHash, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import { fileText } from '../../lib/file-text.ts';

/** What the user gave to check the certificates of nodes. */
export interface GivenTrust {
  /** SHA-256 in hex, each of a public key or of a whole certificate. If there are any, nothing else is accepted. */
  fingerprints: readonly string[];
  /** Certificates (PEM) in place of the system's authorities. */
  ca?: string | undefined;
}

/** Thrown when the certificate of a node is not accepted. No request was sent. */
export class CertificateRefused extends Error {
  readonly code = 'ECERTIFICATE';
}

// Trust is a setting of the whole process, like the system's authorities: no connection of a command may go without it.
let given: GivenTrust = { fingerprints: [] };
/** The keys of the clusters that `up` made here. */
const ownKeys = new Set<string>();
/** The keys of the other members of those clusters, by state directory. */
const memberKeys = new Map<string, readonly string[]>();

const keyHashOf = ({ publicKey }: X509Certificate): Buffer =>
  createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest();

/** The hash of a certificate's public key, as `curl --pinnedpubkey` takes it. */
export const fingerprintOf = (certificate: X509Certificate): string =>
  `sha256//${keyHashOf(certificate).toString('base64')}`;

/** Returns SHA-256 hashes in hex. Throws for any other text. */
export function readFingerprints(text: string): string[] {
  const parts = text.split(',').map((part) => part.trim());
  return parts.map((part) => {
    const [, base64] = /^sha256\/\/([A-Za-z0-9+/]{43})=?$/.exec(part) ?? [];
    if (base64 !== undefined) return Buffer.from(base64, 'base64').toString('hex');
    const hex = part.replaceAll(/[: ]/g, '').toLowerCase();
    if (/^[0-9a-f]{64}$/.test(hex)) return hex;
    throw new Error('Give sha256//… as "up" and the log of a node show it, or a SHA-256 hash in hex.');
  });
}

/** Reads a file of certificates. Throws if it has none. */
export function readAuthorities(file: string): string {
  let text: string;
  try {
    text = fileText(readFileSync(file));
  } catch (error) {
    throw new Error(`The file cannot be read (${(error as Error).message}).`);
  }
  try {
    void new X509Certificate(text);
  } catch {
    throw new Error('The file has no certificate in PEM.');
  }
  return text;
}

export function trustGiven(trust: GivenTrust): void {
  given = trust;
}

export const isTrustGiven = (): boolean => given.fingerprints.length > 0 || given.ca !== undefined;

export function trustOwn(certificate: X509Certificate): void {
  ownKeys.add(fingerprintOf(certificate));
}

/** Replaces what is known of one cluster, so that a removed node is no longer accepted. */
export function trustMembersOf(home: string, fingerprints: readonly string[]): void {
  memberKeys.set(home, fingerprints);
}

/** Options for a connection, which `whyUntrusted` has to judge before anything is sent on it. */
export const connectionOptions = (trust = given): ConnectionOptions => ({
  rejectUnauthorized: false,
  ...(trust.ca !== undefined && { ca: trust.ca }),
});

const problems: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'has expired',
  CERT_NOT_YET_VALID: "is not valid yet by this machine's clock",
  ERR_TLS_CERT_ALTNAME_INVALID: 'is not made for that host name or address',
};

/** `getPeerX509Certificate` would answer only once for a connection. */
export function certificateOf(socket: TLSSocket): X509Certificate | undefined {
  const { raw } = socket.getPeerCertificate();
  return raw === undefined ? undefined : new X509Certificate(raw);
}

/** Judges the certificate of a connection after its handshake. Undefined when it is accepted. */
export function whyUntrusted(socket: TLSSocket, origin: string, trust = given): CertificateRefused | undefined {
  const certificate = certificateOf(socket);
  if (certificate === undefined) return new CertificateRefused(`${origin} shows no certificate`);
  const fingerprint = fingerprintOf(certificate);
  const refusal = (problem: string): CertificateRefused =>
    new CertificateRefused(`the certificate of ${origin}, with the fingerprint ${fingerprint}, ${problem}`);
  if (trust.fingerprints.length > 0) {
    const hashes = [
      keyHashOf(certificate).toString('hex'),
      certificate.fingerprint256.replaceAll(':', '').toLowerCase(),
    ];
    return hashes.some((hash) => trust.fingerprints.includes(hash)) ? undefined : refusal('is not the expected one');
  }
  if (socket.authorized) return undefined;
  const isKnown = ownKeys.has(fingerprint) || memberKeys.values().some((keys) => keys.includes(fingerprint));
  const isExempt = isKnown || process.env['NODE_TLS_REJECT_UNAUTHORIZED'] === '0';
  if (isExempt && trust.ca === undefined) return undefined;
  const code = String(socket.authorizationError);
  return refusal(problems[code] ?? `is not signed by a trusted authority (${code})`);
}

export const trustAdvice =
  'Compare the fingerprint with the one that "conclave up" or the log of the node shows, and give it as ' +
  '--tls-fingerprint; or give the certificate of the authority as --tls-ca.';
