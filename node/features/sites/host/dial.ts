import type { ClientRequest, IncomingMessage } from 'node:http';
import type { LookupFunction } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { WebSocket } from 'ws';
import { whyNoConnection } from '../../../host/network/connection-failure.ts';
import { isSiteAddress, type SiteInvitation, siteAddressesMax } from '../../../lib/site-invitation-text.ts';
import { meaningsOf, type ProxySettings, proxyFor } from '../../../outgoing/proxy.ts';
import type { JoinFailure, Redeemed } from '../model.ts';
import { byteStreamOf, type Channel, secure } from './channel.ts';
import {
  type Ask,
  type Callee,
  closeCodes,
  type Greeting,
  limits,
  linkPath,
  linkProtocol,
  socketOptions,
} from './protocol.ts';

/** What only this side knows about the network. */
interface Surroundings {
  proxy: ProxySettings | undefined;
  /** Names of the machine around this node's container; none outside of containers. */
  machineHosts: readonly string[];
}

/** One way to try an address. */
interface Way {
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

/** Time after which the next way is tried beside those that have not answered yet, as in RFC 8305. */
const headStartMs = 100;

type MissKind = 'silent' | 'proxy' | 'otherCluster' | 'unknown' | 'later' | 'unproven' | 'version';

/** Why a way did not lead to the other side. The message is a few words. */
class Miss extends Error {
  override readonly name = 'Miss';
  readonly kind: MissKind;
  readonly way: Way;

  constructor(kind: MissKind, way: Way, reason: string) {
    super(reason);
    this.kind = kind;
    this.way = way;
  }
}

/** No way led to the other side. The message lists what went wrong, the ways with the same reason together. */
class AllMissed extends Error {
  override readonly name = 'AllMissed';
  readonly kinds: ReadonlySet<MissKind>;

