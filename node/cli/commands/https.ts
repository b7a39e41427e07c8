import { hostname, networkInterfaces } from 'node:os';
import { type AdminAddress, findAdminAddress } from '../../../docker/admin-address.ts';
import { FleetError, type FleetNode, isRemoved, type JoinAddress } from '../../../docker/fleet.ts';
import { isLoopback } from '../../../docker/join-address.ts';
import { rollingAdvice } from '../../../docker/kept-settings.ts';
import type * as SelfSigned from '../../http/self-signed.ts';
import type { ChosenFleet } from '../local-cluster/fleet.ts';
import type { Home } from '../local-cluster/home.ts';
import {
  certificateFiles,
  forgetCertificate,
  hasCertificate,
  readCertificate,
  trustHome,
} from '../local-cluster/home-certificate.ts';
import { fingerprintOf } from '../local-cluster/trust.ts';
import { exitCodes } from '../output/output.ts';
import { loadBundle } from './load-bundle.ts';

type Place = Pick<ChosenFleet, 'fleet' | 'home'>;

export interface HttpsOptions {
  /** HTTPS also for nodes that only this machine reaches. */
  https?: boolean | undefined;
  /** Plain HTTP also for nodes that other machines reach. The state directory remembers the choice. */
  unsafePlainHttp?: boolean | undefined;
  /** Serve the API on all addresses of the machine. */
  expose?: boolean | undefined;
  /** Docker networks on which the nodes look for containers. */
  discover?: string[] | undefined;
  /** Where other hosts reach the first node; the other nodes get the ports that follow. */
  joinAddress?: JoinAddress | undefined;
  /** Give the settings to running nodes as well, one after the other. */
  rolling?: boolean | undefined;
}

const isPlain = (node: FleetNode): boolean => node.admin.startsWith('http:') && !isRemoved(node);

/** Where Docker publishes the admin ports; empty for processes. */
async function publishedAddresses({ fleet }: Place): Promise<AdminAddress[]> {
  if ('adminAddresses' in fleet) return fleet.adminAddresses;
  return 'engine' in fleet ? [await findAdminAddress(fleet.engine)] : [];
}

/** Whether other machines may reach the API of the nodes that exist, or of those that get these options. */
async function leavesMachine(place: Place, options: HttpsOptions = {}): Promise<boolean> {
  const { fleet } = place;
  if (options.expose || (await publishedAddresses(place)).some(({ bind }) => !isLoopback({ host: bind, port: 0 })))
    return true;
  // Fails while an engine is away, and `up` has to work then.
  const setups = await fleet.replacer.setups().catch(() => []);
  const choices = [options, ...setups.map(({ programs }) => programs)];
  if (choices.some(({ expose }) => expose)) return true;
  // A container serves the API in each of its networks, and only a bridge ends at the machine.
  const attached = choices.flatMap(({ discover = [] }) => discover);
  if (attached.length === 0 || !('engine' in fleet)) return false;
  return (await fleet.engine.listNetworks()).some(({ Name, Driver }) => attached.includes(Name) && Driver !== 'bridge');
}

/** Whether other machines may reach nodes without HTTPS, although the operator has not chosen that. */
export async function isExposedInPlain(place: Place): Promise<boolean> {
  const { fleet, home } = place;
  return (await fleet.list()).some(isPlain) && !(await home.allowsPlainHttp()) && leavesMachine(place);
}

/** Makes a certificate for these hosts and for loopback. The key of a present certificate stays. */
export async function makeCertificate(home: Home, hosts: readonly string[]): Promise<void> {
  const { makeSelfSigned } = await loadBundle<typeof SelfSigned>('self-signed.mjs');
  await home.writeCertificate(await makeSelfSigned(hosts, (await readCertificate(home.directory))?.key));
  await trustHome(home.directory);
}

/** The names and addresses under which clients that check them, such as curl and Prometheus, may reach the nodes. */
async function hostsOf(place: Place, options: HttpsOptions): Promise<string[]> {
  const joinAddress = options.joinAddress ?? (await place.home.hostSettings()).joinAddress;
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  return [
    hostname(),
    'host.docker.internal',
    ...own.filter(({ internal, scopeid }) => !internal && !scopeid).map(({ address }) => address),
    ...(joinAddress ? [joinAddress.host] : []),
    ...(await publishedAddresses(place)).map(({ host }) => host),
  ];
}

/**
 * Runs `start`, which starts nodes, and tells it whether all nodes need HTTPS. They do if their API leaves the machine, and
 * on a host that `joins` a cluster. Throws `FleetError` if existing nodes would stay without it.
 */
export async function withHttps<T>(
  place: Place,
  options: HttpsOptions & { joins: boolean },
  start: (https: boolean) => Promise<T>,
): Promise<T> {
  const { fleet, home } = place;
  if (options.unsafePlainHttp) return withPlainHttp(place, options, () => start(false));
  if (!options.https && (await home.allowsPlainHttp())) return start(false);
  const nodes = await fleet.list();
  const isNewHost = options.joins && nodes.length === 0;
  if (!options.https && !isNewHost && !(await leavesMachine(place, options))) return start(false);
  if (!options.rolling && nodes.some(isPlain)) {
    throw new FleetError(
      `Cluster "${fleet.name}" has nodes without HTTPS, which keep the settings that they were created with. Nothing was ` +
        `changed. ${rollingAdvice}; clients then have to use HTTPS.`,
    );
  }
  const result = await withCertificate(place, options, () => start(true));
  await home.allowPlainHttp(false);
  return result;
}

/** A cluster without a certificate gets one first, which is removed again if no node gets it. */
async function withCertificate<T>(place: Place, options: HttpsOptions, start: () => Promise<T>): Promise<T> {
  const { fleet, home } = place;
  if (hasCertificate(home.directory)) return start();
  await makeCertificate(home, await hostsOf(place, options));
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

/** The state directory keeps the choice only if the command succeeds. */
async function withPlainHttp<T>({ fleet, home }: Place, { https }: HttpsOptions, start: () => Promise<T>): Promise<T> {
  if (https) {
    const message = '"--https" and "--unsafe-plain-http" exclude each other. Nothing was changed. Give one of them.';
    throw new FleetError(message, exitCodes.usage);
  }
  if (hasCertificate(home.directory)) {
    throw new FleetError(
      `Cluster "${fleet.name}" has HTTPS, which cannot be taken back. Nothing was changed. Leave "--unsafe-plain-http" out.`,
    );
  }
  if (await home.allowsPlainHttp()) return start();
  await home.allowPlainHttp(true);
  try {
    return await start();
  } catch (error) {
    await home.allowPlainHttp(false);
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
export async function httpsOf({ home }: Pick<Place, 'home'>): Promise<HttpsFacts | undefined> {
  const certificate = await trustHome(home.directory);
  return certificate && { fingerprint: fingerprintOf(certificate), certificate: certificateFiles(home.directory).cert };
}
