import { ConclaveError, type ErrorCode } from '../../core/model/errors.ts';
import type { AccessRules, Caller } from '../routes/access.ts';
import type { Api } from '../routes/route.ts';

/** A request to a route of the earlier system. */
export interface Call {
  api: Api;
  /** The account that logged in. A route that is `open` has none, and must not read it. */
  caller: Caller;
  /** The part `:id` of the path. */
  id: string;
  query: Readonly<Record<string, unknown>>;
  /** The body as it came, whatever its content type. */
  body: string;
  /** IP address of the client. */
  address: string;
}

export interface EarlierRoute extends AccessRules {
  method: 'GET' | 'POST' | 'DELETE';
  url: string;
  /** Needs no token. */
  open?: boolean;
  /** Does not count towards the limit of changes a minute: an agent container never repeats a refused call. */
  isUnlimited?: boolean;
  /** Status for a token that is not valid; 401 when omitted. */
  invalidTokenStatus?: number;
  /** The value to send as JSON with status 200. May throw a `Refusal` or a `ConclaveError`. */
  handle(call: Call): unknown;
}

/** An error in the form of the earlier system. `detail` is a text, or a list with status 422. */
export class Refusal extends Error {
  readonly status: number;
  readonly body: object;
  readonly retryAfterS: number | undefined;

  constructor(status: number, detail: string | readonly object[], retryAfterS?: number) {
    super(typeof detail === 'string' ? detail : 'The request is malformed.');
    this.status = status;
    this.retryAfterS = retryAfterS;
    const limited = { error: 'Rate limit exceeded', message: detail, retry_after: retryAfterS };
    this.body = { detail, ...(status === 429 && limited) };
  }
}

/** A time as the earlier system wrote it: UTC with microseconds, without a zone. */
export const timeText = (ms = Date.now()): string => `${new Date(ms).toISOString().slice(0, -1)}000`;

/** The present time as the 14 digits that ids contain. */
export const timeDigits = (): string => timeText().replaceAll(/\D/g, '').slice(0, 14);

/** Makes a client's text fit for a part of an id. */
export const idPart = (text: string): string =>
  text
    .replaceAll(/[^A-Za-z0-9._-]/g, '_')
    .replace(/^[._-]+/, '')
    .slice(0, 96) || 'unnamed';

export const hasCode = (error: unknown, ...codes: ErrorCode[]): error is ConclaveError =>
  error instanceof ConclaveError && codes.includes(error.code);