  constructor(misses: readonly Miss[]) {
    const byReason = [...Map.groupBy(misses, ({ message }) => message)];
    super(byReason.map(([reason, some]) => `${some.map(({ way }) => wayText(way)).join(', ')}: ${reason}`).join('; '));
    this.kinds = new Set(misses.map(({ kind }) => kind));
  }
}

interface DialOptions {
  path: string;
  headers?: Record<string, string>;
  lookup: LookupFunction | undefined;
  /** Ends the connection, also after it is open. */
  signal: AbortSignal;
}

function statusText(status: number | undefined, byProxy: boolean, { proxy }: Way): string {
  if (!byProxy && status === 401) return 'the relay does not accept the secret';
  if (!byProxy) return `it takes no sites (HTTP ${status})`;
  // Some proxies, such as tinyproxy, answer a wrong password with 401.
  if (status !== 407 && status !== 401) return `the proxy refuses (HTTP ${status})`;
  return proxy?.username
    ? `the proxy does not accept the password (HTTP ${status})`
    : `the proxy wants a password (HTTP ${status})`;
}

/** Opens a WebSocket. It is paused, so that no message is lost before the caller listens. Rejects with a `Miss`. */
export function openSocket(way: Way, { path, headers = {}, lookup, signal }: DialOptions): Promise<WebSocket> {
  const route = { signal, ...(lookup && { lookup }) };
  const agent = way.proxy && new HttpsProxyAgent(way.proxy, route);
  let isTunnelOpen = agent === undefined;
  agent?.once('proxyConnect', ({ statusCode }: IncomingMessage) => (isTunnelOpen = statusCode === 200));
  const socket = new WebSocket(new URL(path, way.url), {
    ...socketOptions,
    ...(agent === undefined ? route : { agent }),
    headers,
    // TLS around the WebSocket only serves to pass load balancers and proxies, also those that inspect it. Trust comes
    // from the pinned keys inside.
    rejectUnauthorized: false,
  });
  signal.addEventListener('abort', () => socket.terminate(), { once: true });
  return new Promise((resolve, reject) => {
    socket.once('open', () => {
      socket.pause();
      resolve(socket);
    });
    socket.once('unexpected-response', (_request: ClientRequest, { statusCode }: IncomingMessage) => {
      reject(new Miss(isTunnelOpen ? 'silent' : 'proxy', way, statusText(statusCode, !isTunnelOpen, way)));
      socket.terminate();
    });
    socket.on('error', (error) => {
      const reason = whyNoConnection(signal.aborted ? signal.reason : error);
      if (isTunnelOpen) reject(new Miss('silent', way, reason));
      else reject(new Miss('proxy', way, `no tunnel (${reason})`));
    });
  });
}

/**
 * Tries the ways in their order, without waiting for a slow one, and resolves with the first success. The other attempts
 * are aborted. Rejects with `AllMissed`.
 */
export function firstOf<T>(
  ways: readonly Way[],
  attempt: (way: Way, signal: AbortSignal) => Promise<T>,
  whole: AbortSignal,
): Promise<T> {
  const running = new Set<AbortController>();
  const misses: Miss[] = [];
  let next = 0;
  let timer: NodeJS.Timeout | undefined;
  const abortAll = (): void => {
    clearTimeout(timer);
    next = ways.length;
    for (const one of running) one.abort();
  };
  whole.addEventListener('abort', abortAll, { once: true });
  return new Promise<T>((resolve, reject) => {
    const startNext = (): void => {
      clearTimeout(timer);
      const at = next++;
      const way = whole.aborted ? undefined : ways[at];
      if (way === undefined) return running.size === 0 ? reject(new AllMissed(misses.filter(Boolean))) : undefined;
      const own = new AbortController();
      const late = setTimeout(() => own.abort(), limits.handshakeMs);
      running.add(own);
      timer = setTimeout(startNext, headStartMs);
      const over = (): void => {
        clearTimeout(late);
        running.delete(own);
      };
      attempt(way, own.signal).then(
        (result) => {
          over();
          abortAll();
          resolve(result);
        },
        (error: unknown) => {
          over();
          own.abort();
          misses[at] = error instanceof Miss ? error : new Miss('silent', way, whyNoConnection(error));
          startNext();
        },
      );
    };
    startNext();
  }).finally(() => whole.removeEventListener('abort', abortAll));
}

/** What a site needs to call its home. */
interface Call extends Callee {
  /** The public key that home must prove. */
  homeKey: string;
  /** The seed of the site's key. */
  siteKey: string;
}

/** A node of home that has proved its key. */
interface Met {
  way: Way;
  channel: Channel;
}

const refusals: Record<number, [MissKind, string]> = {
  [closeCodes.otherCluster]: ['otherCluster', 'another cluster answers there'],
  [closeCodes.unknown]: ['unknown', 'home does not know this site'],
  [closeCodes.later]: ['later', 'the node is busy, or reaches no leader'],
  [closeCodes.nobodyWaits]: ['later', 'no node of home waits at this relay'],
};

/** Home has proved its key and said no. */
class HomeRefuses extends Error {
  override readonly name = 'HomeRefuses';
  readonly code: string;

  constructor(code: unknown) {
    const word = typeof code === 'string' && /^\w{1,64}$/.test(code) ? code : 'unreadable';
    super(`home refuses the link (${word})`);
    this.code = word;
  }
}

/** The addresses in a `welcome`, as far as they are usable. */
export const addressesIn = ({ addresses }: Record<string, unknown>): string[] =>
  Array.isArray(addresses) ? addresses.filter(isSiteAddress).slice(0, siteAddressesMax) : [];

/**
 * Greets the first node of home that proves the pinned key, and resolves with the addresses that it tells. Rejects with
 * `AllMissed`, with `HomeRefuses`, or when the connection ends.
 */
export async function callHome(
  { addresses, ...call }: Call & { addresses: readonly string[] },
  greeting: Greeting,
  network: Network,
  signal: AbortSignal,
): Promise<Met & { told: string[] }> {
  const met = await firstOf(network.waysTo(addresses), (way, own) => meet(way, call, network, own), signal);
  const { channel } = met;
  const late = setTimeout(() => channel.close('home did not answer the greeting in time'), limits.handshakeMs);
  channel.sendControl(greeting);
  const verdict = await channel.receive().finally(() => clearTimeout(late));
  if (verdict['type'] === 'welcome') return { ...met, told: addressesIn(verdict) };
  channel.close('refused');
  throw new HomeRefuses(verdict['code']);
}

async function meet(way: Way, call: Call, { lookup }: Network, signal: AbortSignal): Promise<Met> {
  const socket = await openSocket(way, { path: linkPath(call), lookup, signal });
  let refusal: [MissKind, string] | undefined;
  socket.once('close', (code) => (refusal = refusals[code]));
  const channel = await secure(byteStreamOf(socket), 'site', call.siteKey).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL')
      throw new Miss('version', way, `it does not speak ${linkProtocol}`);
    if (refusal !== undefined) throw new Miss(refusal[0], way, refusal[1]);
    throw signal.aborted ? signal.reason : new Miss('silent', way, 'the handshake broke off');
  });
  if (channel.peerKey === call.homeKey) return { way, channel };
  throw new Miss('unproven', way, "it does not have home's key");
}

