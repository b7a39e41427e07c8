import { BlockList, isIP, SocketAddress } from 'node:net';

const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIP(address) === 6 ? 'ipv6' : 'ipv4');

/** One spelling for each IP address. An IPv4 address that is mapped into IPv6 becomes the IPv4 address. */
export function canonical(address: string): string {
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

export const isLoopback = (address: string): boolean => loopback.some((range) => range.has(address));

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
