import { randomInt } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { multiaddr } from '@multiformats/multiaddr';
import type { HostNames } from './host-names.ts';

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
