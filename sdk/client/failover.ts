import { Connection, type HttpRequest, pause, type ServerEvent, Silence, type Transport } from './connection.ts';
import { ConclaveError, refusalOf } from './errors.ts';
import { TimedIds } from './timed-ids.ts';

export interface Call {
  method: string;
  /** Below `/api/v1`. */
  path: string;
  /** Bytes are sent as they are, anything else as JSON. A function is called for each attempt. */
  body?: unknown;
  headers?: Record<string, string>;
  /** The `Idempotency-Key` of all attempts. */
  id?: string | undefined;
  /** How long the node may be silent on purpose. */
  waitMs?: number | undefined;
  /** How long the call is tried, in place of the client's `timeoutMs`. */
  withinMs?: number | undefined;
  signal?: AbortSignal | undefined;
}

/** What the attempts of a call have shown so far. */
export class Attempts {
  readonly call: Call;
  readonly asked = new Set<string>();
  /** The nodes whose certificate was refused. */
  readonly untrusted = new Set<string>();
  failures = 0;
  /** How many of the failures were a `Silence`, and how many a refused token. */
  silences = 0;
  unauthorized = 0;
  /** Why the last attempt failed. */
  error: unknown;
  /** The `Retry-After` of the last attempt. */
  retryAfter: string | undefined;
  /** The last of the errors that was a refusal. */
  refusal: ConclaveError | undefined;
  /** Whether an attempt that was to be repeated may have changed something. */
  isUnsure = false;
  readonly #endMs: number;

  constructor(call: Call, withinMs: number) {
    this.call = call;
    this.#endMs = performance.now() + withinMs;
  }

  /** The time until the call is given up; negative after that. */
  leftMs(nowMs = performance.now()): number {
    return this.#endMs - nowMs;
  }

  add(error: unknown, connection?: Connection): void {
    this.failures += 1;
    this.error = error;
    this.retryAfter = connection?.header('retry-after');
    if (connection !== undefined) this.asked.add(connection.node);
    if (error instanceof Silence) this.silences += 1;
    if (!(error instanceof ConclaveError)) return;
    this.refusal = error;
    if (error.status === 401) this.unauthorized += 1;
    if (error.code === 'untrusted' && connection !== undefined) this.untrusted.add(connection.node);
  }
}

/** How a call goes on after a failed attempt. */
export interface Retry {
  /** Whether the attempt may have been carried out. */
  mayHaveHappened: boolean;
  /** The node, or with `pausesAll` any node, is not asked again before this time has passed. */
  pauseMs: number;
  pausesAll: boolean;
  /** Whether other calls stay at the node. */
  keepsNode: boolean;
}

export interface FailoverInit {
  addresses: readonly string[];
  transport: Transport;
  /** How long a call is tried again while no node serves it. */
  timeoutMs: number;
  /** A node that sends nothing of a response for this long is left for another one. */
  silenceMs: number;
}

const nodesMax = 100;

/**
 * Asks the node that answered last, and the others in turn when that one fails. A subclass has the policy: a program
 * (`Nodes`) waits out more than a person at the command line does, and each is told of a failure in its own terms.
 */
export abstract class Failover {
  readonly addresses: readonly string[];
  readonly timeoutMs: number;
  readonly silenceMs: number;
  readonly ids = new TimedIds();
  readonly #transport: Transport;
  #current = 0;

  constructor({ addresses, transport, timeoutMs, silenceMs }: FailoverInit) {
    this.addresses = addresses.slice(0, nodesMax);
    this.timeoutMs = timeoutMs;
    this.silenceMs = silenceMs;
    this.#transport = transport;
  }

  /** Builds the request for one attempt. */
  protected abstract requestOf(call: Call): Promise<HttpRequest>;

  /** The time limit for the head of the response to the next attempt. */
  protected abstract answerWithinMs(attempts: Attempts): number;

  /** Whether another attempt may end otherwise than with this refusal. Failures without a response are always retried. */
  protected abstract isRetried(refusal: ConclaveError, attempts: Attempts): boolean;

  protected abstract retryOf(attempts: Attempts, leftMs: number): Retry;

  /** The error of a call that was refused for good, or whose time is up. */
  protected abstract errorOf(attempts: Attempts): Error;

  /** The node for the next attempt, given the one whose turn it is. */
  protected async choose(inTurn: string): Promise<string> {
    return inTurn;
  }

  protected connect(node: string, signal: AbortSignal | undefined): Connection {
    return new Connection(node, this.silenceMs, signal);
  }

