import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import type { Duplex } from 'node:stream';
import type { FastifyInstance } from 'fastify';
import { commonHeaders, corsHeaders, jsonType, type Responder } from './common-headers.ts';
import { createHttpServer } from './http-server.ts';
import type { ServerInit } from './server.ts';

export interface ListenerInit
  extends Responder,
    Pick<ServerInit, 'ready' | 'isStopping' | 'corsOrigins' | 'credentials'> {
  /** Loads the routes, for requests that arrive at this server. */
  load(server: Server): Promise<FastifyInstance>;
  /** The routes could not be loaded. */
  onFailure(error: unknown): void;
}

/**
 * The port of the API. It answers health checks by itself until the routes are loaded, which any other request causes. The
 * routes are two fifths of a node's start, and most nodes of a large cluster never get another request.
 */
export class ApiListener {
  readonly server: Server;
  readonly #init: ListenerInit;
  #loading: Promise<FastifyInstance> | undefined;
  #routes: FastifyInstance | undefined;

  constructor(init: ListenerInit) {
    this.#init = init;
    this.server = createHttpServer(init.credentials);
    this.server.on('request', this.#onRequest).on('clientError', this.#onClientError);
  }

  /** Loads the routes, once. */
  routes(): Promise<FastifyInstance> {
    this.#loading ??= this.#load();
    return this.#loading;
  }

  async #load(): Promise<FastifyInstance> {
    const routes = await this.#init.load(this.server);
    this.server.off('clientError', this.#onClientError);
    await routes.ready();
    this.#routes = routes;
    return routes;
  }

  readonly #onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    if (this.#routes !== undefined) this.#routes.routing(request, response);
    else if (!this.#answerHealthCheck(request, response))
      this.routes().then((routes) => routes.routing(request, response), this.#init.onFailure);
  };

  /** The routes have a listener that answers in the format of all errors. */
  readonly #onClientError = (error: Error, socket: Duplex): void => {
    if (!socket.writable) return void socket.destroy();
    socket.pause();
    this.routes().then(() => this.server.emit('clientError', error, socket), this.#init.onFailure);
  };

  /** Answers as `routes/health-routes.ts` does. Returns false for any other request. */
  #answerHealthCheck({ method, url, headers }: IncomingMessage, response: ServerResponse): boolean {
    if (method !== 'GET' || (url !== '/health/live' && url !== '/health/ready')) return false;
    const { ready, isStopping, corsOrigins } = this.#init;
    const readiness = url === '/health/ready' ? ready() : undefined;
    const isRefused = readiness?.ready === false;
    const body = JSON.stringify(readiness ?? { live: true });
    response.writeHead(isRefused ? 503 : 200, {
      ...corsHeaders(new Set(corsOrigins), headers.origin),
      ...commonHeaders(this.#init),
      ...(isRefused && { 'retry-after': '1' }),
      ...(isStopping?.() && { connection: 'close' }),
      'content-type': jsonType,
      'content-length': Buffer.byteLength(body),
    });
    response.end(body);
    return true;
  }

  /** Opens the port. Rejects with the error of the system. */
  async listen(host: string, port: number): Promise<void> {
    await once(this.server.listen(port, host), 'listening');
    if (host === 'localhost') await this.#listenOnOtherLoopbacks();
  }

  /** Clients differ in whether they take `localhost` for 127.0.0.1 or for ::1. A machine may lack one of them. */
  async #listenOnOtherLoopbacks(): Promise<void> {
    const own = this.server.address() as AddressInfo;
    for (const { address } of await lookup('localhost', { all: true }).catch(() => [])) {
      if (address === own.address) continue;
      const options = { allowHalfOpen: true, noDelay: true };
      const other = createTcpServer(options, (socket) => this.server.emit('connection', socket));
      await once(other.listen(own.port, address), 'listening').catch(() => {});
      this.server.once('close', () => other.close());
    }
  }

  /** Ends the streams, and closes the port and all connections. */
  async close(): Promise<void> {
    await this.#routes?.close();
    const closed = new Promise((resolve) => this.server.close(resolve));
    this.server.closeAllConnections();
    await closed;
  }
}
