import type { ClientRequest, IncomingMessage } from 'node:http';
import type { LookupFunction } from 'node:net';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { WebSocket } from 'ws';
import { whyNoConnection } from '../../../host/network/connection-failure.ts';
import { limits, socketOptions } from './protocol.ts';
import { type Way, wayText } from './ways.ts';

/** Time after which the next way is tried beside those that have not answered yet, as in RFC 8305. */
const headStartMs = 100;

export type MissKind = 'silent' | 'proxy' | 'otherCluster' | 'unknown' | 'later' | 'unproven' | 'version';

/** Why a way did not lead to the other side. The message is a few words. */
export class Miss extends Error {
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
export class AllMissed extends Error {
  override readonly name = 'AllMissed';
  readonly kinds: ReadonlySet<MissKind>;

  constructor(misses: readonly Miss[]) {
    const byReason = [...Map.groupBy(misses, ({ message }) => message)];
    super(byReason.map(([reason, some]) => `${some.map(({ way }) => wayText(way)).join(', ')}: ${reason}`).join('; '));
    this.kinds = new Set(misses.map(({ kind }) => kind));
  }
}

export interface DialOptions {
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
