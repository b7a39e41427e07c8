import { randomUUID } from 'node:crypto';
import { Connection, type HttpRequest, pause, requestOf, Silence } from '../../../sdk/client/connection.ts';
import { ConclaveError } from '../../../sdk/client/errors.ts';
import { Attempts, type Call, Failover, type Retry } from '../../../sdk/client/failover.ts';
import type { ErrorCode } from '../../kernel/model/errors.ts';
import { parseExactly } from '../../lib/json.ts';
import { homeDirectory, openHome } from '../local-cluster/home.ts';
import { trustHome } from '../local-cluster/home-certificate.ts';
import { checkedTransport, probe, readBytes } from '../local-cluster/http-request.ts';
import { signer } from '../local-cluster/token.ts';
import { trustAdvice } from '../local-cluster/trust.ts';
import { CallRefused, ClusterUnreachable } from '../output/command-error.ts';
import { readAddresses, readToken } from './access.ts';
import { checkProtocolAt } from './greeting.ts';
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
  /** Pause between two attempts. */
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
const base = '/cluster';
/**
 * Statuses that are retried. 408: the node had just closed the connection; 429: the node says when it may have
 * capacity.
 */
const retriedStatus = new Set([408, 429, 502, 503]);
/** A node that sends nothing of an answer for this long is taken for frozen. */
const silenceMs = 60_000;
const transport = checkedTransport();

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
  header(name: string): string | undefined;
  bytes: Buffer;
}

/**
 * The SDK's client with the policy of the command line, whose user waits: it asks nodes that say they are ready, finds a
 * frozen one by health checks, and reports an unknown outcome instead of repeating the call. Throws `CallRefused` and
 * `ClusterUnreachable`.
 */
