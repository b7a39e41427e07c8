/** The part of `fetch` that the client uses. */
export type Fetch = (
  url: string,
  init: {
    method: string;
    headers: Record<string, string>;
    body?: string | Uint8Array<ArrayBuffer>;
    signal: AbortSignal;
  },
) => Promise<Response>;

/** Resolves after a time, or rejects with the reason of the signal. */
export function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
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

/** One request to one node. A frozen node keeps its connections open, so each wait for the node has a time limit. */
export class Connection {
  readonly node: string;
  /** Whether the node has kept the client waiting for too long. */
  isSilent = false;
  readonly #abort = new AbortController();
  readonly #outer: AbortSignal | undefined;
  readonly #decoder = new TextDecoder();
  #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;

  constructor(node: string, signal: AbortSignal | undefined) {
    this.node = node;
    this.#outer = signal;
    signal?.addEventListener('abort', this.close);
    if (signal?.aborted) this.close();
  }

  /** Resolves with the head of the answer. */
  async open(fetch: Fetch, path: string, init: Omit<Parameters<Fetch>[1], 'signal'>, withinMs: number) {
    const response = await this.#within(withinMs, fetch(this.node + path, { ...init, signal: this.#abort.signal }));
    this.#reader = response.body?.getReader();
    return response;
  }

  /** The next text of the answer; undefined at its end. The time that the caller takes between two reads is not limited. */
  async read(withinMs: number): Promise<string | undefined> {
    const part = this.#reader && (await this.#within(withinMs, this.#reader.read()));
    return part?.value && this.#decoder.decode(part.value, { stream: true });
  }

  async readAll(silenceMs: number): Promise<string> {
    let text = '';
    for (let part = await this.read(silenceMs); part !== undefined; part = await this.read(silenceMs)) text += part;
    return text;
  }

  readonly close = (): void => {
    this.#outer?.removeEventListener('abort', this.close);
    this.#abort.abort();
  };

  async #within<T>(ms: number, waiting: Promise<T>): Promise<T> {
    const timer = setTimeout(() => {
      this.isSilent = true;
      this.close();
    }, ms);
    try {
      return await waiting;
    } catch (error) {
      throw this.isSilent ? new Error(`${this.node} was silent for ${Math.round(ms)} ms`) : error;
    } finally {
      clearTimeout(timer);
    }
  }
}
