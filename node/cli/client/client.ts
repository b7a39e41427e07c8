import { randomUUID } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import type { ErrorBody } from '../../core/model/errors.ts';
import { parseExactly } from '../../core/primitives/exact-json.ts';
import { homeDirectory, openHome } from '../local-cluster/home.ts';
import { trustHome } from '../local-cluster/home-certificate.ts';
import {
  type HttpRequest,
  openRequest,
  probe,
  readBytes,
  readServerEvents,
  readText,
} from '../local-cluster/http-request.ts';
import { signer } from '../local-cluster/token.ts';
import { CertificateRefused, trustAdvice } from '../local-cluster/trust.ts';
import { CallRefused, ClusterUnreachable } from '../output/command-error.ts';
import { readAddresses, readToken } from './access.ts';
import { localAddresses } from './local-addresses.ts';
import { trustMembers } from './member-trust.ts';

export interface ClientOptions {
  /** The cluster's name. */
  name: string;
  /** Addresses of nodes, separated by commas. Default: all nodes that `up` started. */
  admin?: string | undefined;
  token?: string | undefined;
  /** Time limit for retries, s. */
  timeout?: number | undefined;
}

export interface ClientTimes {
  /** Time limit for retries. */
  giveUpAfterMs: number;
  /** Interval between health checks of a node that works on a request. */
  watchIntervalMs: number;
  /** Time limit for a health or readiness check; a node that exceeds it is skipped. */
  probeTimeoutMs: number;
  /** Pause between two tries. */
  pauseMs: number;
}

const timesDefault: ClientTimes = {
  giveUpAfterMs: 15_000,
  watchIntervalMs: 1_000,
  probeTimeoutMs: 1_500,
  pauseMs: 150,
};
/** Grace period beyond the time after which a node gives up by itself. */
const answerGraceMs = 5_000;
/** Time limit for an answer from the leader. An election mostly takes less. */
const leaderWithinMs = 1_500;
const apiBase = '/api/v1';
const base = `${apiBase}/cluster`;
/**
 * Statuses that are retried. 408: the node had just closed the connection; 429: the node says when it may have
 * capacity.
 */
const retriedStatus = new Set([408, 429, 502, 503]);
const adminsMax = 100;
/** A node that sends nothing of a download for this long is taken for frozen. */
const silenceMsMax = 60_000;

/** What to do when no node answers. */
const startNodes = '"conclave up" starts those that are down.';
const checkAddresses = 'Check the address, and whether the nodes run there.';
const timeWasUp = 'the time limit was reached; --timeout allows more';

/** Returns the addresses of `--admin` or CONCLAVE_ADMIN, if the user gave any. Throws `UsageError`. */
export function givenAddresses({ admin }: Pick<ClientOptions, 'admin'>): string[] | undefined {
  // An empty variable is as good as none.
  const given = admin ?? (process.env['CONCLAVE_ADMIN'] || undefined);
  return given === undefined ? undefined : readAddresses(given);
}

/** An answer that is not parsed. */
export interface RawAnswer {
  headers: IncomingHttpHeaders;
  bytes: Buffer;
}

interface Call {
  method: string;
  /** Path from the root of the server. */
  path: string;
  /** Body of the request: bytes are sent unchanged, everything else as JSON. */
  body: unknown;
  /** Time that the node may work on the request, ms. */
  workMs: number;
  /** Time limit for retries where it differs from the usual one, ms. */
  withinMs?: number;
  /** Requests the answer as a stream, and receives the events before its end. */
  onEvent?: OnTaskEvent;
  /** Ends a try early. */
  signal?: AbortSignal | undefined;
}

/**
 * Talks to a cluster through any of its nodes, and switches to another node when one does not answer or cannot serve
 * now. Every try of a call carries the same idempotency key, so that a retry does not repeat an earlier try.
 */
export class Client {
  readonly #admins: readonly string[];
  readonly #token: () => Promise<string>;
  readonly #times: ClientTimes;
  readonly #advice: string;
  #current: number | undefined;
  /** Index of the node that has just failed. Another node is chosen if there is one. */
  #failedIndex: number | undefined;

