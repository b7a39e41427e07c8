// Server-sent events (WHATWG HTML, section 9.2).
import type { ServerResponse } from 'node:http';

/**
 * Without these headers proxies delay events: nginx buffers a response unless `X-Accel-Buffering` is `no`, and others
 * buffer it in order to compress it.
 */
export const streamHeaders = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
};

/** Tells a client that it is connected before there is an event. */
export const greeting = ': conclave\n\n';
/** The same for a stream that a browser resumes, which it then does after 1 s instead of up to 5 s. */
export const resumableGreeting = ': conclave\nretry: 1000\n\n';

/** Formats an event. Each line of `data` becomes a `data` line of the same event. */
export function eventText(data: string, event?: string, id?: number): string {
  const head = `${id === undefined ? '' : `id: ${id}\n`}${event === undefined ? '' : `event: ${event}\n`}`;
  return `${head}data: ${data.replace(/\r\n|\r|\n/g, '\ndata: ')}\n\n`;
}

export interface SseWriterOptions {
  /** A comment goes out this often, so that both ends notice a dead connection. */
  heartbeatMs: number;
  /** A reader that takes nothing for this long is disconnected; by default never. */
  stalledMsMax?: number;
  /** Called before each heartbeat; may end the stream. */
  onBeat?(): void;
  /** Called once, when the connection is closed or lost. */
  onClose?(): void;
}

/** Writes events and heartbeats to a response. Whatever is written after its end is dropped. */
export class SseWriter {
  readonly #response: ServerResponse;
  readonly #stalledMsMax: number | undefined;
  #stalled: NodeJS.Timeout | undefined;

  constructor(response: ServerResponse, headers: Record<string, string>, options: SseWriterOptions) {
    this.#response = response;
    this.#stalledMsMax = options.stalledMsMax;
    // The client may have disconnected while its request was checked. No event `close` follows then.
    if (response.destroyed) {
      if (options.onClose !== undefined) queueMicrotask(options.onClose);
      return;
    }
    const heartbeat = setInterval(() => {
      options.onBeat?.();
      if (!this.isBlocked) this.write(': still here\n\n');
    }, options.heartbeatMs).unref();
    response.on('error', () => response.destroy());
    response.on('drain', () => this.#unstall());
    response.once('close', () => {
      clearInterval(heartbeat);
      this.#unstall();
      options.onClose?.();
    });
    response.writeHead(200, { ...headers, ...streamHeaders });
  }

  get isOpen(): boolean {
    return !this.#response.writableEnded && !this.#response.destroyed;
  }

  /** Whether the reader has yet to take what was written. */
  get isBlocked(): boolean {
    return this.#response.writableNeedDrain;
  }

  write(text: string): void {
    if (!this.isOpen || this.#response.write(text) || this.#stalledMsMax === undefined) return;
    this.#stalled ??= setTimeout(() => this.destroy(), this.#stalledMsMax).unref();
  }

  /** Writes, and resolves when the reader can take more or is gone. */
  async send(text: string): Promise<void> {
    this.write(text);
    if (!this.isBlocked) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#response.on('drain', resolve).on('close', resolve);
    await promise;
    this.#response.off('drain', resolve).off('close', resolve);
  }

  end(text = ''): void {
    if (this.isOpen) this.#response.end(text);
  }

  destroy(): void {
    this.#response.destroy();
  }

  #unstall(): void {
    clearTimeout(this.#stalled);
    this.#stalled = undefined;
  }
}
