import { createServer, type Server, type ServerOptions } from 'node:http';
import { createServer as createSecureServer } from 'node:https';

/** Returns the certificate chain and its key as PEM; another object after a renewal. */
export type Credentials = () => { cert: string; key: string };

/** Receiving a request takes no longer than this; its handling has a deadline of its own. */
export const receiveTimeoutMs = 30_000;
/** Longer than the minute for which load balancers keep an idle connection. */
const keepAliveMs = 72_000;
/** A client that has not finished the handshake after this time is disconnected. */
const handshakeTimeoutMs = 10_000;

/** Creates the server of the API, without a handler for requests. Without credentials it speaks plain HTTP. */
export function createHttpServer(credentials: Credentials | undefined, receiveMs = receiveTimeoutMs): Server {
  const options: ServerOptions = {
    keepAliveTimeout: keepAliveMs,
    headersTimeout: receiveMs,
    requestTimeout: receiveMs,
    // Node looks for late requests only this often, by default every 30 s.
    connectionsCheckingInterval: Math.ceil(receiveMs / 30),
  };
  return credentials === undefined ? createServer(options) : createRenewingServer(credentials, options);
}

/** Gives each new connection the current certificate, so that a renewal needs neither a signal nor a timer. */
function createRenewingServer(credentials: Credentials, options: ServerOptions): Server {
  let used = credentials();
  const server = createSecureServer({ ...options, ...used, handshakeTimeout: handshakeTimeoutMs });
  server.prependListener('connection', () => {
    const current = credentials();
    if (current !== used) server.setSecureContext((used = current));
  });
  // Without a handshake, no HTTP answer can be written.
  server.prependListener('tlsClientError', (_error, socket) => socket.destroy());
  return server;
}
