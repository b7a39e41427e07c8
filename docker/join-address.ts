import { isIP, isIPv6 } from 'node:net';
import { FleetError, type FleetNode, type HostSettings, type JoinAddress } from './fleet.ts';
import { canListen, staysTaken } from './host-port.ts';

export const joinPortDefault = 7_000;

/** The peer port of a node: the nodes of a fleet have the ports from that of the join address upwards. */
export const peerPortOf = ({ port }: JoinAddress, number: number): number => port + number - 1;

export const joinAddressText = ({ host, port }: JoinAddress): string => `${isIPv6(host) ? `[${host}]` : host}:${port}`;

/** Whether only programs of this machine, outside of containers, can reach the address. */
export const isLoopback = ({ host }: JoinAddress): boolean => /^(localhost|::1|127\.[\d.]+)$/.test(host);

/** Returns the multiaddr of a host, which may be a DNS name, and a TCP port. */
export function multiaddrOf(host: string, port: number): string {
  const family = isIP(host);
  return `/${family === 0 ? 'dns4' : `ip${family}`}/${host}/tcp/${port}`;
}

/** The multiaddr at which other hosts reach a node. */
export const announcedOf = (address: JoinAddress, number: number): string =>
  multiaddrOf(address.host, peerPortOf(address, number));

/**
 * Returns the IP address to listen on: that of the join address if this machine has it, else all. A name counts as
 * elsewhere, as many systems resolve their own name to loopback.
 */
export async function boundHostOf({ host }: JoinAddress, isThisMachine = true): Promise<string> {
  if (host === 'localhost') return '127.0.0.1';
  if (isIP(host) !== 0 && isThisMachine && (await canListen(0, host))) return host;
  return isIPv6(host) ? '::' : '0.0.0.0';
}

/** Throws `FleetError` when the peer port of one of these nodes is in use or out of range. */
export async function checkPeerPorts(address: JoinAddress, numbers: readonly number[], isThisMachine = true) {
  const bound = await boundHostOf(address, isThisMachine);
  for (const port of numbers.map((number) => peerPortOf(address, number))) {
    if (port <= 65_535 && !(isThisMachine && (await staysTaken(port, bound)))) continue;
    throw new FleetError(
      `Port ${port}, at which other hosts are to reach a node, ${port > 65_535 ? 'does not exist' : 'is taken by another program'}. ` +
        `No node was started. The nodes need one port each, from that of "--join-address" upwards: give another one.`,
    );
  }
}

/** Whether a node was started with another join address or name than its fleet has now. */
export function hasOtherSettings(
  { name, joinAddress: own }: FleetNode,
  { joinAddress, nodeName = name }: HostSettings,
): boolean {
  return name !== nodeName || own?.host !== joinAddress?.host || own?.port !== joinAddress?.port;
}

/**
 * Returns the variables of a node with those changed that a node needs which joins by invitation; unchanged for the nodes
 * of `up`. `file`: the invitation, as the node sees it.
 */
export function withInvitation<T>(variables: Record<string, T>, { nodeName }: HostSettings, file: string) {
  if (nodeName === undefined) return variables;
  const {
    CONCLAVE_NETWORK_KEY_FILE: _network,
    CONCLAVE_TOKEN_PUBLIC_KEY_FILE: _token,
    CONCLAVE_JOIN_KEY_FILE: _join,
    ...others
  } = variables;
  return { ...others, CONCLAVE_NAME: nodeName, CONCLAVE_EXPECT: '0', CONCLAVE_INVITATION_FILE: file };
}
