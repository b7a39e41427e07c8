import { existsSync, readFileSync } from 'node:fs';
import { isLoopbackAddress } from '../lib/site-invitation-text.ts';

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

/** The URLs to try for `url`, in order. In a container, a loopback address was most likely meant to be the machine's. */
export function meaningsOf(url: URL, machineHosts: readonly string[]): URL[] {
  if (!isLoopbackAddress(url.href)) return [url];
  return [url, ...machineHosts.map((hostname) => Object.assign(new URL(url), { hostname }))];
}
