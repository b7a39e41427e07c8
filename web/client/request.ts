import { parseExactly } from '../../node/core/primitives/exact-json.ts';
import { logOut, token } from './token.ts';

/** Relative, so that the page also works below a path of a proxy. */
export const base = 'api/v1/cluster';
/** Longer than any operation waits for a leader. */
const answerTimeoutMs = 40_000;

/** A request that failed. `code` is the node's, or `unreachable` if no node answered. */
export class RequestFailed extends Error {
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

export interface RequestOptions {
  method?: 'GET' | 'POST' | 'PUT' | 'DELETE';
  body?: unknown;
  signal?: AbortSignal;
  /** Requests with the same key take effect once. */
  idempotencyKey?: string;
  /** Keeps all digits of numbers, for `JSON.stringify`: for the data of users. */
  exact?: boolean;
}

const unreachable = (method: string): RequestFailed =>
  new RequestFailed(
    'unreachable',
    `The node does not answer.${method === 'GET' ? '' : ' Whether the request took effect is unknown.'}`,
  );

/** Sends a request with the token. Throws `RequestFailed` unless it succeeds; a refused token logs out. */
export async function send(path: string, options: RequestOptions): Promise<Response> {
  const { method = 'GET', body, signal, idempotencyKey } = options;
  const sentToken = token.peek();
  const response = await fetch(base + path, {
    method,
    headers: {
      authorization: `Bearer ${sentToken}`,
      ...(body !== undefined && { 'content-type': 'application/json' }),
      ...(idempotencyKey !== undefined && { 'idempotency-key': idempotencyKey }),
    },
    body: body === undefined ? null : JSON.stringify(body),
    signal: signal ?? null,
  }).catch(() => Promise.reject(unreachable(method)));
  if (response.ok) return response;
  const { error } = (await response.json().catch(() => ({}))) as { error?: { code: string; message: string } };
  // Without an error of ours, a proxy answered in place of the node.
  if (error === undefined) throw unreachable(method);
  if (response.status === 401 && token.peek() === sentToken) logOut(error.message);
  throw new RequestFailed(error.code, error.message);
}

/** Returns the JSON answer to a request for a path below `/api/v1/cluster`. Throws `RequestFailed`. */
export async function request<T>(path: string, options: RequestOptions = {}): Promise<T> {
  const signal = AbortSignal.any([AbortSignal.timeout(answerTimeoutMs), ...(options.signal ? [options.signal] : [])]);
  const response = await send(path, { ...options, signal });
  const text = await response.text().catch(() => Promise.reject(unreachable(options.method ?? 'GET')));
  return (options.exact ? parseExactly(text) : JSON.parse(text)) as T;
}

/** A key of 128 random bits. Browsers have no `crypto.randomUUID` on plain HTTP. */
export const newIdempotencyKey = (): string => crypto.getRandomValues(new Uint32Array(4)).join('-');

/** The path of an agent, or of a part of it such as `/state`. */
export const agentPath = (agent: string, part = ''): string => `/agents/${encodeURIComponent(agent)}${part}`;

/** A path below `/api/v1`. The browser resolves the dots. */
export const apiPath = (path: string): string => `/..${path}`;

export const runPath = (type: string, run: string): string =>
  apiPath(`/flows/${encodeURIComponent(type)}/runs/${encodeURIComponent(run)}`);