/** Shortest time between two entries about addresses in the site's log, whatever home sends. */
const keepPauseMs = 1_000;

/** What a site's log keeps for the transport. The core sees only its text. */
interface Credentials {
  version: 1;
  cluster: string;
  homeKey: string;
  siteKey: string;
  /** The addresses of the invitation. An operator may have given some that home's nodes do not know. */
  invited: string[];
}

/** Throws for the credentials of a later version. */
export function readCredentials(text: string): Credentials {
  const credentials = JSON.parse(text) as Credentials;
  if (credentials.version === 1) return credentials;
  throw new Error('the credentials of the link are of a later version of Conclave');
}

/** Returns the addresses to keep: the one that has worked, those of the invitation, and those that home tells now. */
export function addressesToKeep(worked: string, { invited }: Credentials, told: readonly string[]): string[] {
  // Half of the list stays for what home tells, so that a site still finds a home whose nodes were all replaced.
  const kept = new Set([worked, ...invited.slice(0, siteAddressesMax / 2), ...told, ...invited]);
  return [...kept].slice(0, siteAddressesMax);
}

/**
 * Returns a function that writes changed addresses into the site's log, so that a later leader knows them. A write may
 * outlast its link, so it names the site's id: the cluster may have joined another home by then.
 */
export function addressKeeper(siteId: string, known: readonly string[], ask: Ask): (addresses: string[]) => void {
  let kept = known.join();
  let wanted: string[] = [];
  let isBusy = false;
  const write = async (): Promise<void> => {
    if (isBusy || wanted.join() === kept) return;
    isBusy = true;
    kept = wanted.join();
    // After a failure, the next link is told the same addresses.
    await ask({ type: 'homeAddresses', siteId, addresses: wanted });
    await delay(keepPauseMs, undefined, { ref: false });
    isBusy = false;
    return write();
  };
  return (addresses) => {
    wanted = addresses;
    void write();
  };
}

/** Home may be electing a leader, which takes a moment. */
const retry = { withinMs: 5_000, pauseMs: 500 };

/** Redeems an invitation for the key with this seed. Home accepts the same key again, so a call may be repeated. */
export async function redeem(
  { cluster, id, homeKey, secret, addresses }: SiteInvitation,
  siteKey: string,
  network: Network,
  signal: AbortSignal,
): Promise<Redeemed | JoinFailure> {
  const credentials: Credentials = { version: 1, cluster, homeKey, siteKey, invited: addresses };
  const untilMs = performance.now() + retry.withinMs;
  for (;;) {
    try {
      const call = { ...credentials, id, addresses };
      const { way, channel, told } = await callHome(call, { type: 'join', secret }, network, signal);
      channel.close('the call is over');
      return { credentials: JSON.stringify(credentials), addresses: addressesToKeep(way.address, credentials, told) };
    } catch (error) {
      const isPassing = error instanceof AllMissed && error.kinds.has('later') && !error.kinds.has('unknown');
      if (!isPassing || performance.now() > untilMs) return failureOf(error as Error);
      await delay(retry.pauseMs);
    }
  }
}

function failureOf(error: Error): JoinFailure {
  if (error instanceof HomeRefuses) return { kind: 'refused', reason: error.code };
  const kinds = error instanceof AllMissed ? error.kinds : new Set();
  if (kinds.has('unknown')) return { kind: 'refused', reason: 'invitationUnknown' };
  // One address may have passed to another cluster, while the node at another one is about to answer.
  const isForeign = !kinds.has('later') && (kinds.has('otherCluster') || kinds.has('unproven'));
  return { kind: isForeign ? 'foreign' : kinds.has('proxy') ? 'proxy' : 'unreachable', reason: error.message };
}
