import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { FleetError, type NodeSecrets } from '../../../docker/fleet.ts';
import { accessHome } from './home-access.ts';
import { trustOwn } from './trust.ts';

type Pair = NonNullable<NodeSecrets['apiCertificate']>;

/** The files in a state directory with the certificate that all nodes of `up` share. With them, new nodes use HTTPS. */
export const certificateFiles = (home: string) => ({
  cert: join(home, 'secrets', 'api-certificate.pem'),
  key: join(home, 'secrets', 'api-key.pem'),
});

/** While this file exists, new nodes without a certificate may serve plain HTTP to other machines. */
export const plainHttpFile = (home: string): string => join(home, 'unsafe-plain-http');

/** See `trustMembers`. */
export const memberFingerprintsFile = (home: string): string => join(home, 'member-fingerprints');

export const hasCertificate = (home: string): boolean => existsSync(certificateFiles(home).cert);

export async function readCertificate(home: string): Promise<Pair | undefined> {
  if (!hasCertificate(home)) return undefined;
  const { cert, key } = certificateFiles(home);
  return accessHome(home, async () => ({ cert: await readFile(cert, 'utf8'), key: await readFile(key, 'utf8') }));
}

/** Lets this process accept the cluster's certificate, if there is one, and returns it. Throws `FleetError`. */
export async function trustHome(home: string): Promise<X509Certificate | undefined> {
  if (!hasCertificate(home)) return undefined;
  const { cert } = certificateFiles(home);
  const bytes = await accessHome(home, () => readFile(cert));
  try {
    const certificate = new X509Certificate(bytes);
    trustOwn(certificate);
    return certificate;
  } catch {
    throw new FleetError(`${cert} has no certificate in PEM. Nothing was changed. Restore that file, or remove it.`);
  }
}

/** Whether a command made the certificate, and not the operator. */
export const isMadeHere = ({ issuer }: X509Certificate): boolean => issuer.startsWith('O=Conclave\nCN=API ');

/** Removes the certificate and its key, unless they are the operator's own. */
export async function forgetCertificate(home: string): Promise<void> {
  const certificate = await trustHome(home).catch(() => undefined);
  if (certificate === undefined || !isMadeHere(certificate)) return;
  for (const file of Object.values(certificateFiles(home))) await rm(file, { force: true });
  // Fails while the directory has other secrets.
  await rmdir(join(home, 'secrets')).catch(() => {});
}
