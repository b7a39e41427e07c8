import { lookup } from 'node:dns/promises';
import { BlockList, isIP, SocketAddress } from 'node:net';
import { networkInterfaces } from 'node:os';
import { registrantLimits } from '../registrant.ts';

const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIP(address) === 6 ? 'ipv6' : 'ipv4');

/** One spelling for each IP address. An IPv4 address that is mapped into IPv6 becomes the IPv4 address. */
function canonical(address: string): string {
  const spelled = new SocketAddress({ address, family: familyOf(address) }).address;
  return /^::ffff:(\d+\.\d+\.\d+\.\d+)$/.exec(spelled)?.[1] ?? spelled;
}

/** A network in CIDR notation; an address alone is a network of one. */
class Network {
  readonly text: string;
  readonly #family: 'ipv4' | 'ipv6';
  readonly #prefix: number;
  readonly #list = new BlockList();

  /** Throws `RangeError` for anything else. */
  constructor(text: string) {
    const [, address = '', prefix] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
    this.#family = familyOf(address);
    const bits = this.#family === 'ipv4' ? 32 : 128;
    this.#prefix = Number(prefix ?? bits);
    if (isIP(address) === 0 || this.#prefix > bits) throw new RangeError(`"${text}" is not a network`);
    this.#list.addSubnet(address, this.#prefix, this.#family);
    this.text = `${address}/${this.#prefix}`;
  }

  /** The families are kept apart: for `BlockList`, `::/0` has every IPv4 address. */
  has(address: string): boolean {
    return familyOf(address) === this.#family && this.#list.check(address, this.#family);
  }

  isAsNarrowAs(other: Network): boolean {
    return this.#prefix >= other.#prefix;
  }
}

const networksOf = (...texts: string[]): Network[] => texts.map((text) => new Network(text));

/** Addresses that name no single host. A connection to the unspecified address would reach this machine. */
const never = networksOf('0.0.0.0/8', '224.0.0.0/3', '::/128', 'ff00::/8');
const loopback = networksOf('127.0.0.0/8', '::1/128');
/**
 * Ranges that a wider network such as 0.0.0.0/0 does not include: this machine, the link with the metadata services of
 * clouds, and IPv6 addresses that carry an IPv4 address (compatible, NAT64, 6to4).
 */
const onlyByName = [...loopback, ...networksOf('169.254.0.0/16', 'fe80::/10', '::/96', '64:ff9b::/32', '2002::/16')];

const isLoopback = (address: string): boolean => loopback.some((range) => range.has(address));

/** The networks that an operator has allowed. */
export class Networks {
  readonly #networks: Network[];

  /** Throws `RangeError` if a text is no network. */
  constructor(texts: readonly string[]) {
    this.#networks = networksOf(...texts);
  }

  get texts(): string[] {
    return [...new Set(this.#networks.map(({ text }) => text))];
  }

  /** `address` is canonical. */
  allows(address: string): boolean {
    if (never.some((range) => range.has(address))) return false;
    const special = onlyByName.find((range) => range.has(address));
    return this.#networks.some((network) => network.has(address) && (!special || network.isAsNarrowAs(special)));
  }
}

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
