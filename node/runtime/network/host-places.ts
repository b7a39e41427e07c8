import { randomInt } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { multiaddr } from '@multiformats/multiaddr';
import type { HostNames } from './host-names.ts';

const families: Record<string, 4 | 6 | undefined> = { dns4: 4, dns6: 6 };

/** Whether a multiaddr has a DNS name in the place of an IP address. */
export const hasName = (address: string): boolean => /^\/dns[46]?\//.test(address);

const nameMsMax = 300;

/**
 * Leaves out the addresses of a node whose names do not resolve soon, unless none would be left. libp2p tries one address
 * after the other, so a name that only another host's Docker network knows could take all the time of a dial.
 */
export async function withoutUnknownNames(addresses: readonly string[], names: HostNames): Promise<readonly string[]> {
  if (addresses.length < 2 || !addresses.some(hasName)) return addresses;
  const late = delay(nameMsMax, [], { ref: false });
  const resolve = (address: string) => (hasName(address) ? Promise.race([placesOf(address, names), late]) : [address]);
  const places = await Promise.all(addresses.map(resolve));
  const known = addresses.filter((_, at) => places[at]?.length !== 0);
  return known.length > 0 ? known : addresses;
}

/**
 * Resolves a multiaddr with a DNS name to one multiaddr for each of its current IP addresses; the list is empty if
 * there are none. It starts at a random place in the resolver's order, so that many nodes with the same name do not all
 * dial the same address first.
 */
export async function placesOf(address: string, names: HostNames): Promise<string[]> {
  const [host, ...others] = multiaddr(address).getComponents();
  const found = await names.find(host?.value ?? '').catch(() => []);
  const family = families[host?.name ?? ''];
  const ofFamily = found.filter((one) => one.family === family);
  const usable = ofFamily.length > 0 ? ofFamily : found;
  const rest = others.map(({ name, value }) => `/${name}/${value}`).join('');
  const places = [...new Set(usable.map((one) => `/ip${one.family}/${one.address}${rest}`))];
  const first = places.length > 1 ? randomInt(places.length) : 0;
  return [...places.slice(first), ...places.slice(0, first)];
}
