import type { Server } from 'node:https';
import type { FastifyInstance } from 'fastify';

/** Returns the certificate chain and its key as PEM; another object after a renewal. */
export type Credentials = () => { cert: string; key: string };

/** A client that has not finished the handshake after this time is disconnected. */
const handshakeTimeoutMs = 10_000;

/** The options with which Fastify serves HTTPS. Its types do not allow a choice at run time. */
export const tlsOptions = (credentials: Credentials | undefined): object =>
  credentials === undefined ? {} : { https: { ...credentials(), handshakeTimeout: handshakeTimeoutMs } };

/** Gives each new connection the current certificate, so that a renewal needs neither a signal nor a timer. */
export function followRenewals({ server }: FastifyInstance, credentials: Credentials): void {
  const secure = server as Server;
  let used = credentials();
  secure.prependListener('connection', () => {
    const current = credentials();
    if (current !== used) secure.setSecureContext((used = current));
  });
  // Without a handshake, no HTTP answer can be written.
  secure.prependListener('tlsClientError', (_error, socket) => socket.destroy());
}
