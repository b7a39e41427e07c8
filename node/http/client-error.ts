import { maxHeaderSize, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { errors } from '../kernel/model/errors.ts';
import { jsonType } from './common-headers.ts';
import { problemOf } from './json/problem.ts';

/** The error that fastify passes to `clientErrorHandler`. */
interface ConnectionError extends Error {
  code?: string;
}

/**
 * Responds to data that is not a complete HTTP request, in the format of all errors. No route has seen it, so nothing
 * was done. A connection that was idle for too long ends in the same way, possibly at the moment when the client uses
 * it again.
 */
export function answerClientError(
  error: ConnectionError,
  socket: Pick<Socket, 'destroyed' | 'writable' | 'end' | 'destroy'>,
  headers: Record<string, string>,
  withinMs: number,
): void {
  if (socket.destroyed) return;
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const isLate = error.code === 'ERR_HTTP_REQUEST_TIMEOUT';
  const reason = `it is no HTTP request (${error.code ?? error.message})`;
  let refusal = errors.bodyMalformed({ reason });
  if (isLate) refusal = errors.requestIncomplete({ withinMs });
  // Browsers send the cookies of all programs on the same host, regardless of the port, so the header can be too large.
  if (error.code === 'HPE_HEADER_OVERFLOW') {
    refusal = errors.bodyTooLarge({ what: 'request without its body', bytesMax: maxHeaderSize });
  }
  const problem = problemOf(refusal);
  const body = JSON.stringify(problem.body);
  const all = {
    ...headers,
    ...problem.headers,
    'content-type': jsonType,
    'content-length': String(Buffer.byteLength(body)),
    connection: 'close',
  };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  const head = `HTTP/1.1 ${problem.status} ${STATUS_CODES[problem.status]}\r\n${lines.join('')}\r\n`;
  socket.end(head + body, () => socket.destroy());
}
