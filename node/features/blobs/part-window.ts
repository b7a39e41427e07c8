import { errors } from '../../kernel/model/errors.ts';

/** The time limit of a request to a shard. Its wait for capacity counts only while the shard answers nothing. */
export const ttlMs = 30_000;
/** A request with less time left fails without being sent. */
const ttlMsMin = 1_000;
/** Below the 16 MiB that may wait for one connection, and for one agent at its host. */
const bytesMax = 15 * 1024 * 1024;
/** The time that fewer bytes take on a slow link is lost in the jitter. */
const sampleBytesMin = 64 * 1024;
/** Older measurements are invalid: the shard may have moved, or other nodes may use the link now. */
const measuredForMs = 1_000;
/** The shortest ping counts for this long. A shard that has moved further away looks slow until then. */
const shortestPingForMs = 60_000;

export interface PartWindowInit {
  /** The window before any answer, and on the slowest link. One request is sent even if it is larger. */
  bytesMin: number;
  /** Time by which a request may take longer than a ping. */
  queueMs: number;
  /** The most requests in flight for one blob. */
  requestsOfBlobMax: number;
}

export interface PartWindowPorts {
  /** A monotonic clock. */
  monotonicMs(): number;
  /** Sends the shard a small request with a small answer, and rejects unless that comes soon. */
  ping(): Promise<unknown>;
}

export interface PartRequest {
  /** The size of the request, or of its expected answer. */
  bytes: number;
  /** Resolves with the bytes that it has really carried. */
  send(withinMs: number): Promise<number>;
}

/** The requests of one blob. */
interface Transfer {
  unsent: PartRequest[];
  inFlight: number;
  beganMs: number;
  resolve(): void;
  reject(error: unknown): void;
}

/**
 * Limits the bytes of parts in flight in one direction between this node and one shard, for all blobs together. The window
 * begins small. It then has what the link carries in a round trip and `queueMs`, judged by how much longer parts take than a
 * ping: a distant link is not taken for a slow one. Windows that share a link see the same delay, and shrink.
 */
export class PartWindow {
  readonly #init: PartWindowInit;
  readonly #ports: PartWindowPorts;
  /** One entry for each caller. A transfer goes to the end after each request, so blobs take turns. */
  readonly #waiting = new Set<Transfer>();
  #sizeBytes = 0;
  #inFlightBytes = 0;
  /** The sum over all answered requests. */
  #answeredBytes = 0;
  #answeredMs = Number.NEGATIVE_INFINITY;
  #roundTripMs = 0;
  /** Longer pings have waited in a queue, for example behind the parts of other nodes. */
  #shortestPing = { tookMs: Number.POSITIVE_INFINITY, sentMs: 0 };
  #pingedMs = Number.NEGATIVE_INFINITY;
  /** The shortest time that a part has taken since the ping. */
  #quickestMs: number | undefined;

  constructor(init: PartWindowInit, ports: PartWindowPorts) {
    this.#init = init;
    this.#ports = ports;
  }

  /** Whether a request of this size would be sent at once. */
  hasCapacity(bytes: number): boolean {
    return this.#waiting.size === 0 && this.#fits(bytes);
  }

