import { hostname } from 'node:os';
import { findAdminAddress } from '../../../../docker/admin-address.ts';
import { FleetError, type JoinAddress } from '../../../../docker/fleet.ts';
import { rollingAdvice } from '../../../../docker/kept-settings.ts';
import type * as SelfSigned from '../../../api/self-signed.ts';
import type { ChosenFleet } from '../../local-cluster/fleet.ts';
import {
  certificateFiles,
  forgetCertificate,
  hasCertificate,
  trustHome,
  writeCertificate,
} from '../../local-cluster/home-certificate.ts';
import { fingerprintOf } from '../../local-cluster/trust.ts';
import { loadBundle } from '../load-bundle.ts';

interface HttpsOptions {
  https?: boolean | undefined;
  joinAddress?: JoinAddress | undefined;
  /** Existing nodes get HTTPS as well. */
  rolling?: boolean | undefined;
}

/**
 * Runs `start`, which starts nodes. With `https`, a new cluster gets a certificate first, which is removed again if no
 * node gets it. Throws `FleetError` for an existing cluster without HTTPS.
 */
export async function withHttps<T>(
  { fleet, home }: ChosenFleet,
  { https, joinAddress, rolling }: HttpsOptions,
  start: () => Promise<T>,
): Promise<T> {
  if (!https) return start();
  if (!rolling && (await fleet.list()).some(({ admin }) => admin.startsWith('http:'))) {
    throw new FleetError(
      `Cluster "${fleet.name}" has nodes without HTTPS, which keep the settings that they were created with. Nothing was ` +
        `changed. ${rollingAdvice}; clients then have to use HTTPS.`,
    );
  }
  if (hasCertificate(home.directory)) return start();
  const { makeSelfSigned } = await loadBundle<typeof SelfSigned>('self-signed.mjs');
  const spread = 'adminHosts' in fleet ? fleet.adminHosts : [];
  const published = 'engine' in fleet ? [(await findAdminAddress(fleet.engine)).host] : spread;
  await writeCertificate(
    home.directory,
    await makeSelfSigned([hostname(), ...(joinAddress ? [joinAddress.host] : []), ...published]),
  );
  await trustHome(home.directory);
  try {
    return await start();
  } catch (error) {
    const nodes = await fleet.list().catch(() => undefined);
    if (nodes?.some(({ admin }) => admin.startsWith('https:')) !== false) throw error;
    await forgetCertificate(home.directory);
    await home.tidy();
    throw error;
  }
}

/** What a client needs to check the nodes: the fingerprint, and the path of the certificate. */
interface HttpsFacts {
  fingerprint: string;
  certificate: string;
}

export const httpsText = (facts: HttpsFacts | undefined): string =>
  facts === undefined ? '' : `Fingerprint of the API: ${facts.fingerprint}\nIts certificate: ${facts.certificate}\n`;

/** Undefined without HTTPS. */
export async function httpsOf({ home }: ChosenFleet): Promise<HttpsFacts | undefined> {
  const certificate = await trustHome(home.directory);
  return certificate && { fingerprint: fingerprintOf(certificate), certificate: certificateFiles(home.directory).cert };
}
