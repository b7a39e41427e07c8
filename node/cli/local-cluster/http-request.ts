import { Agent, type IncomingMessage, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import type { TLSSocket } from 'node:tls';
import type { Transport } from '../../../sdk/client/connection.ts';
import { ConclaveError } from '../../../sdk/client/errors.ts';
import { CertificateRefused, connectionOptions, type GivenTrust, trustAdvice, whyUntrusted } from './trust.ts';

/** Time limit for a connection. A running node on this machine or network accepts one in milliseconds. */
const connectTimeoutMs = 1_000;
const answerBytesMax = 64 * 1024 * 1024;

export interface HttpRequest {
  method?: string;
  headers?: Record<string, string>;
  body?: string | Uint8Array;
  signal?: AbortSignal;
  /** In place of the trust of the whole process. */
  trust?: GivenTrust | undefined;
  /** Keeps connections without TLS for further requests. */
  agent?: Agent;
}

/** OpenSSL has several codes for a server that answers a handshake in plain text. */
function withOneCodeForNoTls(error: NodeJS.ErrnoException): Error {
  const isPlain = error.code === 'ERR_SSL_WRONG_VERSION_NUMBER' || error.code === 'ERR_SSL_PACKET_LENGTH_TOO_LONG';
  return isPlain ? Object.assign(error, { code: 'EPROTO' }) : error;
}

/**
 * Sends a request and resolves with the head of the answer. Rejects with the code `ETIMEDOUT` when there is no
 * connection within a second, and with `CertificateRefused`.
 */
export function openRequest(
  url: string,
  { method = 'GET', headers = {}, body, signal, trust, agent }: HttpRequest = {},
) {
  return new Promise<IncomingMessage>((resolve, reject) => {
    const secure = url.startsWith('https:');
    // Without an agent the connection is not kept, so that it does not keep the command running.
    const options = { method, headers, agent: (!secure && agent) || false, ...(signal && { signal }) } as const;
    const request = secure ? requestHttps(url, { ...options, ...connectionOptions(trust) }) : requestHttp(url, options);
    const timer = setTimeout(
      () =>
        request.destroy(Object.assign(new Error(`no connection within ${connectTimeoutMs} ms`), { code: 'ETIMEDOUT' })),
      connectTimeoutMs,
    );
    const connected = (): void => clearTimeout(timer);
    // Nothing is written before `end`, so the token goes only to a server whose certificate is accepted.
    const sendIfTrusted = (socket: TLSSocket): void => {
      const refusal = whyUntrusted(socket, new URL(url).origin, trust);
      if (refusal === undefined) request.end(body);
      else request.destroy(refusal);
    };
    request.once('socket', (socket) => {
      if (request.reusedSocket) connected();
      else socket.once(secure ? 'secureConnect' : 'connect', connected);
      if (secure) socket.once('secureConnect', () => sendIfTrusted(socket as TLSSocket));
    });
    request.once('response', resolve);
    request.once('close', connected);
    request.once('error', (error) => reject(withOneCodeForNoTls(error)));
    if (!secure) request.end(body);
  });
}

/** Reads the whole answer. Throws when it breaks off, or is larger than any answer of a node. */
export async function readBytes(answer: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for await (const part of answer) {
    bytes += part.byteLength;
    if (bytes > answerBytesMax) throw new Error(`the answer is larger than ${answerBytesMax} bytes`);
    parts.push(part);
  }
  return Buffer.concat(parts);
}

export async function readText(answer: IncomingMessage): Promise<string> {
  return (await readBytes(answer)).toString('utf8');
}

/** When a connection breaks, Node's iterator skips the bytes that it has buffered. Those may tell the reason. */
async function* chunksOf(answer: IncomingMessage): AsyncGenerator<Uint8Array> {
  try {
    yield* answer;
  } catch (error) {
    for (let rest = answer.read(); rest !== null; rest = answer.read()) yield rest;
    throw error;
  }
}

/** For a program that makes many calls. */
export const keptConnections = new Agent({ keepAlive: true, timeout: 5_000 });

/**
 * The transport of the SDK's client in Node.js, whose own `fetch` cannot pin a certificate and refuses some ports. Without
 * `trust`, that of the command's options applies.
 */
export const checkedTransport =
  (options: Pick<HttpRequest, 'trust' | 'agent'> = {}): Transport =>
  async (url, init) => {
    const answer = await openRequest(url, { ...init, ...options }).catch((cause: Error) => {
      if (!(cause instanceof CertificateRefused)) throw cause;
      const message = `The connection is not trusted: ${cause.message}. No request was sent. ${trustAdvice}`;
      throw new ConclaveError('untrusted', message, { cause });
    });
    const chunks = chunksOf(answer);
    return {
      status: answer.statusCode ?? 502,
      headers: { get: (name) => answer.headers[name]?.toString() ?? null },
      body: { getReader: () => ({ read: () => chunks.next() }) },
    };
  };

/** Returns the status of `GET url`; throws when there is no answer within `timeoutMs`. */
export async function probe(url: string, timeoutMs: number): Promise<number> {
  const answer = await openRequest(url, { signal: AbortSignal.timeout(timeoutMs) });
  answer.resume();
  return answer.statusCode ?? 0;
}
