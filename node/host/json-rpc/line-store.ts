import type { Page } from '../../agents/hosting/store-calls.ts';
import type { StoreSession } from '../../agents/hosting/store-session.ts';
import {
  queryOf,
  queryOfKey,
  type StoreRow,
  type StoreValue,
  storeLimits,
  storeRowOf,
} from '../../agents/model/store-rows.ts';
import { type Fields, plainNumber } from '../../lib/json.ts';
import { joined, toBytes } from '../../lib/text.ts';
import { asLinePart, compacted, fieldTexts, fromBase64, type StoreRequest } from './process-protocol.ts';

/** JSON-RPC's code for invalid parameters. */
const invalidParams = -32602;

const valueField = ({ isBytes, bytes }: StoreValue): string =>
  isBytes ? `"bytes":"${bytes.toBase64()}"` : `"value":${asLinePart(bytes)}`;
const rowText = (row: StoreRow): string => `{"key":${JSON.stringify(row.key)},${valueField(row)}}`;

/** A number that `parseExactly` kept as text. An integer that a float would round could name another row. */
function exactNumber(given: unknown): unknown {
  const number = plainNumber(given);
  if (number === given) return given;
  const text = JSON.stringify(given);
  if (!/^-?\d+$/.test(text) || Number.isSafeInteger(number)) return number;
  throw new RangeError(`${text.slice(0, 40)} has too many digits for a number in a key. Write it as a string`);
}

/** The parameters that name rows. */
function keysIn(given: Fields): Fields {
  const { request: _request, value: _value, ...params } = given;
  const plain = (key: unknown): unknown => (Array.isArray(key) ? key.map(exactNumber) : exactNumber(key));
  return Object.fromEntries(Object.entries(params).map(([name, key]) => [name, plain(key)]));
}

/** Serves the `store.…` messages that a program sends while it works on one request of the node. */
export class LineStore {
  readonly #session: StoreSession;
  readonly #send: (line: string) => void;
  /** The value of the next `store.put`, as far as it came ahead. */
  #parts: Uint8Array[] = [];
  #partBytes = 0;
  /** The error of the first notification that failed. Nobody could be told, so the whole request fails. */
  problem: string | undefined;

  constructor(session: StoreSession, send: (line: string) => void) {
    this.#session = session;
    this.#send = send;
  }

  /** Returns the writes that the host lacks. */
  end(): Uint8Array | undefined {
    return this.#session.end();
  }

  take(request: StoreRequest): void {
    this.#attempt(request, () => {
      const params = keysIn(request.params);
      const { method } = request;
      if (method === 'get' || method === 'list') return this.#read(request, params);
      if (method === 'part') this.#addPart(params['bytes']);
      else if (method === 'put') this.#session.put(params['key'], this.#valueOf(request));
      else if (method === 'delete') this.#session.delete(params['key']);
      else if (method === 'deleteRange') this.#session.deleteRange(params);
      else throw new TypeError('there is no such method');
      this.#respond(request, '"result":null');
    });
  }

  #read(request: StoreRequest, params: Fields): void {
    if (request.id === undefined) throw new TypeError('a read needs an id');
    const isGet = request.method === 'get';
    const resultOf = ({ rows, hasMore }: Page): string => {
      const texts = rows.map((row) => rowText(storeRowOf(row)));
      return isGet ? (texts[0] ?? 'null') : `{"rows":[${texts.join(',')}],"more":${hasMore}}`;
    };
    // One page, so that a line stays short. The program asks for the next one.
    this.#session.read(isGet ? queryOfKey(params['key']) : queryOf(params), 1, (page) =>
      this.#attempt(request, () => {
        if (typeof page === 'string') throw new Error(page);
        this.#respond(request, `"result":${resultOf(page)}`);
      }),
    );
  }

  #addPart(base64: unknown): void {
    const bytes = fromBase64(base64);
    if (!bytes?.length) throw new TypeError('bytes is empty, or no base64');
    this.#partBytes += bytes.length;
    const { valueBytesMax } = storeLimits;
    if (this.#partBytes > valueBytesMax || this.#parts.length >= valueBytesMax / 1_024)
      throw new RangeError(`value has more than ${valueBytesMax} bytes, or too many parts. Split it into rows`);
    this.#parts.push(bytes);
  }

  #valueOf({ params, line }: StoreRequest): StoreValue {
    const parts = this.#parts;
    this.#parts = [];
    this.#partBytes = 0;
    // As the program wrote it: `JSON.stringify` would turn 100.0 into 100.
    const text = fieldTexts(fieldTexts(line).get('params') ?? '').get('value');
    if (text !== undefined) return { isBytes: false, bytes: toBytes(compacted(text)) };
    const { parts: form } = params;
    const bytes = form === 'value' || form === 'bytes' ? joined(parts) : fromBase64(params['bytes']);
    if (bytes === undefined) throw new TypeError('it has neither a value, nor bytes in base64, nor parts');
    // Throws if the parts are no JSON.
    if (form === 'value') asLinePart(bytes);
    return { isBytes: form !== 'value', bytes };
  }

  #attempt(request: StoreRequest, work: () => void): void {
    try {
      work();
    } catch (error) {
      const message = `store.${request.method}: ${(error as Error).message}`;
      if (request.id === undefined) this.problem ??= message;
      this.#respond(request, `"error":${JSON.stringify({ code: invalidParams, message })}`);
    }
  }

  /** The outcome comes before the id, which tells a response from a request by its first bytes. */
  #respond({ id }: StoreRequest, outcome: string): void {
    if (id !== undefined) this.#send(`{"jsonrpc":"2.0",${outcome},"id":${JSON.stringify(id)}}`);
  }
}