export class Client extends Failover {
  readonly #token: () => Promise<string>;
  readonly #times: ClientTimes;
  readonly #advice: string;
  /** The node that gets requests until it fails. */
  #chosen: string | undefined;
  /** The node that failed last. Another one is chosen if there is one. */
  #failed: string | undefined;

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
    const allTimes = { ...timesDefault, ...times };
    super({ addresses: admins, transport, timeoutMs: allTimes.giveUpAfterMs, silenceMs });
    this.#token = typeof token === 'string' ? async () => token : token;
    this.#times = allTimes;
    this.#advice = advice;
  }

  /**
   * Finds the nodes and the key for tokens. Throws `ClusterUnreachable` when the cluster is unknown, `UsageError` for
   * an invalid address, `FleetError` when there is no key or the nodes speak another protocol version.
   */
  static async open(options: ClientOptions): Promise<Client> {
    const client = await Client.openAnyRelease(options);
    await checkProtocolAt(client.addresses, options.name);
    return client;
  }

  /** Like `open`, for a command that also works with nodes of another protocol version. */
  static async openAnyRelease({ name, admin, token, timeout }: ClientOptions): Promise<Client> {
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
    return new Client(this.addresses, token, this.#times, this.#advice);
  }

  /** Sends one GET to one node, without a retry. `path` begins at the root of the server. */
  async getOnce(admin: string, path: string, withinMs: number, signal?: AbortSignal): Promise<RawAnswer> {
    const timeout = AbortSignal.timeout(Math.ceil(withinMs));
    const connection = this.connect(admin, signal ? AbortSignal.any([timeout, signal]) : timeout);
    try {
      await connection.open(transport, path, await this.requestOf({ method: 'GET', path }));
      return await readRaw(connection);
    } catch (error) {
      throw isRefusal(error) ? refusedBy(error) : error;
    } finally {
      connection.close();
    }
  }

  /** An id for a task of several agents. It cannot be replaced if only some refuse it as expired, so a node is asked first. */
  async idByNodeClock(): Promise<string> {
    const answer = await this.getOnce(await this.address(), '/health/live', this.#times.probeTimeoutMs).catch(() => {});
    this.ids.note(answer?.header('date'));
    return this.ids.next();
  }

  get<T>(path: string): Promise<T> {
    return this.api('GET', base + path);
  }

  /** Asks the leader, which knows more than other nodes, and asks any node when the leader does not answer soon. */
  getFromLeader<T>(path: string): Promise<T> {
    const whole = `${base}${path}${path.includes('?') ? '&' : '?'}consistency=leader`;
    const withinMs = Math.min(leaderWithinMs, this.timeoutMs);
    return this.#call({ method: 'GET', path: whole, withinMs }, readJson<T>).catch(() => this.get(path));
  }

  /** `workMs`: how long the node may need, when that is longer than the time limit for retries. */
  post<T>(path: string, body: unknown, workMs = 0): Promise<T> {
    return this.api('POST', base + path, body, workMs);
  }

  /**
   * Like `post`, and passes on the task's progress. When a node is lost, another one takes over and the progress is
   * repeated.
   */
  follow<T>(path: string, body: unknown, workMs: number, onEvent: OnTaskEvent): Promise<T> {
    const headers = { accept: 'text/event-stream' };
    const call = { method: 'POST', path: base + path, body, headers, withinMs: Math.max(this.timeoutMs, workMs) };
    return this.#call(call, async (connection) => {
      for await (const { event, data } of connection.events()) {
        if (event === 'result') return parseExactly(data) as T;
        if (event === 'progress' || event === 'dropped') onEvent(event, parseExactly(data));
      }
      throw new Error('the answer broke off');
    });
  }

  put<T>(path: string, body: unknown): Promise<T> {
    return this.api('PUT', base + path, body);
  }

  delete<T>(path: string): Promise<T> {
    return this.api('DELETE', base + path);
  }

  /** `path` is relative to `/api/v1`. */
  api<T>(method: string, path: string, body?: unknown, workMs = 0): Promise<T> {
    const withinMs = Math.max(this.timeoutMs, workMs);
    return this.#call({ method, path, body, withinMs }, readJson<T>).catch((error: unknown) => {
      if (error instanceof AlreadyDeleted) return error.body.details as T;
      throw error;
    });
  }

  /** `path` is relative to `/api/v1/kv`. */
  kv(method: 'GET' | 'PUT' | 'DELETE', path: string, body?: Uint8Array): Promise<RawAnswer> {
    return this.#call({ method, path: `/kv${path}`, body }, readRaw);
  }

  /**
   * Passes on the JSON of the cluster's events after the log index that `since` returns, until `signal` is aborted. When
   * the node is lost, another one takes over.
   */
  async followEvents(
    query: string,
    since: () => number | undefined,
    take: (json: string) => void,
    signal: AbortSignal,
  ) {
    const path = `${base}/events${query}`;
    const resume = (): Call => ({ method: 'GET', path, headers: { 'last-event-id': String(since()) }, signal });
    try {
      for await (const json of this.events(resume, ({ data }) => data || undefined)) take(json);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /**
   * The answer to a POST as a stream, from one node that is ready. Nothing is repeated, since the caller uses the bytes
   * as they come.
   */
  async *download(path: string, body: unknown, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const call = { method: 'POST', path: `/api/v1${base}${path}`, body };
    const request = await this.requestOf(call);
    const connection = new Connection(await this.address(), silenceMs, signal);
    try {
      await connection.open(transport, call.path, request).catch((error: unknown) => {
        const attempts = new Attempts(call, 0);
        attempts.add(error);
        throw this.errorOf(attempts);
      });
      yield* connection.chunks();
    } catch (error) {
      throw codeOf(error) === 'ECONNRESET' ? new Error(`the answer of ${connection.node} broke off`) : error;
    } finally {
      connection.close();
    }
  }

  /** Every attempt carries the same idempotency key, so that a retry does not repeat the effect of an earlier attempt. */
  #call<T>(call: Call, read: (connection: Connection) => Promise<T>): Promise<T> {
    return this.send({ ...call, id: randomUUID() }, read);
  }

  protected async requestOf(call: Call): Promise<HttpRequest> {
    return requestOf(call, await this.#token());
  }

  protected answerWithinMs(attempts: Attempts): number {
    return Math.max(attempts.leftMs(), 0) + answerGraceMs;
  }

  /** A cut link is the same on every node, and only the first error knows whether the request had reached the site. */
  protected isRetried({ status, code }: ConclaveError): boolean {
    return retriedStatus.has(status) && code !== 'siteUnreachable';
  }

  /** The last attempt is made when the time limit is reached. */
  protected retryOf({ error }: Attempts, leftMs: number): Retry {
    return {
      mayHaveHappened: !(error instanceof ConclaveError) && !neverSentCodes.has(codeOf(error) ?? ''),
      pauseMs: Math.min(pauseAfter(error) ?? this.#times.pauseMs, Math.max(0, leftMs)),
      pausesAll: true,
      keepsNode: false,
    };
  }

  protected errorOf({ call, error, refusal, isUnsure }: Attempts): Error {
    // After the time limit, a node's earlier refusal says more than the silence of the last attempt.
    const failure = error instanceof Silence && isRefusal(refusal) ? refusal : (error as Error);
    if (!isRefusal(failure)) return this.#unreachable(failure, isUnsure);
    const refused = refusedBy(failure);
    if (!isUnsure) return refused;
    refused.mayHaveHappened = true;
    if (hasDeleted(call, failure)) return new AlreadyDeleted(refused.body, refused.status);
    return failure.code in ownDoing || this.isRetried(failure) ? uncertain(refused) : refused;
  }

  /** Chooses the node that served last, else the first other node that is ready, else the next in turn. */
  protected override async choose(inTurn: string): Promise<string> {
    this.#chosen ??= this.addresses.length === 1 ? inTurn : await this.#firstReady().catch(() => inTurn);
    return this.#chosen;
  }

  #firstReady(): Promise<string> {
    const others = this.addresses.filter((admin) => admin !== this.#failed);
    const probes = others.map(async (admin) => {
      if ((await probe(`${admin}/health/ready`, this.#times.probeTimeoutMs)) !== 200) throw new Error('not ready');
      return admin;
    });
    return Promise.any(probes);
  }

  protected override leave(admin: string): void {
    super.leave(admin);
    this.#failed = admin;
    if (this.#chosen === admin) this.#chosen = undefined;
  }

  /** A frozen process keeps its connections open, so only a health check finds it before the time limit. */
  protected override connect(admin: string, signal: AbortSignal | undefined): Connection {
    const connection = super.connect(admin, signal);
    const watch = async (): Promise<void> => {
      do await pause(this.#times.watchIntervalMs, connection.signal);
      while (await probe(`${admin}/health/live`, this.#times.probeTimeoutMs).catch(() => 0));
      connection.fail(new Error(`${admin} stopped answering`));
    };
    watch().catch(() => {});
    return connection;
  }

  #unreachable(failure: Error, isUnsure: boolean): ClusterUnreachable {
    const effect = isUnsure ? 'It is not known whether the request took effect' : 'Nothing was changed';
    if (failure instanceof ConclaveError) {
      const { message } = failure.cause as Error;
      return new ClusterUnreachable(`The connection is not trusted: ${message}. ${effect}. ${trustAdvice}`);
    }
    const admins = this.addresses.join(', ');
    // The nodes may be up and busy: the advice to start them would mislead.
    if (failure instanceof Silence)
      return new ClusterUnreachable(`No answer came from ${admins} (${timeWasUp}). ${effect}. The nodes may be busy.`);
    const code = codeOf(failure);
    const cause = code ?? failure.message;
    const mayNeedTls = code === 'ECONNRESET' && this.addresses.some((admin) => admin.startsWith('http:'));
    const why =
      code === 'EPROTO'
        ? 'no TLS there: try http://'
        : `${cause}${mayNeedTls ? '; if the node has HTTPS, use https://' : ''}`;
    return new ClusterUnreachable(`No node answers at ${admins} (${why}). ${effect}. ${this.#advice}`);
  }
}

const readJson = <T>(connection: Connection): Promise<T> => connection.json(parseExactly);

const readRaw = async (connection: Connection): Promise<RawAnswer> => ({
  header: (name) => connection.header(name),
  bytes: await readBytes(connection.chunks()),
});

/** Whether a server has answered. A refused certificate is the only other `ConclaveError` here. */
const isRefusal = (error: unknown): error is ConclaveError & { code: ErrorCode | 'notANode' } =>
  error instanceof ConclaveError && error.code !== 'untrusted';

const refusedBy = ({ code, message, details, status }: ConclaveError): CallRefused =>
  new CallRefused({ code: code === 'notANode' ? 'internal' : (code as ErrorCode), message, details }, status);

const codeOf = (failure: unknown): string | undefined => (failure as NodeJS.ErrnoException).code;

/** Errors with which a request cannot have reached a server. */
const neverSentCodes = new Set(['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'EHOSTUNREACH', 'ENETUNREACH', 'ETIMEDOUT']);

/** For `TimedIds.use`. `code`: how a node refuses an id that is too old. */
export const wasNeverRun =
  (code: string) =>
  (error: unknown): boolean =>
    error instanceof CallRefused &&
    error.body.code === code &&
    !error.mayHaveHappened &&
    error.body.details['may_have_happened'] !== true;

/** The attempt whose answer was lost has deleted the object, so the deletion has succeeded. */
class AlreadyDeleted extends CallRefused {}

/** Error codes for the deletion of an object that is already deleted, by kind of object. */
const goneCodes: Readonly<Record<string, string>> = {
  agents: 'agentUnknown',
  groups: 'groupUnknown',
  forks: 'forkUnknown',
};

function hasDeleted({ method, path }: Call, { code }: ConclaveError): boolean {
  const [kind = ''] = (path.split('?')[0] ?? '').split('/').slice(-2);
  return method === 'DELETE' && goneCodes[kind] === code;
}

/** Returns the time after which an overloaded node may have capacity, ms; undefined for other failures. */
function pauseAfter(failure: unknown): number | undefined {
  if (!(failure instanceof ConclaveError) || failure.status !== 429) return undefined;
  const { retry_after_ms: ms } = failure.details;
  return typeof ms === 'number' ? ms : 1_000;
}

/**
 * Receives the events before the answer: `progress` with a report of the task, `dropped` with the number of lost
 * reports.
 */
export type OnTaskEvent = (event: 'progress' | 'dropped', value: unknown) => void;

/** Refusals that the attempt with the lost answer may have caused itself → the object that shows whether it did. */
const ownDoing: Readonly<Record<string, string>> = {
  groupChanged: 'group',
  agentNotStuck: 'agent',
  checkpointChanged: 'agent',
  migrationUnknown: 'agent',
  idExpired: 'agent',
  rolloutUnknown: 'type',
};

function uncertain({ body }: CallRefused): CallRefused {
  const what = ownDoing[body.code];
  const message =
    `The answer to one try was lost, and another was refused: ${body.message} It is not known whether the first one took effect. ` +
    (what === undefined ? 'Check the present state before you decide again.' : `Check the ${what} and decide again.`);
  return new CallRefused({ code: 'outcomeUnknown', message, details: body.details }, 504);
}
