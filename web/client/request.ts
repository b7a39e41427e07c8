import { parseExactly } from '../../node/lib/json.ts';
import { Connection, requestOf } from '../../sdk/client/connection.ts';
import { ConclaveError } from '../../sdk/client/errors.ts';
import { logOut, token } from './token.ts';

/** Relative, so that the page also works below a path of a proxy. */
const base = 'api/v1/cluster';
/** Longer than any operation waits for a leader, and than the pause between the heartbeats of a stream. */
const silenceMs = 40_000;

export interface RequestOptions {
  method?: 'GET' | 'POST' | 'PUT' | 'DELETE';
  body?: unknown;
  signal?: AbortSignal;
  /** Requests with the same key take effect once. */
  idempotencyKey?: string;
  /** Keeps all digits of numbers, for `JSON.stringify`: for the data of users. */
  exact?: boolean;
}

/**
 * Sends a request for a path below `/api/v1/cluster`, once: the page has one node, and shows when that is lost. Throws
 * `ConclaveError`, with the code `unreachable` if the node did not answer. A refused token logs out.
 */
export async function send<T>(
  path: string,
  { method = 'GET', body, signal, idempotencyKey: id }: RequestOptions,
  read: (connection: Connection) => Promise<T>,
): Promise<T> {
  const sentToken = token.peek();
  const connection = new Connection(base, silenceMs, signal);
  try {
    await connection.open(fetch, path, requestOf({ method, id, body }, sentToken ?? ''));
    return await read(connection);
  } catch (error) {
    // With `notANode`, a proxy has answered in place of the node.
    if (!(error instanceof ConclaveError) || error.code === 'notANode') {
      const effect = method === 'GET' ? '' : ' Whether the request took effect is unknown.';
      throw new ConclaveError('unreachable', `The node does not answer.${effect}`, { cause: error });
    }
    if (error.status === 401 && token.peek() === sentToken) logOut(error.message);
    throw error;
  } finally {
    connection.close();
  }
}

/** Like `send`, for an answer of JSON. */
export const request = <T>(path: string, options: RequestOptions = {}): Promise<T> =>
  send(path, options, (connection) => connection.json(options.exact ? parseExactly : JSON.parse));

/** The path of an agent, or of a part of it such as `/state`. */
export const agentPath = (agent: string, part = ''): string => `/agents/${encodeURIComponent(agent)}${part}`;

/** A path below `/api/v1`. The browser resolves the dots. */
export const apiPath = (path: string): string => `/..${path}`;

export const runPath = (type: string, run: string): string =>
  apiPath(`/flows/${encodeURIComponent(type)}/runs/${encodeURIComponent(run)}`);
