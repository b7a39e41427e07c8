import { isUtf8 } from 'node:buffer';
import { once } from 'node:events';
import { Agent, type ClientRequest, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import { isIP, type LookupFunction } from 'node:net';
import type { WebSocket } from 'ws';
import { type Fields, isObject } from '../../../lib/json.ts';
import type { ReachFailure, Registrant } from '../registrant.ts';
import { type AddressGuard, CallFailed } from './address-guard.ts';

interface CallOptions {
  /** Limit for everything: the name, the connection, redirects and the body. For a WebSocket, until it is open. */
  timeoutMs?: number;
  /** Limit of the answer's body, or of each message of a WebSocket. */
  bytesMax?: number;
  /** Credentials among them are left out. */
  headers?: Readonly<Record<string, string>>;
  signal?: AbortSignal;
}

interface Call extends CallOptions {
  method?: string;
  body?: Uint8Array | string;
  /** By default only `GET` and `HEAD` do: a body goes where it was meant to. */
  followsRedirects?: boolean;
}

interface Answer {
  status: number;
  headers: IncomingHttpHeaders;
  body: Buffer;
}

/** The JSON object in the body of an answer; undefined if it has anything else. */
export function objectIn(body: Buffer, parse: (text: string) => unknown = JSON.parse): Fields | undefined {
  try {
    const value = isUtf8(body) ? parse(body.toString('utf8')) : undefined;
    return isObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

const timeoutMsDefault = 5_000;
const bytesMaxDefault = 1_048_576;
const redirectsMax = 3;
const redirects = [301, 302, 303, 307, 308];
/** Credentials, and the headers by which a caller could change where a request goes or ends. */
const withheld =
  /^(authorization|cookie|proxy-.*|x-api-key|host|connection|upgrade|transfer-encoding|content-length)$/i;

const ignore = (): void => {};

const harmless = (headers: CallOptions['headers'] = {}): Record<string, string> =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !withheld.test(name)));

/** Gives a socket the addresses that were checked in place of a second look-up. TLS still verifies the name. */
function boundTo(addresses: readonly string[]): LookupFunction {
  const all = addresses.map((address) => ({ address, family: isIP(address) }));
  const [first = { address: '', family: 0 }] = all;
  return (_name, options, found) =>
    process.nextTick(() => (options.all ? found(null, all) : found(null, first.address, first.family)));
}

function parsed(url: string, base?: URL): URL {
  const target = URL.parse(url, base?.href);
  if (target === null) throw new CallFailed('forbidden', 'the address is not a URL');
  return target;
}

function failureOf(error: unknown, url: URL): CallFailed {
  if (error instanceof CallFailed) return error;
  const { code, message } = error as NodeJS.ErrnoException;
  return new CallFailed('unreachable', `${url.origin} does not answer (${typeof code === 'string' ? code : message})`);
}

/** Runs a call within its time limit, and turns every failure into `CallFailed`. */
async function limited<T>(url: URL, options: CallOptions, call: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const { timeoutMs = timeoutMsDefault } = options;
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), timeoutMs);
  const signal = options.signal === undefined ? timeout.signal : AbortSignal.any([timeout.signal, options.signal]);
  const aborted = Promise.withResolvers<never>();
  const onAbort = (): void => aborted.reject(signal.reason);
  signal.addEventListener('abort', onAbort);
  try {
    signal.throwIfAborted();
    // The look-up of a name cannot be aborted, only left behind.
    return await Promise.race([call(signal), aborted.promise]);
  } catch (error) {
    if (timeout.signal.aborted) throw new CallFailed('timeout', `${url.origin} did not answer within ${timeoutMs} ms`);
    throw failureOf(error, url);
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', onAbort);
  }
}

