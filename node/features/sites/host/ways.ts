import type { LookupFunction } from 'node:net';
import { meaningsOf, type ProxySettings, proxyFor } from '../../../outgoing/proxy.ts';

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
