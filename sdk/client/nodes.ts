import { strictJson } from '../flow/json.ts';
import { Connection, type Fetch, pause } from './connection.ts';
import { ConclaveError, errorOfCall, refusalOf, safeToRepeat } from './errors.ts';

export interface ConnectOptions {
  /** Addresses of nodes, or of a load balancer: a list, or one text with commas. */
  nodes: string | readonly string[];
  /** A function is called before each try, so it can renew the token. */
  token: string | (() => string | Promise<string>);
  /** How long a call is tried again while no node serves it; a minute by default. */
  timeoutMs?: number | undefined;
  /** A node that sends nothing for this long is left for another one; 15 s by default. Streams have a heartbeat of 5 s. */
  silenceMs?: number | undefined;
  fetch?: Fetch | undefined;
}

export interface Call {
  method: string;
  /** Below `/api/v1`. */
  path: string;
  /** Bytes are sent as they are, anything else as JSON. A function is called for each try. */
  body?: unknown;
  /** The `Idempotency-Key` of all tries. */
  id?: string | undefined;
  /** How long the node may be silent on purpose. */
  waitMs?: number | undefined;
  /** How long the call is tried, in place of the client's `timeoutMs`. */
  withinMs?: number | undefined;
  signal?: AbortSignal | undefined;
}

const nodesMax = 100;
const pauseMs = { min: 50, max: 2_000 };
/** Every call of the client may be repeated, so this includes the answers whose outcome is unknown. */
const retriedStatuses = [408, 429, 502, 503, 504];
/** Other nodes would say the same. */
const finalCodes = ['flowsNotReady', 'siteUnreachable'];

export const isRetried = ({ status, code }: ConclaveError): boolean =>
  retriedStatuses.includes(status) && !finalCodes.includes(code);

/** The code of the system, which `fetch` keeps in the cause of its error. */
const systemCodeOf = (error: unknown): string | undefined => {
  const { code, cause } = (error ?? {}) as { code?: string; cause?: { code?: string } };
  return cause?.code ?? code;
};

/** Whether a try that is repeated may have been carried out. A proxy may fail after it has passed the request on. */
const mayHaveHappened = (error: unknown): boolean =>
  error instanceof ConclaveError
    ? error.status === 504 || error.code === 'auditMissing' || (error.code === 'notANode' && error.status >= 500)
    : systemCodeOf(error) !== 'ECONNREFUSED';

/** Grows with the failures. The random part keeps clients that lost the same node from coming back together. */
export const backoffMs = (failures: number): number =>
  Math.min(pauseMs.max, pauseMs.min * 2 ** failures) * (0.5 + Math.random() / 2);

/** `randomUUID` is missing on pages without HTTPS. */
export const newId = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');

function addressesOf(given: ConnectOptions['nodes']): string[] {
  const parts = (typeof given === 'string' ? given.split(',') : (given ?? [])).map((part) => part.trim());
  const nodes = parts.filter((part) => part !== '').map((part) => part.replace(/\/+$/, ''));
  if (nodes.length > 0 && nodes.every((node) => /^https?:\/\/[^/]/i.test(node))) return nodes.slice(0, nodesMax);
  throw new ConclaveError('notConnected', 'Give "nodes" as addresses such as http://127.0.0.1:8000.');
}

/** RFC 9110, section 10.2.3: seconds, or a date. */
function retryAfterMs(response: Response): number | undefined {
  const text = response.headers.get('retry-after') ?? '';
  const ms = /^\d+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - Date.now();
  return ms >= 0 ? ms : undefined;
}

/** Why a try failed, and when its node may be asked again. */
interface Failed {
  error: unknown;
  afterMs?: number | undefined;
}

/** Asks the node that answered last, and the others in turn when that one fails. */
export class Nodes {
  readonly addresses: readonly string[];
  readonly timeoutMs: number;
  readonly silenceMs: number;
  readonly #token: ConnectOptions['token'];
  readonly #fetch: Fetch;
  #current = 0;

  constructor({ nodes, token, timeoutMs = 60_000, silenceMs = 15_000, fetch: own }: ConnectOptions) {
    this.addresses = addressesOf(nodes);
    this.timeoutMs = timeoutMs;
    this.silenceMs = silenceMs;
    this.#token = token;
    this.#fetch = own ?? ((url, init) => fetch(url, init));
  }

