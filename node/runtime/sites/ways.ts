import { existsSync, readFileSync } from 'node:fs';
import type { LookupFunction } from 'node:net';
import { isLoopbackAddress } from '../../core/primitives/site-invitation-text.ts';
import { type ProxySettings, proxyFor } from './proxy.ts';

/** What only this side knows about the network. */
export interface Surroundings {
  proxy: ProxySettings | undefined;
  /** Names of the machine around this node's container; none outside of containers. */
  machineHosts: readonly string[];
}

/** One way to try an address. */
export interface Way {
  /** The address as the other side gave it. */
  address: string;
  url: URL;
  proxy: URL | undefined;
}

/** How this node reaches addresses. */
export interface Network {
  /** Throws if the settings of the proxy are unusable. */
  waysTo(addresses: readonly string[]): Way[];
  lookup: LookupFunction | undefined;
}

/** Returns the default gateway in the text of /proc/net/route, whose addresses are little-endian hexadecimal numbers. */
export function gatewayIn(routes: string): string | undefined {
  const [, gateway] = /^\S+\t00000000\t(?!0{8})([0-9A-F]{8})\t/m.exec(routes) ?? [];
  return gateway && Buffer.from(gateway, 'hex').reverse().join('.');
}

/** Finds the names under which a container reaches its machine. */
export function findMachineHosts(): string[] {
  const gateway = existsSync('/proc/net/route') ? gatewayIn(readFileSync('/proc/net/route', 'utf8')) : undefined;
  return ['host.docker.internal', ...(gateway === undefined ? [] : [gateway])];
}

/** In a container, a loopback address was most likely meant to be the machine's. */
function meaningsOf(url: URL, machineHosts: readonly string[]): URL[] {
  if (!isLoopbackAddress(url.href)) return [url];
  return [url, ...machineHosts.map((hostname) => Object.assign(new URL(url), { hostname }))];
}

/** Returns all ways to these addresses, in their order. A proxy on the machine's loopback is found like an address. */
export function waysTo(addresses: readonly string[], { proxy: settings, machineHosts }: Surroundings): Way[] {
  return addresses.flatMap((address): Way[] => {
    const url = new URL(address);
    const proxy = proxyFor(url, settings);
    if (proxy !== undefined) return meaningsOf(proxy, machineHosts).map((one) => ({ address, url, proxy: one }));
    return meaningsOf(url, machineHosts).map((one) => ({ address, url: one, proxy }));
  });
}

/** Names a way in messages, without the proxy's password. */
export const wayText = ({ url, proxy }: Way): string =>
  proxy === undefined ? url.host : `${url.host} through the proxy ${proxy.host}`;
