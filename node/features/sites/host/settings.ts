import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { EnvironmentError, quoted } from '../../../config/environment-error.ts';
import { toSiteAddress } from '../../../lib/site-invitation-text.ts';

type Variables = Readonly<Record<string, string | undefined>>;

/** The settings of the links between home and its remote sites. */
export interface SiteLinkSettings {
  /** The port that takes nothing but links; without a host, on all addresses. */
  listen: { host: string | undefined; port: number } | undefined;
  /** Where sites reach this node, as WebSocket origins. */
  announce: string[];
  /** The image says so. A process in a development container shares its loopback with its neighbours. */
  isInContainer: boolean;
}

const announcedMax = 8;

function readListen(text: string): SiteLinkSettings['listen'] {
  if (text === '') return undefined;
  const [, inBrackets, plain, digits] = /^(?:(?:\[(.+)\]|([\d.]+)):)?([1-9]\d{0,4})$/.exec(text) ?? [];
  const host = inBrackets ?? plain;
  if (Number(digits) <= 65_535 && (host === undefined || isIP(host) !== 0)) return { host, port: Number(digits) };
  const problem = `is ${quoted(text)}, neither a port nor an IP address with a port`;
  throw new EnvironmentError('CONCLAVE_SITE_LISTEN', problem, '0.0.0.0:7100');
}

/** The addresses of a listening port: its own, or those of this machine with loopback last. */
function addressesOf({ host, port }: NonNullable<SiteLinkSettings['listen']>): string[] {
  if (host !== undefined && host !== '0.0.0.0' && host !== '::')
    return [isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`];
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const outer = own.filter(({ family, internal }) => family === 'IPv4' && !internal).map(({ address }) => address);
  return [...outer.slice(0, announcedMax - 1), '127.0.0.1'].map((address) => `${address}:${port}`);
}

/** Checks the settings of links. Throws `EnvironmentError`. */
export function readSiteLinks(variables: Variables, list: (name: string) => string[]): SiteLinkSettings {
  const listen = readListen(variables['CONCLAVE_SITE_LISTEN']?.trim() ?? '');
  const given = list('CONCLAVE_SITE_ANNOUNCE').slice(0, announcedMax);
  const announce = (given.length > 0 || listen === undefined ? given : addressesOf(listen)).map((text) => {
    const address = toSiteAddress(text);
    if (address !== undefined) return address;
    const problem = `has ${quoted(text)}, neither host:port nor a wss URL without a path`;
    throw new EnvironmentError('CONCLAVE_SITE_ANNOUNCE', problem, 'host-1.example:7100');
  });
  const isInContainer = variables['CONCLAVE_IN_CONTAINER'] === 'on';
  return { listen, announce, isInContainer };
}

/** The error for a port of sites that cannot be had. */
export const sitePortRefused = ({ message }: Error): EnvironmentError =>
  new EnvironmentError('CONCLAVE_SITE_LISTEN', `names a port that cannot be listened on (${message})`, '0.0.0.0:7100');
