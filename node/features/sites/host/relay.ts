// The entry of a bundle of its own, which `conclave site relay` runs.
import { timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import { type LinkPort, openLinkPort, refuseUpgrade } from './link-port.ts';
import { type Callee, closeCodes, limits, readPath, relayToken, socketOptions } from './protocol.ts';

export const relayLimits = {
  connections: 2_048,
  /** Sites that wait for a node of their home, which comes back as soon as it has taken a call. */
  callers: 256,
  callerWaitMs: 3_000,
  /** Nodes of one home that wait for calls. */
  waitingPerHome: 32,
  /** A connection that has not answered one ping by the time of the next is closed. */
  pingMs: 15_000,
};

export interface RelayOptions {
  host: string | undefined;
  port: number;
  /** Only homes that know it may wait here. */
  secret: string;
  log(text: string): void;
  limits?: Partial<typeof relayLimits>;
}

/** Starts a relay. It joins a site's connection to one that its home has opened, and never connects to anything. */
export async function startRelay(options: RelayOptions): Promise<LinkPort> {
  const relay = new Relay(options);
  const { connections } = { ...relayLimits, ...options.limits };
  const port = await openLinkPort(options, connections, (request, socket, head) => relay.take(request, socket, head));
  return { ...port, close: () => port.close().finally(() => relay.stop()) };
}

class Relay {
  readonly #options: RelayOptions;
  readonly #limits: typeof relayLimits;
  readonly #sockets = new WebSocketServer({ ...socketOptions, noServer: true });
  /** The cluster of each node that waits, and the target of each site that waits; the oldest first. */
  readonly #waiting = new Map<WebSocket, string>();
  readonly #callers = new Map<WebSocket, Callee>();
  readonly #silent = new WeakSet<WebSocket>();
  readonly #pings: NodeJS.Timeout;

  constructor(options: RelayOptions) {
    this.#options = options;
    this.#limits = { ...relayLimits, ...options.limits };
    this.#pings = setInterval(() => this.#ping(), this.#limits.pingMs).unref();
  }

  stop(): void {
    clearInterval(this.#pings);
  }

  take(request: IncomingMessage, stream: Duplex, head: Buffer): void {
    const path = readPath(request.url);
    if (path === undefined) return refuseUpgrade(stream, 404);
    if (path.kind === 'wait' && !this.#knowsSecret(request, path.cluster)) return refuseUpgrade(stream, 401);
    this.#sockets.handleUpgrade(request, stream, head, (socket) => {
      socket.on('error', () => socket.terminate());
      for (const sign of ['pong', 'message']) socket.on(sign, () => this.#silent.delete(socket));
      socket.once('close', () => this.#waiting.delete(socket) || this.#callers.delete(socket));
      if (path.kind === 'wait') this.#onHome(socket, path.cluster);
      else this.#onSite(socket, path);
    });
  }

  #knowsSecret({ headers }: IncomingMessage, cluster: string): boolean {
    const given = Buffer.from(headers.authorization ?? '');
    const wanted = Buffer.from(`Bearer ${relayToken(this.#options.secret, cluster)}`);
    return given.length === wanted.length && timingSafeEqual(given, wanted);
  }

  #waitingOf(cluster: string): WebSocket[] {
    return [...this.#waiting].flatMap(([socket, its]) => (its === cluster ? [socket] : []));
  }

  #onHome(home: WebSocket, cluster: string): void {
    const caller = [...this.#callers].find(([, callee]) => callee.cluster === cluster);
    if (caller !== undefined) return this.#pair(home, ...caller);
    if (this.#waitingOf(cluster).length >= this.#limits.waitingPerHome) return home.close(closeCodes.later);
    this.#waiting.set(home, cluster);
  }

  #onSite(site: WebSocket, callee: Callee): void {
    // What the site sends meanwhile stays in the kernel's buffer.
    site.pause();
    const [home] = this.#waitingOf(callee.cluster);
    if (home !== undefined) return this.#pair(home, site, callee);
    if (this.#callers.size >= this.#limits.callers) return end(site, closeCodes.later);
    this.#callers.set(site, callee);
    const giveUp = (): void => void (this.#callers.delete(site) && end(site, closeCodes.nobodyWaits));
    setTimeout(giveUp, this.#limits.callerWaitMs).unref();
  }

  /** The first message to home names the caller; all that follows is the site's. */
  #pair(home: WebSocket, site: WebSocket, { cluster, id }: Callee): void {
    this.#waiting.delete(home);
    this.#callers.delete(site);
    home.send(id);
    forward(site, home);
    forward(home, site);
    site.resume();
    this.#options.log(`site ${id} calls home ${cluster}`);
  }

  #ping(): void {
    for (const socket of this.#sockets.clients) {
      // A paused socket reads no answer.
      if (this.#silent.has(socket) && !socket.isPaused) socket.terminate();
      else this.#silent.add(socket);
      socket.ping();
    }
  }
}

function end(socket: WebSocket, code: number): void {
  socket.resume();
  socket.close(code);
}

/** Stops reading while the receiver is behind, so that a pair holds a few messages at most. */
function forward(from: WebSocket, to: WebSocket): void {
  const resume = (): void => void (to.bufferedAmount <= limits.chunkBytes && from.resume());
  from.on('message', (bytes: Buffer) => {
    to.send(bytes, resume);
    if (to.bufferedAmount > limits.chunkBytes) from.pause();
  });
  from.once('close', (code) => end(to, Object.values<number>(closeCodes).includes(code) ? code : 1000));
}
