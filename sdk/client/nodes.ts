import { strictJson } from '../flow/json.ts';
import { type Fetch, type HttpRequest, requestOf, type Transport } from './connection.ts';
import { ConclaveError, errorOfCall, safeToRepeat } from './errors.ts';
import { type Attempts, type Call, Failover, type Retry } from './failover.ts';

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

/** Within this package, a `Transport` may take the place of `fetch`. */
export type NodesOptions = Omit<ConnectOptions, 'fetch'> & { fetch?: Transport | undefined };

const pauseMs = { min: 50, max: 2_000 };
/** Every call of the client may be repeated, so this includes the answers whose outcome is unknown. */
const retriedStatuses = [408, 429, 502, 503, 504];
/** Other nodes would say the same. */
const finalCodes = ['flowsNotReady', 'siteUnreachable'];

/** The code of the system, which `fetch` keeps in the cause of its error. */
const systemCodeOf = (error: unknown): string | undefined => {
  const { code, cause } = (error ?? {}) as { code?: string; cause?: { code?: string } };
  return cause?.code ?? code;
};

/** Whether an attempt that is repeated may have been carried out. A proxy may fail after it has passed the request on. */
const mayHaveHappened = (error: unknown): boolean =>
  error instanceof ConclaveError
    ? error.status === 504 || error.code === 'auditMissing' || (error.code === 'notANode' && error.status >= 500)
    : systemCodeOf(error) !== 'ECONNREFUSED';

/** Grows with the failures. The random part keeps clients that lost the same node from coming back together. */
const backoffMs = (failures: number): number =>
  Math.min(pauseMs.max, pauseMs.min * 2 ** failures) * (0.5 + Math.random() / 2);

function addressesOf(given: ConnectOptions['nodes']): string[] {
  const parts = (typeof given === 'string' ? given.split(',') : (given ?? [])).map((part) => part.trim());
  const nodes = parts.filter((part) => part !== '').map((part) => part.replace(/\/+$/, ''));
  if (nodes.length > 0 && nodes.every((node) => /^https?:\/\/[^/]/i.test(node))) return nodes;
  throw new ConclaveError('notConnected', 'Give "nodes" as addresses such as http://127.0.0.1:8000.');
}

/** RFC 9110, section 10.2.3: seconds, or a date. */
function retryAfterMs(text = ''): number | undefined {
  const ms = /^\d+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - Date.now();
  return ms >= 0 ? ms : undefined;
}

/** The nodes of a cluster as a program calls them: with backoff, and also after an outcome that is unknown. */
export class Nodes extends Failover {
  readonly #token: ConnectOptions['token'];

  constructor({ nodes, token, timeoutMs = 60_000, silenceMs = 15_000, fetch: own }: NodesOptions) {
    super({ addresses: addressesOf(nodes), transport: own ?? ((url, init) => fetch(url, init)), timeoutMs, silenceMs });
    this.#token = token;
  }

  /** Resolves with the JSON of the answer. */
  json<T>(call: Call): Promise<T> {
    return this.send(call, (connection) => connection.json<T>());
  }

  protected async requestOf(call: Call): Promise<HttpRequest> {
    const token = (typeof this.#token === 'function' ? await this.#token() : this.#token)?.trim() ?? '';
    // The error of `fetch` would quote the token.
    if (!/^[\x21-\x7e]+$/.test(token)) {
      throw new ConclaveError('notConnected', 'The token is missing or has invalid characters. No request was sent.');
    }
    return requestOf(call, token, (body) => strictJson(body, 'The request'));
  }

  /** The limit doubles for a request with a body, so that a large body on a slow connection gets through in the end. */
  protected answerWithinMs({ call, silences }: Attempts): number {
    return (call.waitMs ?? 0) + this.silenceMs * (call.body === undefined ? 1 : 2 ** silences);
  }

  protected isRetried({ status, code }: ConclaveError, { unauthorized }: Attempts): boolean {
    if (status === 401) return unauthorized === 1 && typeof this.#token === 'function';
    return retriedStatuses.includes(status) && !finalCodes.includes(code);
  }

  protected retryOf({ call, error, retryAfter, failures }: Attempts): Retry {
    const isFull = error instanceof ConclaveError && error.status === 429;
    return {
      mayHaveHappened: mayHaveHappened(error),
      // A proxy that says "0" must not make the client spin.
      pauseMs: retryAfterMs(retryAfter) || backoffMs(Math.floor((failures - 1) / this.addresses.length)),
      // A write finds the queue of its agent full behind every node, but each node has its own limit of readers.
      pausesAll: isFull && !(call.method === 'GET' && error.code === 'backlogFull'),
      // A node that is only full keeps the tasks of one key in order.
      keepsNode: isFull,
    };
  }

  protected errorOf(attempts: Attempts): ConclaveError {
    return errorOfCall(attempts.refusal ?? unreachable(attempts), attempts.call.id, attempts.isUnsure);
  }
}

function unreachable({ call: { method, id }, error: cause, asked }: Attempts): ConclaveError {
  const { message, cause: inner } = cause as { message: string; cause?: { code?: string } };
  const effect = method === 'GET' ? 'Nothing was changed' : `The request may have taken effect; ${safeToRepeat(id)}`;
  const text = `No node answers at ${[...asked].join(', ')} (${inner?.code ?? message}). ${effect}.`;
  return new ConclaveError('unreachable', text, { cause });
}
