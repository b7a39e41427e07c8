import { isIP, isIPv4, isIPv6 } from 'node:net';
import { peerIdFromString } from '@libp2p/peer-id';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';

const hosts = '(ip6zone/)?(ip4|ip6|dns|dns4|dns6|dnsaddr)';
const listenForm = new RegExp(`^${hosts}/tcp$`);
const dialForm = new RegExp(`^${hosts}/tcp(/p2p)?$`);
const defaultPort = '7000';
/** `srv:` and a DNS name, or a name in the form of RFC 2782 alone. `srv:7000` is a host with its port. */
const serviceForm = /^(?:srv:(?!\d+$)|(?=_[\w-]+\._tcp\.))(\w[\w.-]{0,252})$/;

/** Returns an address to listen on unchanged; undefined when it is not a multiaddr of a host and a TCP port. */
export function toListenAddress(text: string): string | undefined {
  return read(text, listenForm) === undefined ? undefined : text;
}

/**
 * Returns an address under which other nodes reach this node: like an address to listen on, but port 0 is not allowed.
 */
export function toAnnouncedAddress(text: string): string | undefined {
  const address = read(text, listenForm);
  return address === undefined || portOf(address) === 0 ? undefined : text;
}

/**
 * Converts a multiaddr, `host:port` or a host to a multiaddr to dial, which may contain a node's id, and the name of
 * SRV records to `srv:<name>`; undefined for others.
 */
export function toJoinAddress(text: string): string | undefined {
  const [, service] = serviceForm.exec(text) ?? [];
  if (service !== undefined) return `srv:${service}`;
  const long = text.startsWith('/') ? text : fromHostAndPort(text);
  const address = long === undefined ? undefined : read(long, dialForm);
  return address === undefined || portOf(address) === 0 ? undefined : long;
}

/** Returns the address of a DNS server, `ip`, `ip:port` or `[ip]:port`, unchanged; undefined for others. */
export function toDnsServer(text: string): string | undefined {
  if (isIP(text) !== 0) return text;
  const [, v6 = '', v4 = '', port] = /^(?:\[(.+)\]|([\d.]+)):([1-9]\d{0,4})$/.exec(text) ?? [];
  return (isIPv6(v6) || isIPv4(v4)) && Number(port) <= 65_535 ? text : undefined;
}

function read(text: string, form: RegExp): Multiaddr | undefined {
  try {
    const address = multiaddr(text);
    const parts = address.getComponents();
    for (const { name, value } of parts) if (name === 'p2p') peerIdFromString(value ?? '');
    return form.test(parts.map(({ name }) => name).join('/')) ? address : undefined;
  } catch {
    return undefined;
  }
}

const portOf = (address: Multiaddr): number =>
  Number(address.getComponents().find(({ name }) => name === 'tcp')?.value);

function fromHostAndPort(text: string): string | undefined {
  const [, host, port = defaultPort] = /^(\w[\w.-]*)(?::(\d{1,5}))?$/.exec(text) ?? [];
  if (host === undefined) return undefined;
  const family = /^\d+(\.\d+){3}$/.test(host) ? 'ip4' : 'dns';
  return `/${family}/${host}/tcp/${port}`;
}
