import { BlockList, isIP, isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { isAbsolute } from 'node:path';
import { EnvironmentError, quoted } from '../../config/environment-error.ts';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import type { Event } from '../../kernel/interface/event.ts';
import { counter, labelled, type Metric } from '../../kernel/interface/metric.ts';
import type { Operation, OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import { refusal } from '../../kernel/model/errors.ts';
import type { Profile } from '../../kernel/wire/message.ts';
import { registrantErrors } from './codes.ts';
import { type DiscoverySettings, placesOf, type ScannedSubnet, subnetText } from './discovery.ts';
import {
  AddressGuard,
  type AddressGuardInit,
  CallFailed,
  type Endpoint,
  hostOf,
  Networks,
  portOf,
} from './host/address-guard.ts';
import { Discovery } from './host/discovery/discovery.ts';
import { Lease } from './host/discovery/lease.ts';
import { GuardedClient, probe } from './host/guarded-client.ts';
import { createRemoteRunner, type Dialects } from './host/remote-runner.ts';
import { type Registrant, registrantLimits } from './registrant.ts';

function isNetwork(text: string): boolean {
  const [, address = '', prefix = '0'] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  return isIP(address) !== 0 && Number(prefix) <= (isIP(address) === 4 ? 32 : 128);
}

/** Reads the networks in which this node may call registrants. Throws `EnvironmentError`. */
function readRegistrantNetworks(text: string): string[] {
  const wrong = (problem: string): EnvironmentError =>
    new EnvironmentError('CONCLAVE_REGISTRANT_NETWORKS', problem, '172.18.0.0/16,10.0.4.7');
  const networks = text.split(/[\s,]+/).filter((network) => network !== '');
  const other = networks.find((network) => !isNetwork(network));
  if (other !== undefined) throw wrong(`has "${other}", which is neither an IP address nor a network in CIDR notation`);
  const { networksMax } = registrantLimits;
  if (networks.length > networksMax) throw wrong(`has more than ${networksMax} networks`);
  return networks;
}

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

interface RegistrantCallsInit extends Pick<AddressGuardInit, 'networks' | 'resolve'> {
  /** The port of this node's API, and the multiaddrs on which it listens. */
  adminPort: number;
  listening(): readonly string[];
  /** The profiles of the members that have not left. */
  profiles(): readonly Pick<Profile, 'addresses' | 'admin'>[];
  ask(operation: Operation): Promise<Outcome>;
  dispatch(event: Event): void;
  /** Like `dispatch`, in one batch with the other events of this turn of the event loop. */
  gather(event: Event): void;
}

function peerEndpoints(multiaddrs: readonly string[]): Endpoint[] {
  return multiaddrs.flatMap((multiaddr) => {
    const [, host, port] = /^\/\w+\/([^/]+)\/tcp\/(\d+)/.exec(multiaddr) ?? [];
    return host === undefined ? [] : [{ host, port: Number(port) }];
  });
}

function* nodeEndpoints({ adminPort, listening, profiles }: RegistrantCallsInit): Iterable<Endpoint> {
  yield { host: '0.0.0.0', port: adminPort };
  yield* peerEndpoints(listening());
  for (const { addresses, admin } of profiles()) {
    const peers = peerEndpoints(addresses);
    yield* peers;
    // A profile has the API's address as users see it. Inside a network of containers, all nodes use the same port.
    yield* peers.map(({ host }) => ({ host, port: adminPort }));
    const url = URL.parse(admin);
    if (url !== null) yield { host: hostOf(url), port: portOf(url) };
  }
}

/** Connects the guarded client to a node: checks the address of a registration, and carries out the node's probes. */
class RegistrantCalls {
  readonly client: GuardedClient;
  readonly #init: RegistrantCallsInit;
  readonly #probes = { reached: 0, failed: 0, outside: 0 };

  constructor(init: RegistrantCallsInit) {
    this.#init = init;
    const onNetworks = (networks: string[]): void => init.dispatch({ type: 'networksAllowed', networks });
    this.client = new GuardedClient(
      new AddressGuard({ ...init, nodeEndpoints: () => nodeEndpoints(init), onNetworks }),
    );
  }

  /** Tells the node the networks of its settings. */
  start(): void {
    const { networks } = this.client.guard;
    if (networks.length > 0) this.#init.dispatch({ type: 'networksAllowed', networks });
  }

  async probe(registrant: Registrant): Promise<void> {
    const failure = await probe(this.client, registrant);
    if (failure === undefined) this.#probes.reached += 1;
    else this.#probes[failure.isOutside ? 'outside' : 'failed'] += 1;
    this.#init.gather({ type: 'registrantProbed', registrant: registrant.id, failure });
  }

  /**
   * Registers a program under the one spelling of its address, unless no node may call that address. This refusal only
   * tells the program early: each call is checked again by the node that makes it.
   */
  async register(operation: OperationOf<'register'>, ask = this.#init.ask): Promise<Outcome> {
    const { guard } = this.client;
    const given = operation.registration.url;
    const url = URL.parse(given);
    if (url === null) return refusal(registrantErrors.addressRefused({ url: given, reason: 'it is not a URL' }));
    const ofOthers = await this.#init.ask({ type: 'registrantNetworks', consistency: 'leader' });
    if (!ofOthers.ok) return ofOthers;
    try {
      await guard.check(url, new Networks([...guard.networks, ...(ofOthers.result as string[])]));
    } catch (error) {
      if (!(error instanceof CallFailed)) return refusal(error);
      // Another node may know the name, as the names of containers are known only in their network.
      if (error.kind !== 'unresolved')
        return refusal(registrantErrors.addressRefused({ url: given, reason: error.message }));
    }
    const registration = { ...operation.registration, url: url.href.replace(/\/$/, '') };
    return ask({ ...operation, registration });
  }

  metrics(): Metric[] {
    if (this.client.guard.networks.length === 0) return [];
    const help = 'Health checks of registered containers by this node';
    return [counter('conclave_registrant_probes_total', help, labelled('outcome', this.#probes))];
  }
}

export const registrantsHost = defineHost({
  configure: ({ environment: { read } }) => ({
    networks: readRegistrantNetworks(read.text('CONCLAVE_REGISTRANT_NETWORKS', '')),
    settings: readDiscovery(read.text, read.list),
  }),
  start({ environment, resources, host }, { networks, settings }) {
    const ask = (operation: Operation) => host().ask(operation);
    const calls = new RegistrantCalls({
      networks,
      adminPort: environment.adminPort,
      listening: () => [...environment.listen, ...resources.transport.addresses()],
      profiles: () => host().node?.profiles() ?? [],
      ask,
      dispatch: (event) => host().dispatch(event),
      gather: (event) => host().gather(event),
    });
    const { client } = calls;
    const discovery = settings && new Discovery({ settings, client, createLease: () => new Lease(ask) });
    /** How the runner calls the registrants of each protocol. A feature that comes later in the list may add one. */
    const dialects: Dialects = {};
    const part = {
      profile: { capabilities: settings ? placesOf(settings).map((place) => `discovery:${place}`) : [] },
      effects: { probeRegistrant: ({ registrant }) => void calls.probe(registrant) },
      services: { discovery, callContainer: client.request.bind(client) },
      runners: ({ onReport }) => ({ remote: createRemoteRunner({ client, onReport, dialects }) }),
      aroundAsk:
        (next) =>
        (operation, ...more) =>
          operation.type === 'register'
            ? calls.register(operation, (checked) => next(checked, ...more))
            : next(operation, ...more),
      onStarted: () => calls.start(),
      onAdmitted: () => void discovery?.start(),
      metrics: () => calls.metrics(),
    } satisfies HostPart;
    return { ...part, client, dialects };
  },
});
