import { createParser } from 'eventsource-parser';
import { refusalOf } from './errors.ts';

export interface HttpRequest {
  method: string;
  headers: Record<string, string>;
  body?: string | Uint8Array<ArrayBuffer>;
}

/** The part of `fetch` that the client uses. */
export type Fetch = (url: string, init: HttpRequest & { signal: AbortSignal }) => Promise<Response>;

interface BodyReader {
  read(): Promise<{ value?: Uint8Array | undefined }>;
}

/** The part of `Response` that the client uses. Node.js loads a whole HTTP client for the first `Response`. */
interface HttpResponse {
  status: number;
  headers: { get(name: string): string | null };
  body: { getReader(): BodyReader } | null;
}

/** A `Fetch`, or a lighter function in its place. */
export type Transport = (...args: Parameters<Fetch>) => Promise<HttpResponse>;

/** A server-sent event (WHATWG HTML, section 9.2). A heartbeat is an event whose fields are all empty. */
export interface ServerEvent {
  id: string;
  event: string;
  data: string;
}

/** Larger than the result of any task, which is the largest event. */
const eventLengthMax = 64 * 1024 * 1024;
/** A timer with a longer delay would fire at once. */
const delayMsMax = 2 ** 31 - 1;

/** Makes 128 random bits for an idempotency key. `randomUUID` is missing on pages without HTTPS. */
export const newId = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');

/** Builds a request to the API. `id` is its idempotency key. Bytes are sent as they are, any other body as JSON. */
export function requestOf(
  { method, id, body }: { method: string; id?: string | undefined; body?: unknown },
  token: string,
  stringify: (body: unknown) => string = JSON.stringify,
): HttpRequest {
  const headers = { authorization: `Bearer ${token}`, ...(id !== undefined && { 'idempotency-key': id }) };
  if (body === undefined) return { method, headers };
  const isBytes = body instanceof Uint8Array;
  return {
    method,
    headers: { ...headers, 'content-type': isBytes ? 'application/octet-stream' : 'application/json' },
    body: isBytes ? (body as Uint8Array<ArrayBuffer>) : stringify(body),
  };
}

/** Resolves after a time, or rejects with the reason of the signal. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = (): void => {
      clearTimeout(timer);
      reject(signal?.reason);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', abort);
      resolve();
    }, ms);
    signal?.addEventListener('abort', abort, { once: true });
  });
}

/** The node kept the client waiting for too long. */
export class Silence extends Error {}

/** One request to one node. A frozen node keeps its connections open, so each wait for the node has a time limit. */
export class Connection {
  readonly node: string;
  readonly #silenceMs: number;
  readonly #abort = new AbortController();
  readonly #outer: AbortSignal | undefined;
  #response: HttpResponse | undefined;
  #failure: Error | undefined;

  /** `silenceMs` limits each wait for a part of the response. The time that the reader takes for a part is not limited. */
  constructor(node: string, silenceMs: number, signal?: AbortSignal) {
    this.node = node;
    this.#silenceMs = silenceMs;
    this.#outer = signal;
    signal?.addEventListener('abort', this.close);
    if (signal?.aborted) this.close();
  }

  /** Aborted when the connection is closed. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** 0 until there is a response. */
  get status(): number {
    return this.#response?.status ?? 0;
  }

  header(name: string): string | undefined {
    return this.#response?.headers.get(name) ?? undefined;
  }

  /** Sends the request and waits for the head of the response. Throws `ConclaveError` unless its status is 2xx. */
  async open(transport: Transport, path: string, request: HttpRequest, withinMs = this.#silenceMs): Promise<void> {
    this.#response = await this.#within(withinMs, transport(this.node + path, { ...request, signal: this.signal }));
    if (this.status < 200 || this.status > 299) throw refusalOf(this.status, await this.text(), this.node);
  }

  async *chunks(): AsyncGenerator<Uint8Array, void, undefined> {
    const reader = this.#response?.body?.getReader();
    while (reader !== undefined) {
      const { value } = await this.#within(this.#silenceMs, reader.read());
      if (value === undefined) return;
      yield value;
    }
  }

  async text(): Promise<string> {
    const decoder = new TextDecoder();
    let text = '';
    for await (const chunk of this.chunks()) text += decoder.decode(chunk, { stream: true });
    return text;
  }

  /** Throws `notANode` if the response is no JSON. */
  async json<T>(parse: (text: string) => unknown = JSON.parse): Promise<T> {
    const text = await this.text();
    try {
      return parse(text) as T;
    } catch {
      throw refusalOf(this.status, '', this.node);
    }
  }

  /** Reads server-sent events. Throws the `ConclaveError` of an event `error`, with which a node ends a stream. */
  async *events(): AsyncGenerator<ServerEvent, void, undefined> {
    const decoder = new TextDecoder();
    const events: ServerEvent[] = [];
    const parser = createParser({
      onEvent: ({ id = '', event = '', data }) => events.push({ id, event, data }),
      onComment: () => events.push({ id: '', event: '', data: '' }),
      maxBufferSize: eventLengthMax,
    });
    for await (const chunk of this.chunks()) {
      parser.feed(decoder.decode(chunk, { stream: true }));
      for (const each of events.splice(0)) {
        if (each.event === 'error') throw refusalOf(JSON.parse(each.data).status, each.data, this.node);
        yield each;
      }
    }
  }

  readonly close = (): void => {
    this.#outer?.removeEventListener('abort', this.close);
    this.#abort.abort();
  };

  /** Closes the connection, and makes the wait for the node fail with `failure`. */
  fail(failure: Error): void {
    this.#failure ??= failure;
    this.close();
  }

  async #within<T>(ms: number, waiting: Promise<T>): Promise<T> {
    const giveUp = (): void => this.fail(new Silence(`${this.node} was silent for ${Math.round(ms)} ms`));
    const timer = setTimeout(giveUp, Math.min(ms, delayMsMax));
    try {
      return await waiting;
    } catch (error) {
      throw this.#failure ?? error;
    } finally {
      clearTimeout(timer);
    }
  }
}
