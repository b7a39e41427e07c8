import { type Agent, type IncomingMessage, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { createParser, type EventSourceMessage } from 'eventsource-parser';
import { connectionOptions, type GivenTrust, whyUntrusted } from './trust.ts';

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
export async function readBytes(answer: IncomingMessage): Promise<Buffer> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of answer as AsyncIterable<Buffer>) {
    bytes += part.byteLength;
    if (bytes > answerBytesMax) throw new Error(`the answer is larger than ${answerBytesMax} bytes`);
    parts.push(part);
  }
  return Buffer.concat(parts);
}

export async function readText(answer: IncomingMessage): Promise<string> {
  return (await readBytes(answer)).toString('utf8');
}

/** Calls `onEvent` for each server-sent event, until the answer ends. */
export async function readServerEvents(
  answer: IncomingMessage,
  onEvent: (event: EventSourceMessage) => void,
): Promise<void> {
  const parser = createParser({ onEvent });
  const decoder = new TextDecoder();
  for await (const chunk of answer as AsyncIterable<Buffer>) parser.feed(decoder.decode(chunk, { stream: true }));
}

/** Returns the status of `GET url`; throws when there is no answer within `timeoutMs`. */
export async function probe(url: string, timeoutMs: number): Promise<number> {
  const answer = await openRequest(url, { signal: AbortSignal.timeout(timeoutMs) });
  answer.resume();
  return answer.statusCode ?? 0;
}