  /**
   * `admins`: at least one address. `token`: a long-lived token, or a function that returns a valid one. `advice`: what
   * the user can do when no node answers.
   */
  constructor(
    admins: readonly string[],
    token: string | (() => Promise<string>),
    times: Partial<ClientTimes> = {},
    advice = startNodes,
  ) {
    this.#admins = admins.slice(0, adminsMax);
    this.#token = typeof token === 'string' ? async () => token : token;
    this.#times = { ...timesDefault, ...times };
    this.#advice = advice;
  }

  /**
   * Finds the nodes and the key for tokens. Throws `ClusterUnreachable` when the cluster is unknown, `UsageError` for
   * an invalid address, `FleetError` when there is no key.
   */
  static async open({ name, admin, token, timeout }: ClientOptions): Promise<Client> {
    const addresses = givenAddresses({ admin });
    const givenToken = token ?? (process.env['CONCLAVE_TOKEN'] || undefined);
    const home = openHome(homeDirectory(name));
    const bearer = givenToken === undefined ? await signer(home) : readToken(givenToken);
    const times = timeout === undefined ? {} : { giveUpAfterMs: timeout * 1_000 };
    const isHttps = (await trustHome(home.directory)) !== undefined;
    if (addresses !== undefined) {
      await trustMembers(home, () => localAddresses(name, isHttps));
      return new Client(addresses, bearer, times, checkAddresses);
    }
    const own = await localAddresses(name, isHttps);
    await trustMembers(home, async () => own);
    return new Client(own, bearer, times);
  }

  /** The addresses that this client asks. */
  get addresses(): readonly string[] {
    return this.#admins;
  }

  /** A token that is valid now. */
  token(): Promise<string> {
    return this.#token();
  }

