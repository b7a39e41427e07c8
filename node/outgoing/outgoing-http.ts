import http, { type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import https from 'node:https';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { findMachineHosts, meaningsOf, type ProxySettings, proxyFor, readProxy, type Variables } from './proxy.ts';

export interface OutgoingRequest {
  url: string;
  /** By default POST with a body, and GET without one. */
  method?: string;
  headers: OutgoingHttpHeaders;
  body?: Uint8Array | string | undefined;
  signal?: AbortSignal;
  /** Called when the whole request has gone out on a connection. */
  onSent?: () => void;
}

/** An idle connection is closed before most servers would close it. */
const pooling = { keepAlive: true, timeout: 30_000 };
const proxyNames = { 'http:': ['HTTP_PROXY', 'http_proxy'], 'https:': ['HTTPS_PROXY', 'https_proxy'] };

/** The options of a request, which its agent gets too. Node keeps a request's `signal` from the agent. */
type TunnelOptions = https.RequestOptions & { tunnelSignal?: AbortSignal | undefined };

/**
 * While Node opens a tunnel, the request has no socket yet: an abort does not end it, the handshake of TLS has no timeout,
 * and the connection to a proxy that refuses the tunnel stays open.
 */
class TunnelAgent extends https.Agent {
  override createConnection(options: TunnelOptions, done?: (error: Error | null, socket: Duplex) => void) {
    const { tunnelSignal: signal, timeout = pooling.timeout } = options;
    const abort = (): void => void socket?.destroy(failure('ABORT_ERR'));
    const timer = setTimeout(() => socket?.destroy(failure('ERR_PROXY_TUNNEL')), timeout);
    signal?.addEventListener('abort', abort);
    const socket = super.createConnection(options, (error, tunnel) => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
      if (error) socket?.destroy();
      done?.(error, tunnel);
    });
    return socket;
  }
}

/**
 * A pool of connections to services outside the cluster. It uses the proxies that `variables` name, and Node adds the CAs of
 * `NODE_EXTRA_CA_CERTS`. Redirections are not followed: a key or an event goes only to the address that it is for.
 */
export class OutgoingHttp {
  readonly #variables: Variables;
  readonly #silentMsMax: number;
  readonly #machineHosts: readonly string[];
  /** By scheme. Read on first use, so that an unusable proxy fails the requests and not the node's start. */
  readonly #proxies = new Map<string, ProxySettings | undefined>();
  /** By scheme and proxy. */
  readonly #agents = new Map<string, http.Agent>();

  /** A request fails with `ETIMEDOUT` when its connection is silent for `silentMsMax`. */
  constructor(variables: Variables, silentMsMax: number) {
    this.#variables = variables;
    this.#silentMsMax = silentMsMax;
    this.#machineHosts = variables['CONCLAVE_IN_CONTAINER'] === 'on' ? findMachineHosts() : [];
  }

  /**
   * Resolves when the head of the answer has come. The `code` of a rejection names the cause, and the proxy if the proxy is at
   * fault. Show only the `code`: the message may repeat a URL with a secret in it.
   */
  async send(request: OutgoingRequest): Promise<IncomingMessage> {
    const address = new URL(request.url);
    const proxy = this.#proxyFor(address);
    if (proxy === undefined) return this.#sendThrough(undefined, address, request);
    let firstCode: string | undefined;
    for (const candidate of meaningsOf(proxy, this.#machineHosts)) {
      try {
        return await this.#sendThrough(candidate, address, request);
      } catch (thrown) {
        const { code, syscall, statusCode } = thrown as NodeJS.ErrnoException & { statusCode?: number };
        if (code === 'ERR_PROXY_TUNNEL')
          throw failure(`the proxy ${proxy.host} opens no tunnel: ${statusCode ?? code}`);
        // After any other error the request may have arrived, so it must not be sent again.
        if (syscall !== 'connect' && syscall !== 'getaddrinfo' && !(thrown instanceof AggregateError)) throw thrown;
        firstCode ??= code;
      }
    }
    throw failure(`${firstCode} at the proxy ${proxy.host}`);
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy();
  }

  #proxyFor(address: URL): URL | undefined {
    const scheme = address.protocol as keyof typeof proxyNames;
    try {
      const settings = this.#proxies.getOrInsertComputed(scheme, () => readProxy(this.#variables, proxyNames[scheme]));
      return proxyFor(address, settings);
    } catch (error) {
      throw failure((error as Error).message);
    }
  }

  #sendThrough(proxy: URL | undefined, address: URL, outgoing: OutgoingRequest): Promise<IncomingMessage> {
    const { headers, body, signal, onSent, method = body === undefined ? 'GET' : 'POST' } = outgoing;
    const client = address.protocol === 'https:' ? https : http;
    const Agent = client === https && proxy !== undefined ? TunnelAgent : client.Agent;
    const agent = this.#agents.getOrInsertComputed(
      `${address.protocol} ${proxy?.href}`,
      () => new Agent({ ...pooling, proxyEnv: proxy && { HTTP_PROXY: proxy.href, HTTPS_PROXY: proxy.href } }),
    );
    const options: TunnelOptions = { method, headers, agent, signal, tunnelSignal: signal, timeout: this.#silentMsMax };
    return new Promise((resolve, reject) => {
      const request = client.request(address, options, resolve);
      request.on('timeout', () => request.destroy(failure('ETIMEDOUT')));
      // A request also finishes when the handshake of TLS fails.
      request.on('finish', () => (request.socket as TLSSocket | null)?.authorized === false || onSent?.());
      request.on('error', reject).end(body);
    });
  }
}

const failure = (code: string): Error => Object.assign(new Error(code), { code });
