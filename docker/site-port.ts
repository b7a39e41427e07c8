import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { type AdminAddress, ownAddress } from './admin-address.ts';
import { FleetError, type JoinAddress } from './fleet.ts';
import { canListen, staysTaken } from './host-port.ts';
import { isLoopback, joinAddressText } from './join-address.ts';

/** The variable in which a node's settings keep `--site-address`. The node itself reads the two that follow from it. */
export const siteAddressName = 'CONCLAVE_SITE_ADDRESS';

/** The port for sites inside a node's container. */
const sitePortInside = 7_100;

/** The port of one node that takes the links of sites. */
export interface SitePort {
  /** The IP address to listen on, or to publish on. */
  bind: string;
  port: number;
  /** Value of CONCLAVE_SITE_ANNOUNCE. */
  announce: string;
}

type Interfaces = ReturnType<typeof networkInterfaces>;

/** The bridges of container engines lead to no other host. */
const isBridge = (name: string): boolean => /^(docker|br-|veth|podman|cni|virbr)/.test(name);
const outerHostsMax = 3;

/**
 * Returns the port of a node for `--site-address [host:]port`; the nodes have the ports from that one upwards. A port
 * alone is opened on all addresses of the machine, and those are announced. An IP address is the only one that is opened.
 */
export function sitePortOf(
  siteAddress: string | undefined,
  number: number,
  machine: AdminAddress = ownAddress,
  interfaces: Interfaces = networkInterfaces(),
): SitePort | undefined {
  if (!siteAddress) return undefined;
  const [, inBrackets, plain, first] = /^(?:(?:\[(.+)\]|(.+)):)?(\d+)$/.exec(siteAddress) ?? [];
  const port = Number(first) + number - 1;
  const own = Object.entries(interfaces).flatMap(([name, each = []]) => each.map((one) => ({ name, ...one })));
  const at = (host: string): JoinAddress => ({ host, port });
  const host = inBrackets ?? plain;
  if (host === undefined) {
    const outer = own.filter(({ name, family, internal }) => family === 'IPv4' && !internal && !isBridge(name));
    const hosts = [...outer.slice(0, outerHostsMax).map(({ address }) => address), '127.0.0.1'];
    const announce = machine.isThisMachine ? hosts.map((one) => `${one}:${port}`).join() : `${machine.host}:${port}`;
    return { bind: '0.0.0.0', port, announce };
  }
  const bind = isIP(host) !== 0 ? host : isLoopback(at(host)) ? '127.0.0.1' : '0.0.0.0';
  return { bind, port, announce: joinAddressText(at(host)) };
}

/** The variables of a node that listens on this port itself, or inside its container. */
export function siteVariables(sitePort: SitePort | undefined, place: 'process' | 'container'): Record<string, string> {
  if (sitePort === undefined) return {};
  const { bind: host, port, announce } = sitePort;
  const listen = place === 'process' ? joinAddressText({ host, port }) : `0.0.0.0:${sitePortInside}`;
  return { CONCLAVE_SITE_LISTEN: listen, CONCLAVE_SITE_ANNOUNCE: announce };
}

/** Publishes the port of a node's container. */
export const siteBinding = (sitePort: SitePort | undefined) =>
  sitePort && { [`${sitePortInside}/tcp`]: [{ HostIp: sitePort.bind, HostPort: String(sitePort.port) }] };

/** Throws `FleetError` when the port for sites of one of these nodes is in use or out of range. */
export async function checkSitePorts(
  siteAddress: string | undefined,
  numbers: readonly number[],
  machine = ownAddress,
) {
  for (const { port, bind } of numbers.flatMap((number) => sitePortOf(siteAddress, number, machine) ?? [])) {
    if (machine.isThisMachine && !(await canListen(0, bind))) {
      throw new FleetError(
        `${bind} is no address of this machine. No node was started. Give "--site-address" a port alone, and the address ` +
          'at which sites reach that port to "conclave site invite --address".',
      );
    }
    if (port <= 65_535 && !(machine.isThisMachine && (await staysTaken(port, bind)))) continue;
    throw new FleetError(
      `Port ${port}, at which sites are to reach a node, ${port > 65_535 ? 'does not exist' : 'is taken by another program'}. ` +
        'No node was started. The nodes need one port each, from that of "--site-address" upwards: give another one.',
    );
  }
}
