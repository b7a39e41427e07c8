import type { Agent, ClientRequest, IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { FrameScanner } from '../node/lib/framing.ts';
import { type RequestOptions, readBody, sendRequest } from '../node/outgoing/request.ts';

/** The newest version of the Engine API that this program was written for. */
const versionMax = '1.52';
const messageLengthMax = 500;
/** The host has no meaning: the socket or the agent decides where a request goes. */
const origin = new URL('http://docker');

/** The engine refused a request, gave an unexpected response or could not be reached. */
export class EngineError extends Error {
  override readonly name = 'EngineError';
  /** HTTP status of the refusal; undefined if there was none. */
  readonly status: number | undefined;
  /** The engine's own words, or those of the system, without this program's around them. */
  readonly reason: string;

  constructor(message: string, more: ErrorOptions & { status?: number; reason?: string } = {}) {
    super(message, more);
    this.status = more.status;
    this.reason = more.reason ?? message;
  }
}

/**
 * Awaits `work` and ignores errors with these statuses, where nothing was left to do (304 in that state already, 404
 * gone).
 */
export async function unlessStatus(work: Promise<unknown>, ...statuses: number[]): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (!(error instanceof EngineError) || !statuses.includes(error.status ?? 0)) throw error;
  }
}

export interface EngineApiInit {
  /** Path of the engine's socket; with an `agent`, only the engine's name in messages. */
  socketPath: string;
  /** Makes the connections to an engine on another machine. */
  agent?: Agent;
  /** Time limit for a request with its response; for a stream, until it is open. None by default. */
  timeoutMs?: number;
  answerBytesMax?: number;
}

export interface EngineRequest {
  /** An array is a repeated parameter, and any other object is sent as JSON. */
  query?: object | undefined;
  json?: unknown;
  /** A tar archive as the body. */
  archive?: Uint8Array | NodeJS.ReadableStream;
  headers?: Record<string, string>;
  signal?: AbortSignal | undefined;
  answerBytesMax?: number;
}

/** A method and a path without the version, such as `GET /info`. */
export type Route = `${'GET' | 'POST' | 'PUT' | 'DELETE'} /${string}`;

/** Sends a prepared request, and reads its response. */
type Exchange<T> = (options: RequestOptions) => Promise<T>;

/**
 * The client of the Docker Engine API, for the command line and for nodes. It reads no environment and follows no
 * redirect. All methods throw `EngineError`.
 */
export class EngineApi {
  readonly #init: EngineApiInit;
  /** Undefined until it is negotiated. */
  #version: Promise<string> | undefined;

  constructor(init: EngineApiInit) {
    this.#init = init;
  }

  /** The version of the API that the engine and this program both support, such as `1.44`. */
  version(signal?: AbortSignal): Promise<string> {
    this.#version ??= this.ping(signal).then(
      (newest = versionMax) => (isOlder(newest, versionMax) ? newest : versionMax),
      (error: EngineError) => {
        // A proxy in front of the engine may refuse this path alone.
        if (error.status !== undefined) return versionMax;
        throw error;
      },
    );
    return this.#version;
  }

  /** Asks for the only path that needs no version. Returns the newest version that the engine supports, if it says. */
  ping(signal?: AbortSignal): Promise<string | undefined> {
    return this.#exchange('GET /_ping', '', { signal }, async (options) => {
      const response = await this.#respond(options);
      await this.#read(response);
      return response.headers['api-version']?.toString();
    });
  }

  /** Returns the JSON of the response, unchecked; undefined if it has no body. */
  json<T = unknown>(route: Route, request: EngineRequest = {}): Promise<T> {
    return this.#inVersion(route, request, async (options) => {
      const text = String(await this.#read(await this.#respond(options), request.answerBytesMax));
      return (text.trim() === '' ? undefined : JSON.parse(text)) as T;
    });
  }

  /** For a request whose response says nothing beyond its status. The body may be no JSON: Podman answers `OK`. */
  async send(route: Route, request: EngineRequest = {}): Promise<void> {
    await this.#inVersion(route, request, async (options) => this.#read(await this.#respond(options)));
  }

  stream(route: Route, request: EngineRequest = {}): Promise<IncomingMessage> {
    return this.#inVersion(route, request, (options) => this.#respond(options));
  }

  /** Turns the connection of a request into a plain one in both directions. */
  upgrade(route: Route, query: object): Promise<Duplex> {
    return this.#inVersion(route, { query, headers: { connection: 'Upgrade', upgrade: 'tcp' } }, (options) => {
      const { promise, resolve, reject } = Promise.withResolvers<Duplex>();
      const prepare = (request: ClientRequest): void => {
        request.once('upgrade', (_response, socket, head) => {
          if (head.byteLength > 0) socket.unshift(head);
          resolve(socket);
        });
      };
      sendRequest(origin, { ...options, prepare })
        .then((response) => this.#refusal(response))
        .then(reject, reject);
      return promise;
    });
  }

  /**
   * Sends a request in a version that the engine supports. Another engine may listen on the socket by now: if it
   * refuses the version, the request is repeated once with the version that the refusal names.
   */
  async #inVersion<T>(route: Route, request: EngineRequest, exchange: Exchange<T>): Promise<T> {
    const version = this.version();
    try {
      return await this.#exchange(route, `/v${await version}`, request, exchange);
    } catch (error) {
      const { status, reason } = error as EngineError;
      // After a failed connection another engine may listen there, so the version is negotiated again.
      if (status === undefined && this.#version === version) this.#version = undefined;
      const spoken = /client version \S+ is too (?:old|new)\D*(\d+\.\d+)/i.exec(reason)?.[1];
      if (spoken === undefined) throw error;
      this.#version = Promise.resolve(spoken);
      // An archive that is a stream is used up.
      if (request.archive !== undefined) throw error;
      return this.#exchange(route, `/v${spoken}`, request, exchange);
    }
  }

  async #exchange<T>(route: Route, prefix: string, request: EngineRequest, exchange: Exchange<T>): Promise<T> {
    const { socketPath, agent = false, timeoutMs } = this.#init;
    const { query, json, archive, signal } = request;
    const [method, path] = route.split(/ (.*)/s);
    const late = new AbortController();
    using _timer = timeoutMs === undefined ? undefined : setTimeout(() => late.abort(), timeoutMs);
    try {
      return await exchange({
        socketPath,
        agent,
        method,
        path: `${prefix}${path}${queryText(query)}`,
        headers: { 'content-type': archive ? 'application/x-tar' : 'application/json', ...request.headers },
        body: archive ?? (json === undefined ? undefined : JSON.stringify(json)),
        signal: signal === undefined ? late.signal : AbortSignal.any([signal, late.signal]),
      });
    } catch (error) {
      if (late.signal.aborted) throw new EngineError(`the container engine does not answer within ${timeoutMs} ms`);
      if (error instanceof EngineError) throw error;
      const cause = error as Error;
      throw new EngineError(describeFailure(cause, socketPath), { reason: cause.message, cause });
    }
  }

  async #respond(options: RequestOptions): Promise<IncomingMessage> {
    const response = await sendRequest(origin, options);
    const { statusCode: status = 0 } = response;
    if (status >= 200 && status <= 299) return response;
    throw await this.#refusal(response);
  }

  async #refusal(response: IncomingMessage): Promise<EngineError> {
    const { statusCode: status = 0 } = response;
    const reason = messageIn(String(await this.#read(response))).trim();
    const message = `the container engine refuses (${status}): ${reason.slice(0, messageLengthMax)}`;
    return new EngineError(message, { status, reason });
  }

  #read(response: IncomingMessage, bytesMax = this.#init.answerBytesMax ?? Number.POSITIVE_INFINITY): Promise<Buffer> {
    return readBody(response, bytesMax, () => new EngineError(`it answers with more than ${bytesMax} bytes`));
  }
}