  /** Returns a client with the same token that asks other addresses. */
  at(admins: readonly string[], times: Partial<ClientTimes> = {}): Client {
    return new Client(admins, this.#token, { ...this.#times, ...times }, this.#advice);
  }

  /** Returns a client for the same nodes with another token. */
  withToken(token: string): Client {
    return new Client(this.#admins, token, this.#times, this.#advice);
  }

  /** Sends one GET to one node, without a retry. `path` begins at the root of the server. */
  getOnce(admin: string, path: string, withinMs: number, signal?: AbortSignal): Promise<RawAnswer> {
    return this.#try(admin, { method: 'GET', path, body: undefined, workMs: 0, signal }, randomUUID(), withinMs);
  }

  /** The address of the node that gets the next request. */
  address(): Promise<string> {
    return this.#choose();
  }

  get<T>(path: string): Promise<T> {
    return this.#json({ method: 'GET', path: base + path, body: undefined, workMs: 0 });
  }

  /** Asks the leader, which knows more than other nodes, and asks any node when the leader does not answer soon. */
  async getFromLeader<T>(path: string): Promise<T> {
    const { giveUpAfterMs } = this.#times;
    const whole = `${base}${path}${path.includes('?') ? '&' : '?'}consistency=leader`;
    const withinMs = Math.min(leaderWithinMs, giveUpAfterMs);
    const fromLeader = this.#json<T>({ method: 'GET', path: whole, body: undefined, workMs: 0, withinMs });
    return fromLeader.catch(() => this.get(path));
  }

  /** `workMs`: how long the node may need, when that is longer than the time limit for retries. */
  post<T>(path: string, body: unknown, workMs = 0): Promise<T> {
    return this.#json({ method: 'POST', path: base + path, body, workMs });
  }

  /**
   * Like `post`, and passes on the task's progress. When a node is lost, another one takes over and the progress is
   * repeated.
   */
  follow<T>(path: string, body: unknown, workMs: number, onEvent: OnTaskEvent): Promise<T> {
    return this.#json({ method: 'POST', path: base + path, body, workMs, onEvent });
  }

  put<T>(path: string, body: unknown): Promise<T> {
    return this.#json({ method: 'PUT', path: base + path, body, workMs: 0 });
  }

  delete<T>(path: string): Promise<T> {
    return this.#json({ method: 'DELETE', path: base + path, body: undefined, workMs: 0 });
  }

  /** `path` is relative to `/api/v1`. */
  api<T>(method: string, path: string, body?: unknown, workMs = 0): Promise<T> {
    return this.#json({ method, path: apiBase + path, body, workMs });
  }

  /** `path` is relative to `/api/v1/kv`. */
  kv(method: 'GET' | 'PUT' | 'DELETE', path: string, body?: Uint8Array): Promise<RawAnswer> {
    return this.#call({ method, path: `${apiBase}/kv${path}`, body, workMs: 0 });
  }

  async #json<T>(call: Call): Promise<T> {
    const text = (await this.#call(call)).bytes.toString('utf8');
    try {
      return parseExactly(text) as T;
    } catch {
      throw noNode(this.#admins[this.#current ?? 0] ?? '', 200);
    }
  }

  /**
   * Passes the answer of a node to `use` as a stream. When the node dies, another node takes over, with the headers of
   * that moment, until `signal` is aborted. Throws `ClusterUnreachable` when no node answers for long enough.
   */
  async stream(
    path: string,
    headers: () => Record<string, string>,
    use: (answer: IncomingMessage) => Promise<void>,
    signal: AbortSignal,
    root: typeof base | typeof apiBase = base,
  ): Promise<void> {
    let lostMs = performance.now();
    while (!signal.aborted) {
      const admin = await this.#choose();
      let failure: Error = new Error('the stream ended');
      try {
        await this.#whileAlive(admin, signal, async (alive) => {
          const answer = await openRequest(`${admin}${root}${path}`, {
            headers: { ...(await this.#headers()), ...headers() },
            signal: alive,
          });
          if (answer.statusCode !== 200) throw refusalOf(answer.statusCode ?? 0, await readText(answer), admin);
          try {
            await use(answer);
          } finally {
            lostMs = performance.now();
          }
        });
      } catch (error) {
        failure = error as Error;
        if (error instanceof CallRefused && !retriedCode(error)) throw error;
      }
      if (signal.aborted) return;
      if (performance.now() - lostMs > this.#times.giveUpAfterMs) throw this.#inTheEnd(failure);
      this.#passOver();
      await delay(this.#times.pauseMs, undefined, { signal }).catch(() => {});
    }
  }

  /**
   * The answer to a POST as a stream, from one node that is ready. Nothing is repeated, since the caller uses the bytes
   * as they come.
   */
  async *download(path: string, body: unknown, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const admin = await this.#choose();
    const headers = { ...(await this.#headers()), 'content-type': 'application/json' };
    const silent = new AbortController();
    // Only the node's silence counts, not the time that the caller takes for a piece.
    const watch = () => setTimeout(() => silent.abort(), silenceMsMax);
    let timer = watch();
    try {
      const request = {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
        signal: AbortSignal.any([signal, silent.signal]),
      };
      const answer = await openRequest(`${admin}${base}${path}`, request).catch((error: Error) => {
        throw this.#inTheEnd(error);
      });
      if (answer.statusCode !== 200) throw refusalOf(answer.statusCode ?? 0, await readText(answer), admin);
      for await (const piece of answer) {
        clearTimeout(timer);
        yield piece;
        timer = watch();
      }
    } catch (error) {
      throw codeOf(error as Error) === 'ECONNRESET' ? new Error(`the answer of ${admin} broke off`) : error;
    } finally {
      clearTimeout(timer);
    }
  }

  async #call(call: Call): Promise<RawAnswer> {
    const { giveUpAfterMs, pauseMs } = this.#times;
    const deadlineMs = performance.now() + Math.max(call.withinMs ?? giveUpAfterMs, call.workMs);
    const key = randomUUID();
    /** Whether a try that may have reached a node got no answer. */
    let lost = false;
    let refused: CallRefused | undefined;
    const untrusted = new Set<string>();
    for (;;) {
      const admin = await this.#choose();
      let failure: Error;
      try {
        return await this.#try(admin, call, key, Math.max(deadlineMs - performance.now(), 0) + answerGraceMs);
      } catch (error) {
        failure = error as Error;
      }
      if (failure instanceof CallRefused) {
        // The try whose answer was lost has already deleted the object.
        if (lost && hasDeleted(call, failure)) {
          return { headers: {}, bytes: Buffer.from(JSON.stringify(failure.body.details)) };
        }
        if (lost && call.method !== 'GET' && failure.body.code in ownDoing) throw uncertain(failure);
        if (!retriedCode(failure)) throw failure;
        refused = failure;
      } else lost ||= !wasNeverSent(failure);
      if (failure instanceof CertificateRefused) untrusted.add(admin);
      // After the deadline, a node's earlier refusal says more than the time-out of the last try.
      if (performance.now() >= deadlineMs || untrusted.size === this.#admins.length) {
        const last = wasCutShort(failure) ? (refused ?? failure) : failure;
        throw this.#inTheEnd(last, lost && call.method !== 'GET');
      }
      this.#passOver();
      await delay(Math.min(pauseAfter(failure) ?? pauseMs, Math.max(0, deadlineMs - performance.now())));
    }
  }

  async #try(admin: string, call: Call, key: string, withinMs: number): Promise<RawAnswer> {
    const { method, path, body, onEvent } = call;
    const headers: Record<string, string> = { ...(await this.#headers()), 'idempotency-key': key };
    const isBytes = body instanceof Uint8Array;
    if (body !== undefined) headers['content-type'] = isBytes ? 'application/octet-stream' : 'application/json';
    const timeout = AbortSignal.timeout(Math.ceil(withinMs));
    return this.#whileAlive(admin, call.signal ? AbortSignal.any([timeout, call.signal]) : timeout, async (signal) => {
      const request: HttpRequest = {
        method,
        headers,
        signal,
        ...(body !== undefined && { body: isBytes ? body : JSON.stringify(body) }),
      };
      if (onEvent !== undefined) headers['accept'] = 'text/event-stream';
      const answer = await openRequest(`${admin}${path}`, request);
      if (onEvent !== undefined && answer.statusCode === 200) return await lastOf(answer, onEvent, admin);
      const bytes = await readBytes(answer);
      const status = answer.statusCode ?? 0;
      if (status < 200 || status > 299) throw refusalOf(status, bytes.toString('utf8'), admin);
      return { headers: answer.headers, bytes };
    });
  }

  /**
   * Runs `work` while the node passes health checks. A frozen process keeps its connections open, so only a check finds
   * it.
   */
  async #whileAlive<T>(admin: string, outer: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const ended = new AbortController();
    const dead = new AbortController();
    const watch = async (): Promise<void> => {
      for (;;) {
        await delay(this.#times.watchIntervalMs, undefined, { signal: ended.signal });
        const lives = await probe(`${admin}/health/live`, this.#times.probeTimeoutMs).catch(() => 0);
        if (lives === 0) dead.abort();
      }
    };
    watch().catch(() => {});
    try {
      return await work(AbortSignal.any([outer, dead.signal]));
    } catch (error) {
      throw dead.signal.aborted ? new Error(`${admin} stopped answering`) : error;
    } finally {
      ended.abort();
    }
  }

  /** Chooses the node that served last, else the first other node that is ready, else the next in turn. */
  async #choose(): Promise<string> {
    const count = this.#admins.length;
    if (this.#failedIndex !== undefined || this.#current === undefined) {
      const next = ((this.#failedIndex ?? -1) + 1) % count;
      this.#current = count === 1 ? 0 : ((await this.#firstReady()) ?? next);
      this.#failedIndex = undefined;
    }
    return this.#admins[this.#current] ?? '';
  }

  async #firstReady(): Promise<number | undefined> {
    const probes = this.#admins.map(async (admin, index) => {
      if (index === this.#failedIndex) throw new Error('skipped');
      if ((await probe(`${admin}/health/ready`, this.#times.probeTimeoutMs)) !== 200) throw new Error('not ready');
      return index;
    });
    return Promise.any(probes).catch(() => undefined);
  }

  #passOver(): void {
    this.#failedIndex = this.#current;
  }

  async #headers(): Promise<Record<string, string>> {
    return { authorization: `Bearer ${await this.#token()}` };
  }

  #inTheEnd(failure: Error, isUnsure = false): Error {
    if (failure instanceof CallRefused) return isUnsure ? uncertain(failure) : failure;
    const effect = isUnsure ? 'It is not known whether the request took effect' : 'Nothing was changed';
    if (failure instanceof CertificateRefused)
      return new ClusterUnreachable(`The connection is not trusted: ${failure.message}. ${effect}. ${trustAdvice}`);
    const admins = this.#admins.join(', ');
    // The nodes may be up and busy: the advice to start them would mislead.
    if (wasCutShort(failure))
      return new ClusterUnreachable(`No answer came from ${admins} (${timeWasUp}). ${effect}. The nodes may be busy.`);
    const code = codeOf(failure);
    const cause = code ?? failure.message;
    const mayNeedTls = code === 'ECONNRESET' && this.#admins.some((admin) => admin.startsWith('http:'));
    const why =
      code === 'EPROTO'
        ? 'no TLS there: try http://'
        : `${cause}${mayNeedTls ? '; if the node has HTTPS, use https://' : ''}`;
    return new ClusterUnreachable(`No node answers at ${admins} (${why}). ${effect}. ${this.#advice}`);
  }
}

const codeOf = (failure: Error): string | undefined => (failure as NodeJS.ErrnoException).code;

/** Whether the request cannot have reached a server. */
const wasNeverSent = (failure: Error): boolean =>
  ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'EHOSTUNREACH', 'ENETUNREACH', 'ETIMEDOUT', 'ECERTIFICATE'].includes(
    codeOf(failure) ?? '',
  );

/** Whether the time limit ended the try before there was an answer. */
const wasCutShort = (failure: Error): boolean => codeOf(failure) === 'ABORT_ERR' || failure.name === 'TimeoutError';

/** Error codes for the deletion of an object that is already deleted, by kind of object. */
const goneCodes: Readonly<Record<string, string>> = {
  agents: 'agentUnknown',
  groups: 'groupUnknown',
  forks: 'forkUnknown',
};

function hasDeleted({ method, path }: Call, { body }: CallRefused): boolean {
  const [kind = ''] = (path.split('?')[0] ?? '').split('/').slice(-2);
  return method === 'DELETE' && goneCodes[kind] === body.code;
}

/** A cut line is the same on every node, and only the first error knows whether the request had reached the site. */
const retriedCode = ({ status, body }: CallRefused): boolean =>
  retriedStatus.has(status) && body.code !== 'siteUnreachable';

/** Returns the time after which an overloaded node may have capacity, ms; undefined for other failures. */
function pauseAfter(failure: Error): number | undefined {
  if (!(failure instanceof CallRefused) || failure.status !== 429) return undefined;
  const { retry_after_ms: ms } = failure.body.details;
  return typeof ms === 'number' ? ms : 1_000;
}

/**
 * Receives the events before the answer: `progress` with a report of the task, `dropped` with the number of lost
 * reports.
 */
export type OnTaskEvent = (event: 'progress' | 'dropped', value: unknown) => void;

/** Reads events up to the answer. Throws `CallRefused` when the answer is an error, and `Error` when there is none. */
async function lastOf(answer: IncomingMessage, onEvent: OnTaskEvent, admin: string): Promise<RawAnswer> {
  let last: { event: string; data: string } | undefined;
  await readServerEvents(answer, ({ event = '', data }) => {
    if (event === 'progress' || event === 'dropped') onEvent(event, parseExactly(data));
    else last = { event, data };
  });
  if (last === undefined) throw new Error('the answer broke off');
  if (last.event !== 'result') throw refusalOf((JSON.parse(last.data) as { status: number }).status, last.data, admin);
  return { headers: answer.headers, bytes: Buffer.from(last.data) };
}

/** Refusals that the try with the lost answer may have caused itself → the object that shows whether it did. */
const ownDoing: Readonly<Record<string, string>> = {
  groupChanged: 'group',
  agentNotStuck: 'agent',
  checkpointChanged: 'agent',
  migrationUnknown: 'agent',
  rolloutUnknown: 'type',
};

function uncertain({ body }: CallRefused): CallRefused {
  const what = ownDoing[body.code];
  const message =
    `The answer to one try was lost, and another was refused: ${body.message} It is not known whether the first one took effect. ` +
    (what === undefined ? 'Check the present state before you decide again.' : `Check the ${what} and decide again.`);
  return new CallRefused({ code: 'outcomeUnknown', message, details: body.details }, 504);
}

function refusalOf(status: number, text: string, admin: string): CallRefused {
  try {
    const { error } = JSON.parse(text) as { error?: ErrorBody };
    if (typeof error?.code === 'string' && typeof error.message === 'string') return new CallRefused(error, status);
  } catch {
    // The answer comes from a proxy or from another program at that address.
  }
  return noNode(admin, status);
}

function noNode(admin: string, status: number): CallRefused {
  const message = `${admin} answered with status ${status}, but not as a Conclave node does. Check which program listens there.`;
  return new CallRefused({ code: 'internal', message, details: {} }, status);
}
