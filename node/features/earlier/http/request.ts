import type { AccessRules, Caller } from '../../../http/routes/access.ts';
import type { Api } from '../../../http/routes/route.ts';
import { ConclaveError, type ErrorCode } from '../../../kernel/model/errors.ts';
import { type Fields, isNestedTooDeeply, isObject, nestedTooDeeply } from '../../../lib/json.ts';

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

/** How a field is read. `read` returns undefined for a wrong value. */
export interface Field<T> {
  /** Kind and text of the error, as the earlier system's validation library named them. */
  type: string;
  msg: string;
  read(value: unknown): T | undefined;
  /** The value of a field that is missing or null. Without it, the field is required. */
  otherwise?: { value: T };
}

export const text: Field<string> = {
  type: 'string_type',
  msg: 'Input should be a valid string',
  read: (value) => (typeof value === 'string' ? value : undefined),
};

export const texts: Field<string[]> = {
  type: 'list_type',
  msg: 'Input should be a valid list of strings',
  read: (value) => (Array.isArray(value) && value.every((one) => typeof one === 'string') ? value : undefined),
};

export const object: Field<Fields> = {
  type: 'dict_type',
  msg: 'Input should be a valid dictionary',
  read: (value) => (isObject(value) ? value : undefined),
};

export const flag: Field<boolean> = {
  type: 'bool_parsing',
  msg: 'Input should be a valid boolean',
  read(value) {
    const word = typeof value === 'object' ? '' : String(value);
    if (/^(true|t|yes|y|on|1)$/i.test(word)) return true;
    return /^(false|f|no|n|off|0)$/i.test(word) ? false : undefined;
  },
};

/** A number, or a text with one. */
const numberIn = (value: unknown): number =>
  typeof value === 'number' || (typeof value === 'string' && value.trim() !== '') ? Number(value) : Number.NaN;

export const whole = (min: number, max: number): Field<number> => ({
  type: 'int_parsing',
  msg: `Input should be a valid integer from ${min} to ${max}`,
  read(value) {
    const number = numberIn(value);
    return Number.isInteger(number) && number >= min && number <= max ? number : undefined;
  },
});

export const amount: Field<number> = {
  type: 'float_parsing',
  msg: 'Input should be a valid number, not below 0',
  read(value) {
    const number = numberIn(value);
    return number >= 0 && number <= Number.MAX_SAFE_INTEGER ? number : undefined;
  },
};

export const withDefault = <T, const D>(field: Field<T>, value: D): Field<T | D> => ({
  ...field,
  otherwise: { value },
});
export const optional = <T>(field: Field<T>): Field<T | undefined> => withDefault(field, undefined);

type Shape = Record<string, Field<unknown>>;
export type Read<S extends Shape> = { [Name in keyof S]: S[Name] extends Field<infer T> ? T : never };

/**
 * Reads the fields of a shape, and ignores all others. Throws a `Refusal` with status 422 that lists every wrong field
 * under `place`, without its value, which may be a password.
 */
export function readFields<S extends Shape>(given: Readonly<Fields>, shape: S, ...place: string[]): Read<S> {
  const problems: object[] = [];
  const entries = Object.entries(shape).map(([name, { type, msg, read, otherwise }]) => {
    const value = given[name] ?? undefined;
    if (value === undefined && otherwise !== undefined) return [name, otherwise.value];
    const result = value === undefined ? undefined : read(value);
    const problem = value === undefined ? { type: 'missing', msg: 'Field required' } : { type, msg };
    if (result === undefined) problems.push({ ...problem, loc: [...place, name] });
    return [name, result];
  });
  if (problems.length > 0) throw new Refusal(422, problems);
  return Object.fromEntries(entries) as Read<S>;
}

/** Parses a body that has to be a JSON object. Throws a `Refusal` with status 422. */
export function objectIn(body: string, parse: (text: string) => unknown = JSON.parse): Fields {
  const refusal = (type: string, msg: string): Refusal => new Refusal(422, [{ type, msg, loc: ['body'] }]);
  if (body === '') throw refusal('missing', 'Field required');
  if (isNestedTooDeeply(body)) throw refusal('json_invalid', `JSON is ${nestedTooDeeply}`);
  let parsed: unknown;
  try {
    parsed = parse(body);
  } catch {
    throw refusal('json_invalid', 'JSON decode error');
  }
  if (isObject(parsed)) return parsed;
  throw refusal(object.type, object.msg);
}

export const readBody = <S extends Shape>(body: string, shape: S): Read<S> => readFields(objectIn(body), shape, 'body');
