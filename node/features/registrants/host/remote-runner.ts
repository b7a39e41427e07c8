import { createHmac } from 'node:crypto';
import type { WebSocket } from 'ws';
import { LineSplitter } from '../../../../sdk/flow/line-splitter.ts';
import { remoteStartMsMax } from '../../../agents/model/agent-type.ts';
import type { RemoteTarget } from '../../../agents/model/placement-target.ts';
import type { LineChannel, LineChannelEvents } from '../../../host/json-rpc/line-channel.ts';
import { LineRunner } from '../../../host/json-rpc/line-runner.ts';
import { isNotification, isRequest, readMessage } from '../../../host/json-rpc/process-protocol.ts';
import { defaultLineLimits, type LineLimits } from '../../../host/runner/line-limits.ts';
import type { OnReport, Runner, StartedInstance } from '../../../host/runner/ports.ts';
import type { GuardedClient } from './guarded-client.ts';

export type RemoteOrder = StartedInstance & { target: RemoteTarget };

/** How a node calls the registrants of one protocol. */
export interface Dialect {
  /**
   * Opens the channel of one instance. The runner sends it the JSON-RPC lines of a `process` agent, one request at a
   * time. `events` are called in a later turn, never from within `open` or `send`.
   */
  open(order: RemoteOrder, events: LineChannelEvents): LineChannel;
}

/** By protocol. */
export type Dialects = Record<string, Dialect>;

/** `describe`, and `init` or `restore`. */
const requestsOfStart = 2;

/**
 * One instance of an agent in a registrant. The sessions of an agent are ordered by epoch and then by number, and a
 * registrant serves only the latest one: so neither an old host nor a late or replayed call changes the agent there.
 *
 * Calls carry an HMAC with the registrant's secret. Signatures of the nodes would keep that secret out of the log, but
 * Python's standard library cannot check them. Answers are not signed; `https` covers them.
 */
export class Session {
  readonly #order: RemoteOrder;
  readonly #events: LineChannelEvents;
  readonly #path: string;
  readonly #over = new AbortController();
  #requests = 0;

  /** `number` grows with each session that this process opens. */
  constructor(order: RemoteOrder, number: number, events: LineChannelEvents) {
    const { agent, agentType: type, epoch, target } = order;
    const query = { type, container: target.registrant.id, epoch: String(epoch), session: String(number) };
    this.#order = order;
    this.#events = events;
    this.#path = `/agents/${encodeURIComponent(agent)}?${new URLSearchParams(query)}`;
  }

  get url(): string {
    return this.#order.target.registrant.url + this.#path;
  }

  /** Aborted when the session has ended. */
  get signal(): AbortSignal {
    return this.#over.signal;
  }

  /** The header by which a registrant knows a call of the cluster. The secret itself never travels to it. */
  signature(method: string, body = ''): Record<string, string> {
    const { secret } = this.#order.target.registrant;
    if (secret === undefined) return {};
    const signed = createHmac('sha256', secret).update(`${method} ${this.#path}\n`).update(body);
    return { 'conclave-signature': signed.digest('hex') };
  }

  onRequest(): void {
    this.#requests += 1;
  }

  onLine(line: string): void {
    if (!this.signal.aborted) this.#events.line(line);
  }

  /**
   * The registrant is gone, or has forgotten the session. It serves many agents, so the agent is not blamed, unless it
   * has done nothing since its start: a task that ends each session would otherwise be tried for ever.
   */
  lose(why: string): void {
    this.#break(why, this.#requests > requestsOfStart + 1);
  }

  /** The registrant has broken the protocol. */
  fail(why: string): void {
    this.#break(why, false);
  }

  #break(why: string, innocent: boolean): void {
    if (this.signal.aborted) return;
    this.end();
    this.#events.broken(`container ${this.#order.target.registrant.name}: ${why}`, innocent);
  }

  end(): void {
    this.#over.abort();
  }
}

/** Limits of the calls whose answer nobody waits for. */
const aside = { timeoutMs: 1_000, bytesMax: 4_096 };
const refusals: Readonly<Record<number, string>> = {
  401: 'it does not accept the signature of the call',
  404: 'it does not serve this type of agent',
  409: 'it has a later session of the agent',
  410: 'it has forgotten the agent',
};

/** A session over HTTP: each line is a `POST`, whose answer has the task's progress and calls to its store, and then the response. */
class HttpChannel implements LineChannel {
  readonly #client: GuardedClient;
  readonly #session: Session;
  readonly #lineBytesMax: number;
  unreadBytes = 0;

  constructor(client: GuardedClient, session: Session, lineBytesMax: number) {
    this.#client = client;
    this.#session = session;
    this.#lineBytesMax = lineBytesMax;
  }

  send(line: string): void {
    const lose = (error: Error): void => this.#session.lose(error.message);
    if (isRequest(line)) this.#ask(line).catch(lose);
    else if (isNotification(line)) void this.#tell('POST', line);
    else this.#respond(line).catch(lose);
  }

