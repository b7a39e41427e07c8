import http, { type ClientRequest, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import https from 'node:https';

export interface RequestOptions extends Omit<https.RequestOptions, 'headers'> {
  headers?: OutgoingHttpHeaders;
  body?: Uint8Array | string | NodeJS.ReadableStream | undefined;
  /** Gets the request before any of it is written. If it returns a promise, nothing is written until that resolves. */
  prepare?(request: ClientRequest): Promise<void> | void;
}

const ignore = (): void => {};

/**
 * Sends a request and resolves with the head of the response, whatever its status. Redirects are not followed. The caller
 * decides on the route (`agent`, `lookup`) and the time limit (`signal`). A later error ends the response's body.
 */
export function sendRequest(url: URL, { body, prepare, ...options }: RequestOptions): Promise<IncomingMessage> {
  const isWhole = typeof body === 'string' || body instanceof Uint8Array;
  // Node.js sends the body of a GET or a DELETE without a length, so that a server would read it as another request.
  const headers = { ...(isWhole && { 'content-length': Buffer.byteLength(body) }), ...options.headers };
  return new Promise((resolve, reject) => {
    const request = (url.protocol === 'https:' ? https : http).request(url, { ...options, headers }, resolve);
    request.on('error', reject);
    // An unexpected upgrade of the protocol ends a request without an error.
    request.once('close', () => reject(Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' })));
    // An abort that meets the end of the response is an error of the socket, which the request no longer listens to.
    request.once('socket', (socket) => socket.off('error', ignore).on('error', ignore));
    const write = (): void => {
      if (isWhole || body === undefined) request.end(body);
      else body.on('error', (error: Error) => request.destroy(error)).pipe(request);
    };
    const prepared = prepare?.(request);
    if (prepared === undefined) write();
    else prepared.then(write, (error: Error) => request.destroy(error));
  });
}

/** Reads a whole body. Throws when it breaks off, and the error of `tooLarge` as soon as it exceeds `bytesMax`. */
export async function readBody(
  body: AsyncIterable<Uint8Array>,
  bytesMax: number,
  tooLarge = (): Error => new Error(`the answer is larger than ${bytesMax} bytes`),
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.byteLength;
    if (bytes > bytesMax) throw tooLarge();
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
