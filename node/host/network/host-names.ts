import { randomInt } from 'node:crypto';
import { type LookupAddress, lookup, type SrvRecord } from 'node:dns';
import { Resolver, resolveSrv } from 'node:dns/promises';
import type { LookupFunction } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { multiaddr } from '@multiformats/multiaddr';

type Resolve = (
  name: string,
  options: { all: true },
  answer: (error: Error | null, found: LookupAddress[]) => void,
) => void;

/** A lookup that takes longer is answered with the last known addresses of the name, if there are any. */
const patienceMs = 300;
const namesMax = 2_000;

interface Name {
  /** Addresses from the last successful lookup. */
  known: LookupAddress[];
  /** The last lookup was slow: most likely the name no longer exists. */
  isSlow: boolean;
  isUnderWay: boolean;
  waiting: Set<(error: Error | null, found: LookupAddress[]) => void>;
}

/**
 * Resolves the host names of nodes. Where DNS servers do not answer, the system resolver takes many seconds to report
 * an unknown name, and it runs only two lookups at a time: the names of a few stopped nodes would block all others. So
 * a name has at most one lookup in progress, slow names are looked up one after the other, and a slow lookup falls back
 * to the last known addresses.
 */
export class HostNames {
  readonly #resolve: Resolve;
  /** Returns the SRV records of a name. Rejects if there are none. */
  readonly findService: (name: string) => Promise<SrvRecord[]>;
  readonly #names = new Map<string, Name>();
  /** Settles when all queued lookups of slow names are done. */
  #slow: Promise<void> = Promise.resolve();

  constructor(resolve: Resolve = lookup, findService: HostNames['findService'] = resolveSrv) {
    this.findService = findService;
    this.#resolve = resolve;
  }

  /** A replacement for `dns.lookup`. */
  readonly lookup: LookupFunction = (host, { all, family }, answer) => {
    const name = this.#nameOf(host);
    const done = (error: Error | null, found: LookupAddress[]): void => {
      clearTimeout(timer);
      name.waiting.delete(done);
      const usable = (found.length > 0 ? found : name.known).filter((one) => !family || one.family === family);
      const [first] = usable;
      if (first === undefined) answer(error ?? new Error(`${host} has no such address`), '');
      else if (all) answer(null, usable);
      else answer(null, first.address, first.family);
    };
    const timer = setTimeout(() => {
      name.isSlow = true;
      if (name.known.length > 0) done(null, name.known);
    }, patienceMs);
    name.waiting.add(done);
    if (!name.isUnderWay) this.#find(host, name);
  };

  /** Returns all IPv4 and IPv6 addresses of a name. Rejects if there are none. */
  find(host: string): Promise<LookupAddress[]> {
    return new Promise((resolve, reject) => {
      this.lookup(host, { all: true }, (error, found) =>
        error === null ? resolve(found as LookupAddress[]) : reject(error),
      );
    });
  }

  #nameOf(host: string): Name {
    const name = this.#names.get(host) ?? { known: [], isSlow: false, isUnderWay: false, waiting: new Set() };
    this.#names.delete(host);
    this.#names.set(host, name);
    const [oldest] = this.#names.keys();
    if (this.#names.size > namesMax && oldest !== undefined) this.#names.delete(oldest);
    return name;
  }

  #find(host: string, name: Name): void {
    name.isUnderWay = true;
    const find = (): Promise<void> =>
      new Promise((over) => {
        const begunMs = performance.now();
        this.#resolve(host, { all: true }, (error, found) => {
          name.isUnderWay = false;
          name.isSlow = performance.now() - begunMs > patienceMs;
          if (error === null) name.known = found;
          // The name does not exist, so its last addresses may belong to another host by now.
          else if ((error as NodeJS.ErrnoException).code === 'ENOTFOUND') name.known = [];
          for (const done of name.waiting) done(error, error === null ? found : []);
          over();
        });
      });
    if (name.isSlow) this.#slow = this.#slow.then(find);
    else void find();
  }
}

/** A lookup is repeated by its caller, so it gives up early. */
const limits = { timeout: 1_000, tries: 2 };
/** Codes by which a server says that it knows no such record, as opposed to a failure. */
const unknownCodes: ReadonlySet<unknown> = new Set(['ENOTFOUND', 'ENODATA']);

export const isUnknownName = (error: unknown): boolean => unknownCodes.has((error as NodeJS.ErrnoException).code);

/**
 * Resolves names at these DNS servers, each `ip` or `ip:port`. Without any, the system resolves host names, and its
 * servers are asked for SRV records.
 */