function queryText(query: object = {}): string {
  const parameters = Object.entries(query).flatMap(([name, given]) =>
    [given ?? []].flat().map((value) => [name, typeof value === 'object' ? JSON.stringify(value) : String(value)]),
  );
  return parameters.length === 0 ? '' : `?${new URLSearchParams(parameters as [string, string][])}`;
}

function describeFailure({ code, message }: NodeJS.ErrnoException, socketPath: string): string {
  if (code === 'ENOENT' || code === 'ECONNREFUSED')
    return `the container engine is gone: nothing listens at ${socketPath}`;
  if (code === 'EACCES') return `this user may not use the container engine at ${socketPath}`;
  if (code === 'ECONNRESET' || code === 'EPIPE') return 'the container engine ended the connection';
  return `the container engine sent an invalid answer: ${message.slice(0, messageLengthMax)}`;
}

/** The `message` of an engine's refusal. Any other body is quoted as it is. */
function messageIn(body: string): string {
  try {
    const { message } = JSON.parse(body) as { message?: unknown };
    return typeof message === 'string' ? message : body;
  } catch {
    return body;
  }
}

/** Whether one version of the API is older than another. */
const isOlder = (version: string, other: string): boolean => {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [majorOther = 0, minorOther = 0] = other.split('.').map(Number);
  return major === majorOther ? minor < minorOther : major < majorOther;
};

/** The tag of a frame is the number of its stream, followed by three zeros. */
const streamsByTag = new Map<number, 'output' | 'errors'>([
  [0x01_00_00_00, 'output'],
  [0x02_00_00_00, 'errors'],
]);

/**
 * Separates the standard output and the error stream of a container without a terminal, which arrive as frames on one
 * connection. Data is passed on as it arrives. `push` throws `RangeError` for an invalid header.
 */
export class OutputFrames extends FrameScanner {
  readonly #listeners: Record<'output' | 'errors', (chunk: Buffer) => void>;
  #stream: 'output' | 'errors' = 'output';

  constructor(listeners: Record<'output' | 'errors', (chunk: Buffer) => void>) {
    super(4);
    this.#listeners = listeners;
  }

  protected onHeader(length: number, tag: number): void {
    const stream = streamsByTag.get(tag);
    const hex = (number: number): string => number.toString(16).padStart(8, '0');
    if (stream === undefined) throw new RangeError(`no frame begins with ${hex(tag)}${hex(length)}`);
    this.#stream = stream;
  }

  protected onPart({ buffer, byteOffset, byteLength }: Uint8Array): void {
    if (byteLength > 0) this.#listeners[this.#stream](Buffer.from(buffer, byteOffset, byteLength));
  }
}
