import { BlockList, isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { isAbsolute } from 'node:path';
import { EnvironmentError, quoted } from '../../../config/environment-error.ts';
import { type DiscoverySettings, type ScannedSubnet, subnetText } from '../discovery.ts';

const networksMax = 8;
const scannedAddressesMax = 1_024;
const networkPattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,99}$/;

const wrongScan = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_DISCOVERY_SCAN', problem, '10.0.3.0/24:8001');

/** The subnets to which this machine is attached. */
const attachedSubnets = (): string[] =>
  Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.flatMap(({ cidr }) => cidr ?? []));

function isWithin({ network, prefixLength }: ScannedSubnet, other: string): boolean {
  const [address = '', length = '32'] = other.split('/');
  if (!isIPv4(address) || Number(length) > prefixLength) return false;
  const list = new BlockList();
  list.addSubnet(address, Number(length));
  return list.check(network);
}

function readSubnet(part: string): ScannedSubnet {
  const [, address = '', length = '', port = ''] = /^([\d.]+)\/(\d{1,2}):(\d{1,5})$/.exec(part) ?? [];
  const prefixLength = Number(length);
  if (!isIPv4(address) || prefixLength > 32 || Number(port) < 1 || Number(port) > 65_535)
    throw wrongScan(`has ${quoted(part)}, not an IPv4 subnet and a port`);
  // An address within the subnet, as "ip address" prints it, names the subnet too.
  const octets = address.split('.').map((octet, index) => {
    const hostBits = Math.min(8, Math.max(0, 8 * (index + 1) - prefixLength));
    return (Number(octet) >> hostBits) << hostBits;
  });
  return { network: octets.join('.'), prefixLength, port: Number(port) };
}

function readSubnets(parts: readonly string[], ownSubnets: () => readonly string[]): ScannedSubnet[] {
  if (parts.length > networksMax) throw wrongScan(`has ${parts.length} subnets, at most ${networksMax} are taken`);
  const subnets = parts.map(readSubnet);
  const count = subnets.reduce((sum, { prefixLength }) => sum + 2 ** (32 - prefixLength), 0);
  if (count > scannedAddressesMax)
    throw wrongScan(`has ${count} addresses, at most ${scannedAddressesMax} are scanned`);
  const foreign = subnets.find((subnet) => !ownSubnets().some((own) => isWithin(subnet, own)));
  if (foreign === undefined) return subnets;
  throw wrongScan(
    `has ${subnetText(foreign)}, which is neither part of a network of this node nor within ` +
      'CONCLAVE_REGISTRANT_NETWORKS. Name it there too if it is yours',
  );
}

function readEngine(socketPath: string, networks: readonly string[]): DiscoverySettings['engine'] {
  const wrongNetworks = (problem: string): EnvironmentError =>
    new EnvironmentError('CONCLAVE_DISCOVERY_NETWORKS', problem, 'trading-network');
  if (socketPath === '' && networks.length === 0) return undefined;
  if (!isAbsolute(socketPath)) {
    const problem = socketPath === '' ? 'is missing beside CONCLAVE_DISCOVERY_NETWORKS' : 'is no absolute path';
    throw new EnvironmentError('CONCLAVE_DISCOVERY_SOCKET', problem, '/var/run/docker.sock');
  }
  if (networks.length === 0) throw wrongNetworks('is missing beside CONCLAVE_DISCOVERY_SOCKET');
  if (networks.length > networksMax) throw wrongNetworks(`has ${networks.length}, at most ${networksMax} are taken`);
  const wrong = networks.find((network) => !networkPattern.test(network));
  if (wrong !== undefined) throw wrongNetworks(`has ${quoted(wrong)}, not the name of a Docker network`);
  return { socketPath, networks };
}

/** Checks the settings of discovery; undefined when it is off. Throws `EnvironmentError`. */
export function readDiscovery(
  text: (name: string, otherwise: string) => string,
  list: (name: string) => string[],
  attached: () => readonly string[] = attachedSubnets,
): DiscoverySettings | undefined {
  const engine = readEngine(text('CONCLAVE_DISCOVERY_SOCKET', ''), [...new Set(list('CONCLAVE_DISCOVERY_NETWORKS'))]);
  const ownSubnets = (): string[] => [...attached(), ...list('CONCLAVE_REGISTRANT_NETWORKS')];
  const subnets = readSubnets(list('CONCLAVE_DISCOVERY_SCAN'), ownSubnets);
  return engine === undefined && subnets.length === 0 ? undefined : { engine, subnets };
}
