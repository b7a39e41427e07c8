import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { registrantLimits } from '../registrant.ts';
import { canonical, isLoopback, Networks } from './networks.ts';

/**
 * Why a call to a registrant failed. `outside` and `forbidden`: the guard refused it, as the address is in no allowed
 * network, or is none that may ever be called. The message names the address, and is fit for users.
 */
export class CallFailed extends Error {
  readonly kind: 'outside' | 'forbidden' | 'unresolved' | 'unreachable' | 'timeout' | 'tooLarge';

  constructor(kind: CallFailed['kind'], message: string) {
    super(message);
    this.name = 'CallFailed';
    this.kind = kind;
  }
}

/** A port of a node. `host` is an address or a name. */
export interface Endpoint {
  host: string;
  port: number;
}

export interface AddressGuardInit {
  networks: readonly string[];
  /** The API and peer ports of all nodes. */
  nodeEndpoints(): Iterable<Endpoint>;
  /** Called when `allow` has added a network. */
  onNetworks?(networks: string[]): void;
  /** All addresses of a name; the system's resolver when omitted. */
  resolve?(name: string): Promise<string[]>;
}

const resolveBySystem = async (name: string): Promise<string[]> =>
  (await lookup(name, { all: true })).map(({ address }) => address);

export const hostOf = ({ hostname }: URL): string => hostname.replace(/^\[|\]$/g, '');
export const portOf = ({ port, protocol }: URL): number => Number(port || (protocol === 'https:' ? 443 : 80));

/** A node that listens on all addresses of this machine can be reached at each of them. */
const isThisMachine = (address: string): boolean =>
  ['0.0.0.0', '::'].includes(address) ||
  isLoopback(address) ||
  Object.values(networkInterfaces()).some((all) => all?.some((one) => one.address === address));

/** Decides at which addresses this node may call registrants. It makes no connection itself. */
export class AddressGuard {
  readonly #init: AddressGuardInit;
  #networks: Networks;

  constructor(init: AddressGuardInit) {
    this.#init = init;
    this.#networks = new Networks(init.networks);
  }

  get networks(): string[] {
    return this.#networks.texts;
  }

  /** Allows another network, such as `172.18.0.0/16`. Throws `RangeError` if it is none, or one too many. */
  allow(network: string): void {
    const next = new Networks([...this.networks, network]);
    if (next.texts.length === this.networks.length) return;
    const { networksMax } = registrantLimits;
    if (next.texts.length > networksMax) throw new RangeError(`at most ${networksMax} networks can be allowed`);
    this.#networks = next;
    this.#init.onNetworks?.(next.texts);
  }

  /**
   * Resolves the host of a URL once, and returns those of its addresses that may be called: at least one. The caller
   * connects to these and not to the name, which may have another address by then. Throws `CallFailed`.
   */
  async check(url: URL, networks = this.#networks): Promise<string[]> {
    if (!['http:', 'https:'].includes(url.protocol) || url.username !== '' || url.password !== '')
      throw new CallFailed('forbidden', 'only http and https addresses without a user are called');
    // `URL` has turned spellings such as 0x7f.1 and 2130706433 into dotted decimal.
    const host = hostOf(url);
    const outside = (addresses: string[]): CallFailed => {
      const what = isIP(host) === 0 && addresses.length > 0 ? `${host} (${addresses.slice(0, 4).join(', ')})` : host;
      const allowed = networks.texts.slice(0, 8).join(', ') || 'there is none';
      return new CallFailed('outside', `${what} is outside the networks that are allowed for containers (${allowed})`);
    };
    if (networks.texts.length === 0) throw outside([]);
    const addresses = await this.#addressesOf(host);
    if (addresses.length === 0) throw new CallFailed('unresolved', `the name ${host} has no address`);
    const allowed = addresses.filter((address) => networks.allows(address));
    if (allowed.length === 0) throw outside(addresses);
    if (await this.#isNode(allowed, portOf(url))) throw new CallFailed('forbidden', `${url.host} is a port of a node`);
    return allowed;
  }

  async #addressesOf(host: string): Promise<string[]> {
    if (isIP(host) !== 0) return [canonical(host)];
    const found = await (this.#init.resolve ?? resolveBySystem)(host).catch(() => []);
    return found.filter((address) => isIP(address) !== 0).map(canonical);
  }

  async #isNode(addresses: readonly string[], port: number): Promise<boolean> {
    const hosts = new Set([...this.#init.nodeEndpoints()].filter((one) => one.port === port).map(({ host }) => host));
    if (hosts.size === 0) return false;
    const ofNodes = (await Promise.all([...hosts].map((host) => this.#addressesOf(host)))).flat();
    if (addresses.some((address) => ofNodes.includes(address))) return true;
    return addresses.some(isThisMachine) && ofNodes.some(isThisMachine);
  }
}
