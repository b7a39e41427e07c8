import { BlockList, isIP, isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { socketPath } from '../../../config/forms.ts';
import { defineSection, missingBeside, setting, textWhere, type ValuesOf } from '../../../config/setting.ts';
import { type DiscoverySettings, type ScannedSubnet, subnetText } from '../discovery.ts';
import { registrantLimits } from '../registrant.ts';

const networksMax = 8;
/** Number of addresses in all subnets that a node scans. */
export const scannedAddressesMax = 1_024;

function isNetwork(text: string): boolean {
  const [, address = '', prefix = '0'] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  return isIP(address) !== 0 && Number(prefix) <= (isIP(address) === 4 ? 32 : 128);
}

function parseSubnet(part: string): ScannedSubnet | undefined {
  const [, address = '', length = '', port = ''] = /^([\d.]+)\/(\d{1,2}):(\d{1,5})$/.exec(part) ?? [];
  const prefixLength = Number(length);
  if (!isIPv4(address) || prefixLength > 32 || Number(port) < 1 || Number(port) > 65_535) return undefined;
  // An address within the subnet, as "ip address" prints it, names the subnet too.
  const octets = address.split('.').map((octet, index) => {
    const hostBits = Math.min(8, Math.max(0, 8 * (index + 1) - prefixLength));
    return (Number(octet) >> hostBits) << hostBits;
  });
  return { network: octets.join('.'), prefixLength, port: Number(port) };
}

export const registrantSettings = defineSection('Outside workers', {
  networks: setting.list({
    variable: 'CONCLAVE_REGISTRANT_NETWORKS',
    form: textWhere(
      'addresses or networks',
      isNetwork,
      'which is neither an IP address nor a network in CIDR notation',
    ),
    max: [registrantLimits.networksMax, 'networks'],
    separator: /[\s,]/,
    example: '172.18.0.0/16,10.0.4.7',
    description: 'The networks in which the node may call the workers that register.',
  }),
  engineSocket: setting.optional({
    variable: 'CONCLAVE_DISCOVERY_SOCKET',
    form: socketPath,
    example: '/var/run/docker.sock',
    description: 'The socket of the Docker engine that the node asks for containers to discover.',
  }),
  engineNetworks: setting.list({
    variable: 'CONCLAVE_DISCOVERY_NETWORKS',
    form: textWhere('names', /^[A-Za-z0-9][A-Za-z0-9_.-]{0,99}$/, 'not the name of a Docker network'),
    max: [networksMax, 'networks'],
    isSet: true,
    example: 'trading-network',
    description: 'The networks of that engine on which the node looks for containers.',
  }),
  subnets: setting.list({
    variable: 'CONCLAVE_DISCOVERY_SCAN',
    form: { type: '`subnet/length:port`', parse: parseSubnet, problem: 'not an IPv4 subnet and a port' },
    max: [networksMax, 'subnets'],
    example: '10.0.3.0/24:8001',
    description: "The IPv4 subnets that the node scans for workers, each within its own or the registrants' networks.",
  }),
});

type Values = ValuesOf<typeof registrantSettings>;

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

function checkSubnets({ subnets, networks }: Values, attached: () => readonly string[]): void {
  const wrong = registrantSettings.subnets.invalid;
  const count = subnets.reduce((sum, { prefixLength }) => sum + 2 ** (32 - prefixLength), 0);
  if (count > scannedAddressesMax) throw wrong(`has ${count} addresses, at most ${scannedAddressesMax} are scanned`);
  const foreign = subnets.find((subnet) => ![...attached(), ...networks].some((own) => isWithin(subnet, own)));
  if (foreign === undefined) return;
  throw wrong(
    `has ${subnetText(foreign)}, which is neither part of a network of this node nor within ` +
      'CONCLAVE_REGISTRANT_NETWORKS. Name it there too if it is yours',
  );
}

function engineOf(values: Values): DiscoverySettings['engine'] {
  const { engineSocket, engineNetworks } = registrantSettings;
  const networks = values.engineNetworks;
  if (values.engineSocket === undefined && networks.length === 0) return undefined;
  if (values.engineSocket === undefined) throw missingBeside(engineSocket, engineNetworks);
  if (networks.length === 0) throw missingBeside(engineNetworks, engineSocket);
  return { socketPath: values.engineSocket, networks };
}

/** Checks the settings of discovery against each other; undefined when it is off. Throws `EnvironmentError`. */
export function discoveryOf(values: Values, attached = attachedSubnets): DiscoverySettings | undefined {
  const engine = engineOf(values);
  checkSubnets(values, attached);
  const { subnets } = values;
  return engine === undefined && subnets.length === 0 ? undefined : { engine, subnets };
}