  /** Posts a response of the store, for which the registrant waits in the middle of another call. */
  async #respond(line: string): Promise<void> {
    const { url, signal } = this.#session;
    this.unreadBytes += line.length;
    const response = await this.#client.stream(url, { ...this.#call('POST', line), signal });
    this.unreadBytes -= line.length;
    response.resume();
    if ((response.statusCode ?? 0) > 299) throw new Error(`it took a response with status ${response.statusCode}`);
  }

  end(): Promise<void> {
    this.#session.end();
    return this.#tell('DELETE', '');
  }

  #call(method: string, body: string) {
    return { method, body, headers: { 'content-type': 'application/json', ...this.#session.signature(method, body) } };
  }

  /** A lost `cancel` is covered by the time limit of the task, and a lost end by the agent's next session. */
  async #tell(method: string, body: string): Promise<void> {
    await this.#client.request(this.#session.url, { ...this.#call(method, body), ...aside }).catch(() => {});
  }

  async #ask(line: string): Promise<void> {
    const session = this.#session;
    session.onRequest();
    const response = await this.#client.stream(session.url, { ...this.#call('POST', line), signal: session.signal });
    const { statusCode: status = 0 } = response;
    if (status !== 200) return session.lose(refusals[status] ?? `it answered with status ${status}`);
    let answer: string | undefined;
    const lines = new LineSplitter(this.#lineBytesMax, {
      line(next) {
        if (answer !== undefined) session.fail('it sent more after its answer');
        else if (comesAhead(next)) session.onLine(next);
        else answer = next;
      },
      tooLong: (reason) => session.fail(reason),
    });
    for await (const chunk of response as AsyncIterable<Buffer>) lines.take(chunk);
    lines.end();
    // The answer is passed on last, so that the request which follows finds the connection free.
    if (answer === undefined) session.lose('it ended the call without an answer');
    else session.onLine(answer);
  }
}

/** Most answers are told apart without parsing them twice. */
function comesAhead(line: string): boolean {
  const kind = line.includes('"progress"') || line.includes('"store.') ? readMessage(line)?.kind : undefined;
  return kind === 'progress' || kind === 'store';
}

/** A session over a WebSocket of its own: each line is a message, and the session ends with the connection. */
class SocketChannel implements LineChannel {
  readonly #session: Session;
  /** Resolves without a socket if none could be opened. */
  readonly #socket: Promise<WebSocket | undefined>;
  unreadBytes = 0;

  constructor(client: GuardedClient, session: Session, bytesMax: number) {
    this.#session = session;
    this.#socket = client
      .openSocket(session.url, { headers: session.signature('GET'), bytesMax, signal: session.signal })
      .then(
        (socket) => this.#listen(socket),
        (error: Error) => void session.lose(error.message),
      );
  }

  #listen(socket: WebSocket): WebSocket {
    const session = this.#session;
    socket.on('message', (data) => session.onLine(data.toString()));
    socket.on('error', (error) => session.fail(`it sent an invalid message (${error.message})`));
    socket.on('close', () => session.lose('its connection closed'));
    socket.resume();
    return socket;
  }

  send(line: string): void {
    if (isRequest(line)) this.#session.onRequest();
    this.unreadBytes += line.length;
    void this.#socket.then((socket) => socket?.send(line, () => (this.unreadBytes -= line.length)));
  }

  async end(): Promise<void> {
    this.#session.end();
    // A closing handshake would wait for a registrant that may be silent.
    (await this.#socket)?.terminate();
  }
}

interface RemoteRunnerInit {
  client: GuardedClient;
  onReport: OnReport;
  /** The protocols that features add to Conclave's own. */
  dialects?: Dialects;
  limits?: Partial<LineLimits>;
}

/** The registrant speaks the JSON-RPC protocol itself: over a WebSocket if it has that capability, else over HTTP. */
function conclaveDialect(client: GuardedClient, { lineBytesMax }: LineLimits): Dialect {
  let sessions = 0;
  return {
    open(order, events) {
      sessions += 1;
      const Channel = order.target.registrant.capabilities.includes('websocket') ? SocketChannel : HttpChannel;
      return new Channel(client, new Session(order, sessions, events), lineBytesMax);
    },
  };
}

/** Creates the runner of `remote` agents. It has no timer and no connection until it starts an agent. */
export function createRemoteRunner({ client, onReport, ...init }: RemoteRunnerInit): Runner {
  const limits = { ...defaultLineLimits, startTimeoutMs: remoteStartMsMax, ...init.limits };
  const dialects: Dialects = { conclave: conclaveDialect(client, limits), ...init.dialects };
  return new LineRunner({
    limits,
    onReport,
    open({ target, ...order }, channelEvents) {
      const dialect = target && dialects[target.registrant.protocol];
      if (target === undefined || dialect === undefined) throw new Error('this node cannot call its container');
      return dialect.open({ ...order, target }, channelEvents);
    },
  });
}
