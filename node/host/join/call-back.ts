import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type LookupFunction, type Server } from 'node:net';
import { networkInterfaces } from 'node:os';
import { getNetConfig } from '@libp2p/utils';
import { multiaddr } from '@multiformats/multiaddr';
import { addressText, endpointOf } from '../../lib/invitation-text.ts';
import { whyNoConnection } from '../network/connection-failure.ts';
import { ListenFailed } from '../network/transport.ts';

const callMsMax = 3_000;
const callsMax = 32;
export const callBackWordLength = 32;

/** The peer port of a newcomer, until its node listens there. */
export interface CallBackListener {
  word: string;
  /** The multiaddrs at which it listens, with those of the interfaces in place of 0.0.0.0 and ::. */
  addresses: string[];
  close(): Promise<void>;
}

/** Answers every connection to the multiaddrs with a random word. Rejects with `ListenFailed`. */
export async function listenForCallBack(listen: readonly string[]): Promise<CallBackListener> {
  const word = randomBytes(callBackWordLength / 2).toString('hex');
  const servers: Server[] = [];
  const close = async (): Promise<void> => {
    await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))));
  };
  for (const address of listen) {
    const { type, host, port } = getNetConfig(multiaddr(address));
    const server = createServer((socket) => socket.on('error', () => {}).end(word, () => socket.destroy()));
    server.maxConnections = callsMax;
    try {
      await once(server.listen({ host, port, ipv6Only: type === 'ip6' }), 'listening');
    } catch (error) {
      await close();
      throw new ListenFailed(`${address}: ${(error as Error).message}`);
    }
    servers.push(server);
  }
  return { word, addresses: servers.flatMap((server) => addressesOf(server.address() as AddressInfo)), close };
}

function addressesOf({ address, family, port }: AddressInfo): string[] {
  const interfaces = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const own = interfaces.filter((one) => one.family === family && !one.scopeid).map((one) => one.address);
  const hosts = address === '0.0.0.0' || address === '::' ? own : [address];
  return hosts.map((host) => `/${family === 'IPv6' ? 'ip6' : 'ip4'}/${host}/tcp/${port}`);
}

/**
 * Connects to a newcomer at all its multiaddrs, and sends nothing. Returns an empty list when one of them answers with the
 * word, else each address with what went wrong there.
 */
export async function callBack(addresses: readonly string[], word: string, lookup: LookupFunction): Promise<string[]> {
  const over = new AbortController();
  try {
    await Promise.any(addresses.map((address) => expectWord(address, word, lookup, over.signal)));
    return [];
  } catch (error) {
    const causes = (error as AggregateError).errors as Error[];
    return addresses.map((address, at) => `${addressText(address)} (${whyNoConnection(causes[at])})`);
  } finally {
    over.abort();
  }
}

async function expectWord(address: string, word: string, lookup: LookupFunction, over: AbortSignal): Promise<void> {
  const endpoint = endpointOf(address);
  if (endpoint === undefined) throw new Error('not a host and a TCP port');
  const socket = connect({ ...endpoint, lookup, signal: AbortSignal.any([over, AbortSignal.timeout(callMsMax)]) });
  let heard = '';
  for await (const chunk of socket.setEncoding('latin1')) {
    heard += chunk;
    if (heard.length >= word.length) break;
  }
  if (heard !== word) throw new Error('another program listens there');
}