  /** Several calls may report the same node, and only the first one moves on. */
  protected leave(node: string): void {
    if (this.addresses[this.#current] === node) this.#current = (this.#current + 1) % this.addresses.length;
  }

  /** The address of the node that gets the next request. */
  address(): Promise<string> {
    return this.#choose(this.#next(new Map()));
  }

  /** Tries a call until `read` has got through a response. */
  send<T>(call: Call, read: (connection: Connection) => Promise<T>): Promise<T> {
    return this.#open(call, (connection) => read(connection).finally(connection.close));
  }

  /**
   * Follows a stream of server-sent events from whatever node answers, until the event `over`. `resume` gives the call for
   * each connection. `take` gets heartbeats, too: it returns what is to be yielded, or throws to leave the node.
   */
  async *events<T>(
    resume: () => Call,
    take: (event: ServerEvent, node: string) => T | undefined,
  ): AsyncGenerator<T, void, undefined> {
    let outage: Attempts | undefined;
    for (;;) {
      const call = resume();
      const connection = await this.#open(call, withEvents);
      let failure: unknown = new Error(`the stream of ${connection.node} ended early`);
      let count = 0;
      try {
        for await (const event of connection.events()) {
          if (event.event === 'over') return;
          const item = take(event, connection.node);
          if (item !== undefined) yield item;
          call.signal?.throwIfAborted();
          // The greeting alone does not show that the stream works.
          if (item !== undefined || ++count > 1) outage = undefined;
        }
      } catch (error) {
        failure = error;
      } finally {
        connection.close();
      }
      call.signal?.throwIfAborted();
      outage ??= new Attempts(call, this.timeoutMs);
      outage.add(failure, connection);
      // A token that has expired meanwhile is renewed by the next request, or refused there.
      const isFinal = failure instanceof ConclaveError && failure.status !== 401 && this.#isFinal(outage);
      if (isFinal || (outage.failures > 1 && outage.leftMs() < 0)) throw this.errorOf(outage);
      this.leave(connection.node);
      await pause(this.retryOf(outage, Number.POSITIVE_INFINITY).pauseMs, call.signal);
    }
  }

  /** Leaves the connection of the successful attempt open. */
  async #open<T>(call: Call, read: (connection: Connection) => Promise<T>): Promise<T> {
    const attempts = new Attempts(call, call.withinMs ?? this.timeoutMs + (call.waitMs ?? 0));
    const notBeforeMs = new Map<string, number>();
    for (let node = this.#next(notBeforeMs); ;) {
      node = await this.#choose(node);
      const request = await this.#request(attempts);
      const connection = this.connect(node, call.signal);
      try {
        await connection.open(this.#transport, `/api/v1${call.path}`, request, this.answerWithinMs(attempts));
        return await read(connection);
      } catch (error) {
        connection.close();
        call.signal?.throwIfAborted();
        attempts.add(error, connection);
      } finally {
        this.ids.note(connection.header('date'));
      }
      if (this.#isFinal(attempts)) throw this.errorOf(attempts);
      const nowMs = performance.now();
      const leftMs = attempts.leftMs(nowMs);
      const { mayHaveHappened, pauseMs, pausesAll, keepsNode } = this.retryOf(attempts, leftMs);
      attempts.isUnsure ||= call.method !== 'GET' && mayHaveHappened;
      for (const each of pausesAll ? this.addresses : [node]) notBeforeMs.set(each, nowMs + pauseMs);
      if (!keepsNode) this.leave(node);
      node = this.#next(notBeforeMs);
      if (!keepsNode) this.#current = this.addresses.indexOf(node);
      const nextMs = Math.max(notBeforeMs.get(node) ?? 0, nowMs);
      if (nextMs > nowMs + leftMs) throw this.errorOf(attempts);
      await pause(nextMs - nowMs, call.signal);
    }
  }

  async #request(attempts: Attempts): Promise<HttpRequest> {
    const { call } = attempts;
    try {
      const request = await this.requestOf(typeof call.body === 'function' ? { ...call, body: call.body() } : call);
      return { ...request, headers: { ...request.headers, ...call.headers } };
    } catch (error) {
      if (!(error instanceof ConclaveError)) throw error;
      attempts.add(error);
      throw this.errorOf(attempts);
    }
  }

  #isFinal(attempts: Attempts): boolean {
    const { error, untrusted } = attempts;
    if (!(error instanceof ConclaveError)) return false;
    if (error.code === 'untrusted') return this.addresses.every((node) => untrusted.has(node));
    return !this.isRetried(error, attempts);
  }

  async #choose(inTurn: string): Promise<string> {
    const node = await this.choose(inTurn);
    if (node !== inTurn) this.#current = this.addresses.indexOf(node);
    return node;
  }

  /** The first node, from the present one, of those that may be asked soonest. */
  #next(notBeforeMs: ReadonlyMap<string, number>): string {
    const nowMs = performance.now();
    const readyMs = (node: string): number => Math.max(nowMs, notBeforeMs.get(node) ?? 0);
    const inTurn = [...this.addresses.slice(this.#current), ...this.addresses.slice(0, this.#current)];
    return inTurn.reduce((best, each) => (readyMs(each) < readyMs(best) ? each : best), inTurn[0] ?? '');
  }
}

async function withEvents(connection: Connection): Promise<Connection> {
  if (connection.header('content-type')?.startsWith('text/event-stream')) return connection;
  throw refusalOf(connection.status, '', connection.node);
}