async function bodyOf(response: IncomingMessage, url: URL, bytesMax: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.byteLength;
    if (bytes > bytesMax) throw new CallFailed('tooLarge', `${url.origin} answered with more than ${bytesMax} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/**
 * The only way by which a node calls a registrant. Every connection, also after a redirect, goes to an address that the
 * guard has checked, and uses no proxy. All methods reject with `CallFailed`. A registrant chooses its own address, so
 * nothing else in the node may connect to one.
 */
export class GuardedClient {
  readonly guard: AddressGuard;
  /**
   * Keeps connections for a run of tasks. They were checked when they were made, and networks are never withdrawn. They
   * are closed before the two seconds after which impatient servers do that, so that no request meets a closing one.
   */
  readonly #agent = new Agent({ keepAlive: true, timeout: 1_000, maxFreeSockets: 16 });

  constructor(guard: AddressGuard) {
    this.guard = guard;
  }

  /** Resolves with an answer of any status. */
  async request(url: string, call: Call = {}): Promise<Answer> {
    const follows = call.followsRedirects ?? ['GET', 'HEAD'].includes(call.method ?? 'GET');
    let target = parsed(url);
    return limited(target, call, async (signal) => {
      for (let hops = 0; hops <= redirectsMax; hops++) {
        const response = await this.#send(target, call, signal);
        const body = await bodyOf(response, target, call.bytesMax ?? bytesMaxDefault);
        const answer = { status: response.statusCode ?? 0, headers: response.headers, body };
        const { location } = answer.headers;
        if (!follows || location === undefined || !redirects.includes(answer.status)) return answer;
        target = parsed(location, target);
      }
      throw new CallFailed('unreachable', `${target.origin} redirects more than ${redirectsMax} times`);
    });
  }

  /**
   * Resolves with the headers of an answer whose body comes piece by piece, without redirects. Only `signal` ends the
   * call, so the caller limits its time and size.
   */
  async stream(
    url: string,
    call: Omit<Call, 'timeoutMs' | 'bytesMax' | 'followsRedirects'> & { signal: AbortSignal },
  ): Promise<IncomingMessage> {
    const target = parsed(url);
    return this.#send(target, call, call.signal).catch((error: unknown) => {
      throw failureOf(error, target);
    });
  }

  async #send(url: URL, call: Call, signal: AbortSignal): Promise<IncomingMessage> {
    const lookup = boundTo(await this.guard.check(url));
    signal.throwIfAborted();
    const options = { method: call.method ?? 'GET', headers: harmless(call.headers), lookup, signal };
    const outgoing: ClientRequest =
      url.protocol === 'https:'
        ? process.getBuiltinModule('node:https').request(url, { ...options, agent: false })
        : request(url, { ...options, agent: this.#agent });
    // An error after the headers also ends the body, which reports it.
    outgoing.on('error', ignore);
    // An abort that meets the end of the answer is an error of the socket, which the request no longer listens to.
    outgoing.once('socket', (socket) => socket.off('error', ignore).on('error', ignore));
    // Node.js sends the body of a GET or a DELETE without a length, so that a server would read it as another request.
    if (call.body !== undefined) outgoing.setHeader('content-length', Buffer.byteLength(call.body));
    outgoing.end(call.body);
    const [response] = (await once(outgoing, 'response', { signal })) as [IncomingMessage];
    return response;
  }

  /**
   * Opens a WebSocket at an `http`, `https`, `ws` or `wss` address, without redirects. The socket is open and paused, so
   * that no message is lost: the caller adds its listeners and calls `resume`.
   */
  async openSocket(url: string, options: CallOptions = {}): Promise<WebSocket> {
    const target = parsed(url.replace(/^ws/i, 'http'));
    return limited(target, options, async (signal) => {
      const lookup = boundTo(await this.guard.check(target));
      const { WebSocket } = await import('ws');
      signal.throwIfAborted();
      const limits = { maxPayload: options.bytesMax ?? bytesMaxDefault, perMessageDeflate: false };
      const route = { lookup, followRedirects: false };
      const socket = new WebSocket(target, { headers: harmless(options.headers), ...limits, ...route });
      // `close` follows every error, so a caller need not listen for both.
      socket.on('error', () => {});
      socket.once('open', () => socket.pause());
      await once(socket, 'open', { signal }).catch((error: unknown) => {
        socket.terminate();
        throw error;
      });
      return socket;
    });
  }
}

const probeLimits = { timeoutMs: 2_000, bytesMax: 65_536 };

/**
 * Whether the program that answers is the one that registered. A program that a node found has claimed nothing. The
 * earlier agent container does not repeat its id, but names the same `agent_id` when it registers and when it is asked.
 * Clients that register such a container name none, and then at least the program has to be of that kind.
 */
function confirms({ id, source, protocol, metadata }: Registrant, health: Fields): boolean {
  if (source !== 'registered') return true;
  if (protocol === 'conclave') return health.id === id;
  return health.agent_id !== undefined && (metadata.agent_id ?? health.agent_id) === health.agent_id;
}

/** Reads a program's `/health`. A reason repeats nothing of the answer, which may be a neighbour's. Throws `CallFailed`. */
export async function askHealth(client: GuardedClient, base: string): Promise<{ health: Fields } | { reason: string }> {
  const url = `${base}/health`;
  const { status, body } = await client.request(url, probeLimits);
  if (status !== 200) return { reason: `${url} answers with status ${status}` };
  const health = objectIn(body);
  return health === undefined ? { reason: `${url} does not answer with a JSON object` } : { health };
}

/** Asks whether a registrant is there. Resolves with the failure, if any, and never rejects. */
export async function probe(client: GuardedClient, registrant: Registrant): Promise<ReachFailure | undefined> {
  const url = `${registrant.url}/health`;
  try {
    const answer = await askHealth(client, registrant.url);
    if ('reason' in answer) return answer;
    if (confirms(registrant, answer.health)) return undefined;
    const field = registrant.protocol === 'conclave' ? `the "id" ${registrant.id}` : 'its "agent_id"';
    return { reason: `the program at ${url} does not confirm this registration: its answer lacks ${field}` };
  } catch (error) {
    return { reason: (error as Error).message, isOutside: error instanceof CallFailed && error.kind === 'outside' };
  }
}