  /** Resolves with the JSON of the answer. */
  json<T>(call: Call): Promise<T> {
    return this.#ask(call, async (connection, { status }) => {
      const text = await connection.readAll(this.silenceMs);
      connection.close();
      try {
        return JSON.parse(text) as T;
      } catch {
        throw refusalOf(status, text, connection.node);
      }
    });
  }

  /** Resolves with a connection that has server-sent events. The caller closes it. */
  stream(call: Call): Promise<Connection> {
    return this.#ask(call, async (connection, { status, headers }) => {
      if (headers.get('content-type')?.startsWith('text/event-stream')) return connection;
      throw refusalOf(status, '', connection.node);
    });
  }

  /** Several calls may report the same node, and only the first one moves on. */
  leave(node: string): void {
    if (this.addresses[this.#current] === node) this.#current = (this.#current + 1) % this.addresses.length;
  }

  async #ask<T>(call: Call, use: (connection: Connection, response: Response) => Promise<T>): Promise<T> {
    const endMs = performance.now() + (call.withinMs ?? this.timeoutMs + (call.waitMs ?? 0));
    const notBeforeMs = new Map<string, number>();
    const untrusted = new Set<string>();
    const asked = new Set<string>();
    let patienceMs = this.silenceMs;
    let mayRenew = typeof this.#token === 'function';
    let refusal: ConclaveError | undefined;
    let isUnsure = false;
    const fail = (error: unknown): never => {
      throw error instanceof ConclaveError ? errorOfCall(error, call.id, isUnsure) : error;
    };
    for (let failures = 0, node = this.#next(notBeforeMs); ; failures++) {
      const init = await this.#initOf(call).catch(fail);
      const connection = new Connection(node, call.signal);
      const withinMs = (call.waitMs ?? 0) + patienceMs;
      asked.add(node);
      const tried = await this.#try(connection, call.path, init, withinMs, use);
      if ('value' in tried) return tried.value;
      connection.close();
      call.signal?.throwIfAborted();
      const { error, afterMs = backoffMs(Math.floor(failures / this.addresses.length)) } = tried;
      if (error instanceof ConclaveError) {
        const hasOthers = error.code === 'untrusted' && untrusted.add(node).size < this.addresses.length;
        if (error.status === 401 && mayRenew) mayRenew = false;
        else if (!isRetried(error) && !hasOthers) fail(error);
        refusal = error;
      }
      isUnsure ||= call.method !== 'GET' && mayHaveHappened(error);
      // A large body on a slow line gets through in the end.
      if (connection.isSilent && init.body !== undefined) patienceMs *= 2;
      // A write finds the queue of its agent full behind every node, but each node has its own room for readers.
      const isFull = error instanceof ConclaveError && error.status === 429;
      const isForAll = isFull && !(call.method === 'GET' && error.code === 'backlogFull');
      for (const each of isForAll ? this.addresses : [node]) notBeforeMs.set(each, performance.now() + afterMs);
      if (!isFull) this.leave(node);
      node = this.#next(notBeforeMs);
      // Other calls stay at a node that is only full, since it keeps the tasks of one key in order.
      if (!isFull) this.#current = this.addresses.indexOf(node);
      const nextMs = Math.max(notBeforeMs.get(node) ?? 0, performance.now());
      if (nextMs > endMs) fail(refusal ?? this.unreachable(call, error, [...asked]));
      await pause(Math.max(0, nextMs - performance.now()), call.signal);
    }
  }

  async #try<T>(
    connection: Connection,
    path: string,
    init: Parameters<Connection['open']>[2],
    withinMs: number,
    use: (connection: Connection, response: Response) => Promise<T>,
  ): Promise<{ value: T } | Failed> {
    try {
      const response = await connection.open(this.#fetch, `/api/v1${path}`, init, withinMs);
      if (response.ok) return { value: await use(connection, response) };
      const error = refusalOf(response.status, await connection.readAll(this.silenceMs), connection.node);
      // A proxy that says "0" must not make the client spin.
      return { error, afterMs: retryAfterMs(response) || undefined };
    } catch (error) {
      return { error };
    }
  }

  /** The first node, from the present one, of those that may be asked soonest. */
  #next(notBeforeMs: ReadonlyMap<string, number>): string {
    const nowMs = performance.now();
    const readyMs = (node: string): number => Math.max(nowMs, notBeforeMs.get(node) ?? 0);
    const inTurn = [...this.addresses.slice(this.#current), ...this.addresses.slice(0, this.#current)];
    return inTurn.reduce((best, each) => (readyMs(each) < readyMs(best) ? each : best));
  }

  async #initOf({ method, body: given, id }: Call): Promise<Parameters<Connection['open']>[2]> {
    const token = (typeof this.#token === 'function' ? await this.#token() : this.#token)?.trim();
    // The error of `fetch` would quote the token.
    if (!/^[\x21-\x7e]+$/.test(token ?? '')) {
      throw new ConclaveError('notConnected', 'The token is missing or has invalid characters. No request was sent.');
    }
    const headers = { authorization: `Bearer ${token}`, ...(id !== undefined && { 'idempotency-key': id }) };
    const body: unknown = typeof given === 'function' ? given() : given;
    if (body === undefined) return { method, headers };
    const isBytes = body instanceof Uint8Array;
    return {
      method,
      headers: { ...headers, 'content-type': isBytes ? 'application/octet-stream' : 'application/json' },
      body: isBytes ? (body as Uint8Array<ArrayBuffer>) : strictJson(body, 'The request'),
    };
  }

  unreachable({ method, id }: Pick<Call, 'method' | 'id'>, cause: unknown, asked = this.addresses): ConclaveError {
    const { message, cause: inner } = cause as { message: string; cause?: { code?: string } };
    const effect = method === 'GET' ? 'Nothing was changed' : `The request may have taken effect; ${safeToRepeat(id)}`;
    const text = `No node answers at ${asked.join(', ')} (${inner?.code ?? message}). ${effect}.`;
    return new ConclaveError('unreachable', text, { details: { ...(id !== undefined && { id }) }, cause });
  }
}