  #fits(bytes: number): boolean {
    if (this.#inFlightBytes === 0) return true;
    // While the round-trip time is unknown, high latency looks like low bandwidth. The window drains for a new ping.
    if (this.#roundTripMs === 0 && this.#ports.monotonicMs() - this.#pingedMs >= measuredForMs) return false;
    return this.#inFlightBytes + bytes <= Math.max(this.#init.bytesMin, this.#sizeBytes);
  }

  /** Sends the requests of one blob in their order. Rejects with the first failure, and sends no further request then. */
  send(requests: readonly PartRequest[]): Promise<void> {
    if (requests.length === 0) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const beganMs = this.#ports.monotonicMs();
      this.#waiting.add({ unsent: [...requests], inFlight: 0, beganMs, resolve, reject });
      this.#serve();
    });
  }

  #enqueue(transfer: Transfer): void {
    if (transfer.unsent.length > 0 && transfer.inFlight < this.#init.requestsOfBlobMax) this.#waiting.add(transfer);
  }

  #serve(): void {
    for (const transfer of this.#waiting) {
      const withinMs = Math.floor(ttlMs - (this.#ports.monotonicMs() - Math.max(transfer.beganMs, this.#answeredMs)));
      if (withinMs < ttlMsMin) {
        this.#fail(transfer, errors.deadlineExceeded({ what: 'The transfer of the blob', ttlMs }));
        continue;
      }
      const [request] = transfer.unsent;
      if (request === undefined || !this.#fits(request.bytes)) return;
      transfer.unsent.shift();
      transfer.inFlight += 1;
      this.#waiting.delete(transfer);
      this.#enqueue(transfer);
      void this.#sendNow(transfer, request, withinMs);
    }
  }

  async #sendNow(transfer: Transfer, { bytes, send }: PartRequest, withinMs: number): Promise<void> {
    const sentMs = this.#ports.monotonicMs();
    const answeredBytesBefore = this.#answeredBytes;
    if (this.#inFlightBytes === 0) this.#renew(sentMs);
    this.#inFlightBytes += bytes;
    try {
      const carriedBytes = await send(withinMs);
      this.#answeredBytes += carriedBytes;
      this.#answeredMs = this.#ports.monotonicMs();
      this.#resize(this.#answeredBytes - answeredBytesBefore, this.#answeredMs - sentMs);
      // The ping may have waited in a queue, and no part was sent with it that could show that.
      if (this.#quickestMs === undefined && this.#inFlightBytes === bytes) this.#roundTripMs = 0;
      transfer.inFlight -= 1;
      if (transfer.inFlight + transfer.unsent.length === 0) transfer.resolve();
      this.#enqueue(transfer);
    } catch (error) {
      this.#sizeBytes = 0;
      this.#fail(transfer, error);
    }
    this.#inFlightBytes -= bytes;
    this.#serve();
  }

  #fail(transfer: Transfer, error: unknown): void {
    this.#waiting.delete(transfer);
    transfer.unsent = [];
    transfer.reject(error);
  }

  /** Called while no part is in flight, which would delay the ping. */
  #renew(nowMs: number): void {
    if (nowMs - this.#answeredMs >= measuredForMs) this.#sizeBytes = 0;
    if (nowMs - this.#pingedMs < measuredForMs) return;
    this.#pingedMs = nowMs;
    this.#roundTripMs = 0;
    this.#quickestMs = undefined;
    const onAnswer = (): void => {
      const tookMs = this.#ports.monotonicMs() - nowMs;
      const shortest = this.#shortestPing;
      if (tookMs <= shortest.tookMs || nowMs - shortest.sentMs > shortestPingForMs)
        this.#shortestPing = { tookMs, sentMs: nowMs };
      this.#roundTripMs = this.#shortestPing.tookMs;
    };
    // The part that follows the ping reports a failure.
    this.#ports.ping().then(onAnswer, () => {});
  }

  /** `bytes`: what was answered while one request took `tookMs`, with that request. */
  #resize(bytes: number, tookMs: number): void {
    // A ping that took clearly longer than a part has waited in a queue.
    if (tookMs < 0.9 * this.#roundTripMs) this.#roundTripMs = 0;
    if (bytes < sampleBytesMin) {
      this.#sizeBytes = 0;
      return;
    }
    // If a part is quicker than the earlier ones, those have waited in a queue, and so has the ping before them.
    const quickestMs = this.#quickestMs ?? tookMs;
    this.#roundTripMs = Math.max(0, this.#roundTripMs - Math.max(0, quickestMs - tookMs));
    this.#quickestMs = Math.min(quickestMs, tookMs);
    const bytesPerMs = bytes / Math.max(1, tookMs - this.#roundTripMs);
    this.#sizeBytes = Math.min(bytesMax, bytesPerMs * (this.#roundTripMs + this.#init.queueMs));
  }
}
