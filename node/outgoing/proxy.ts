import { existsSync, readFileSync } from 'node:fs';
import { BlockList, isIP } from 'node:net';
import { isLoopbackAddress } from '../lib/site-invitation-text.ts';

/** An HTTP proxy, and the hosts for which it is not used. */
export interface ProxySettings {
  /** May have a user and a password. */
  url: string;
  /** Hosts that are reached directly, as in NO_PROXY. */
  exceptions: readonly string[];
}

export type Variables = Readonly<Record<string, string | undefined>>;

const linkProxyNames = ['CONCLAVE_SITE_PROXY', 'HTTPS_PROXY', 'https_proxy'];
const loopback = ['localhost', '127.0.0.0/8', '::1'];

/**
 * Reads the proxy from the first of `names` that is set; by default the proxy for the links of sites. The lines `NAME=value`
 * of the file that `CONCLAVE_SITE_PROXY_FILE` names count as variables. Throws an error without the value, which may have a
 * password.
 */
export function readProxy(given: Variables, names: readonly string[] = linkProxyNames): ProxySettings | undefined {
  const file = given['CONCLAVE_SITE_PROXY_FILE'];
  const lines = file && existsSync(file) ? readFileSync(file, 'utf8').split('\n') : [];
  const variables: Variables = { ...given, ...Object.fromEntries(lines.map((line) => line.trim().split(/=(.*)/s))) };
  const name = names.find((one) => variables[one]?.trim());
  const value = variables[name ?? '']?.trim();
  if (value === undefined || value === 'off') return undefined;
  const url = URL.parse(value.includes('://') ? value : `http://${value}`);
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') throw new Error(`${name} is no http or https URL`);
  url.username = withValidEscapes(url.username);
  url.password = withValidEscapes(url.password);
  const listed = (variables['NO_PROXY'] || variables['no_proxy'] || '').split(/[\s,]+/).filter(Boolean);
  // A proxy that is set for all programs is not meant for this machine's own ports.
  return { url: url.href, exceptions: name === 'CONCLAVE_SITE_PROXY' ? listed : [...listed, ...loopback] };
}

/** Escapes percent signs that begin no valid escape. A URL may have them, but the agent for the proxy cannot decode them. */
const withValidEscapes = (text: string): string =>
  text.replace(/(%[0-9a-f]{2})+|%/gi, (escapes) => {
    try {
      decodeURIComponent(escapes);
      return escapes;
    } catch {
      return escapes.replaceAll('%', '%25');
    }
  });

/** The host of a URL, without the brackets of an IPv6 address. */
const hostOf = ({ hostname }: URL): string => hostname.replace(/^\[(.*)\]$/, '$1');

/** Returns the proxy for an address; undefined for a direct connection. */
export function proxyFor(address: URL, settings: ProxySettings | undefined): URL | undefined {
  if (settings === undefined || settings.exceptions.some((entry) => covers(entry, address))) return undefined;
  return new URL(settings.url);
}

/** An entry is `*`, a domain with its subdomains, an IP address or a network; all but a network may have a port. */
function covers(entry: string, address: URL): boolean {
  const host = hostOf(address);
  if (entry === '*') return true;
  const [, network, bits] = /^(.+)\/(\d{1,3})$/.exec(entry) ?? [];
  if (network !== undefined) return isInNetwork(host, network, Number(bits));
  const [, inBrackets, plain, port] = /^(?:\[(.+)\]|([^:]+))(?::(\d+))?$/.exec(entry) ?? [];
  const name = (inBrackets ?? plain ?? entry).toLowerCase().replace(/^\*?\./, '');
  if (port !== undefined && port !== (address.port || (['wss:', 'https:'].includes(address.protocol) ? '443' : '80')))
    return false;
  return host === name || (isIP(host) === 0 && host.endsWith(`.${name}`));
}

function isInNetwork(host: string, network: string, bits: number): boolean {
  const family = isIP(network);
  if (family === 0 || isIP(host) !== family || bits > (family === 4 ? 32 : 128)) return false;
  const type = family === 4 ? 'ipv4' : 'ipv6';
  const list = new BlockList();
  list.addSubnet(network, bits, type);
  return list.check(host, type);
}

/** Returns the default gateway in the text of /proc/net/route, whose addresses are little-endian hexadecimal numbers. */
export function gatewayIn(routes: string): string | undefined {
  const [, gateway] = /^\S+\t00000000\t(?!0{8})([0-9A-F]{8})\t/m.exec(routes) ?? [];
  return gateway && Buffer.from(gateway, 'hex').reverse().join('.');
}

/** Finds the names under which a container reaches its machine. */
export function findMachineHosts(): string[] {
  const gateway = existsSync('/proc/net/route') ? gatewayIn(readFileSync('/proc/net/route', 'utf8')) : undefined;
  return ['host.docker.internal', ...(gateway === undefined ? [] : [gateway])];
}

/** The URLs to try for `url`, in order. In a container, a loopback address was most likely meant to be the machine's. */
export function meaningsOf(url: URL, machineHosts: readonly string[]): URL[] {
  if (!isLoopbackAddress(url.href)) return [url];
  return [url, ...machineHosts.map((hostname) => Object.assign(new URL(url), { hostname }))];
}