export function namesAt(servers: readonly string[]): HostNames {
  let made: Resolver | undefined;
  const resolver = (): Resolver => {
    if (made !== undefined) return made;
    made = new Resolver(limits);
    if (servers.length > 0) made.setServers(servers);
    return made;
  };
  const findService = (name: string) => resolver().resolveSrv(name);
  if (servers.length === 0) return new HostNames(undefined, findService);
  return new HostNames((name, _options, answer) => {
    addressesOf(resolver(), name).then(
      (found) => answer(null, found),
      (error: Error) => answer(error, []),
    );
  }, findService);
}

/** Rejects like `dns.lookup`: with `ENOTFOUND` only if the servers said of both families that there is no address. */
async function addressesOf(resolver: Resolver, name: string): Promise<LookupAddress[]> {
  const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
  const found = answers.flatMap((answer, at) =>
    answer.status === 'fulfilled' ? answer.value.map((address) => ({ address, family: at === 0 ? 4 : 6 })) : [],
  );
  if (found.length > 0) return found;
  const failures = answers.flatMap((answer) => (answer.status === 'rejected' ? [answer.reason as Error] : []));
  const unknown = Object.assign(new Error(`${name} has no address`), { code: 'ENOTFOUND' });
  throw failures.find((error) => !isUnknownName(error)) ?? unknown;
}

const families: Record<string, 4 | 6 | undefined> = { dns4: 4, dns6: 6 };

const servicePrefix = 'srv:';
/** The most targets of SRV records that are resolved at a time. One connected node is enough to learn of the others. */
const targetsMax = 16;

/** Whether a join address has a DNS name in the place of an IP address. */
export const hasName = (address: string): boolean => /^\/dns[46]?\//.test(address) || address.startsWith(servicePrefix);

const nameMsMax = 300;

/**
 * Leaves out the addresses of a node whose names do not resolve soon, unless none would be left. A dial tries one address
 * after the other, so a name that only another host's Docker network knows could take all the time of a dial.
 */
export async function withoutUnknownNames(addresses: readonly string[], names: HostNames): Promise<readonly string[]> {
  if (addresses.length < 2 || !addresses.some(hasName)) return addresses;
  const late = delay(nameMsMax, [], { ref: false });
  const resolve = (address: string) =>
    hasName(address) ? Promise.race([placesOf(address, names).catch(() => []), late]) : [address];
  const places = await Promise.all(addresses.map(resolve));
  const known = addresses.filter((_, at) => places[at]?.length !== 0);
  return known.length > 0 ? known : addresses;
}

/**
 * Resolves a join address with a DNS name to one multiaddr for each of its current IP addresses. Rejects if there are
 * none. The list starts at a random place, so that many nodes with the same name do not all dial the same address first.
 */
export async function placesOf(address: string, names: HostNames): Promise<string[]> {
  const places = address.startsWith(servicePrefix)
    ? await placesOfService(address.slice(servicePrefix.length), names)
    : await placesOfHost(address, names);
  return fromAnywhere([...new Set(places)]);
}

async function placesOfHost(address: string, names: HostNames): Promise<string[]> {
  const [host, ...others] = multiaddr(address).getComponents();
  const found = await names.find(host?.value ?? '');
  const family = families[host?.name ?? ''];
  const ofFamily = found.filter((one) => one.family === family);
  const usable = ofFamily.length > 0 ? ofFamily : found;
  const rest = others.map(({ name, value }) => `/${name}/${value}`).join('');
  return usable.map((one) => `/ip${one.family}/${one.address}${rest}`);
}

/** Priorities and weights are ignored: they choose one server among many, and a node wants to meet all. */
async function placesOfService(service: string, names: HostNames): Promise<string[]> {
  // The target "." says that there is no such service (RFC 2782).
  const records = (await names.findService(service)).filter(({ name, port }) => port > 0 && /^\w/.test(name));
  const targets = fromAnywhere(records).slice(0, targetsMax);
  const answers = await Promise.allSettled(
    targets.map(({ name, port }) => placesOfHost(`/dns/${name}/tcp/${port}`, names)),
  );
  const places = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
  const [first] = answers;
  if (places.length === 0 && first?.status === 'rejected') throw first.reason;
  return places;
}

function fromAnywhere<T>(items: readonly T[]): T[] {
  const first = items.length > 1 ? randomInt(items.length) : 0;
  return [...items.slice(first), ...items.slice(0, first)];
}
