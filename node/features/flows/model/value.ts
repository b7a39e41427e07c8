import { fromBytes, textHash, toBytes } from '../../../lib/text.ts';
import type { BlobRef, Blobs } from '../../blobs/protocol.ts';
import { flowLimits } from './limits.ts';

/** The key of a large value's bytes while it is on its way to a run's rows, or from them. No JSON has it. */
export const content = Symbol('content');

/** A value that its run keeps in a row of its own. `hash`: the SHA-256 of its bytes, in hexadecimal. */
export interface LargeValue {
  hash: string;
  bytes: number;
  [content]?: Uint8Array | undefined;
}

/**
 * Users' JSON, as text or by reference. The node never parses it, so numbers stay as they were written. The empty text
 * stands for `undefined`. Only releases up to eefb72b7 have stored values as blobs, which stay as long as their runs.
 */
export type Value = string | LargeValue | { blob: BlobRef };

/** The large values in a record, note, command or value. Users' data in these is text, so it cannot look like one. */
export function largeValuesIn(holder: unknown, found: LargeValue[] = []): LargeValue[] {
  if (typeof holder !== 'object' || holder === null) return found;
  if ('hash' in holder && typeof (holder as LargeValue).bytes === 'number') found.push(holder as LargeValue);
  for (const name in holder) largeValuesIn((holder as Record<string, unknown>)[name], found);
  return found;
}

/** The size of anything in a record or a message. */
export const bytesOf = (value: unknown): number => toBytes(JSON.stringify(value)).byteLength;

/** No character takes more than six bytes, so most texts need not be measured. */
export const isInline = (text: string): boolean =>
  text.length * 6 < flowLimits.inlineBytesMax || bytesOf(text) <= flowLimits.inlineBytesMax;

/** The hash is computed outside the event loop. */
export async function largeValueOf(bytes: Uint8Array): Promise<LargeValue> {
  const hash = new Uint8Array(await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)).toHex();
  return { hash, bytes: bytes.length, [content]: bytes };
}

export const valueOf = async (text: string): Promise<Value> => (isInline(text) ? text : largeValueOf(toBytes(text)));

/** The input of a run that a plain task starts. An agent cannot wait for a SHA-256, and a run has only one input. */
export function inputOf(text: string, payload: Uint8Array): Value {
  return isInline(text) ? text : { hash: `input ${textHash(text)}`, bytes: payload.length, [content]: payload.slice() };
}

/** Where large values are read. `read` returns undefined if the run is gone. */
export interface ValueSource {
  blobs: Pick<Blobs, 'get'>;
  read(value: LargeValue): Promise<Uint8Array | undefined> | Uint8Array | undefined;
}

export async function contentOf(value: Exclude<Value, string>, { blobs, read }: ValueSource): Promise<Uint8Array> {
  const bytes = 'blob' in value ? await blobs.get(value.blob) : await read(value);
  if (bytes === undefined) throw new Error('its run is no longer here');
  return bytes;
}

export const textOf = async (value: Value, source: ValueSource): Promise<string> =>
  typeof value === 'string' ? value : fromBytes(await contentOf(value, source));

const identityOf = (value: Value): string =>
  typeof value === 'string' ? value : `#${'blob' in value ? value.blob.slice(-64) : value.hash}`;

export const isSameValue = (a: Value, b: Value): boolean => identityOf(a) === identityOf(b);

/** Says why a flow in this runtime would get another integer than `value` has; undefined if it would not, or for a large value. */
export function whyRounded(runtime: string, value: Value | undefined): string | undefined {
  if (runtime !== 'node' || typeof value !== 'string' || !/(?<![.\d])\d{16}/.test(value)) return undefined;
  // Without its escapes, a string ends at the next quote.
  for (const [token] of value.replaceAll(/\\./g, '').matchAll(/"[^"]*"|[\d.eE+-]+/g)) {
    if (/^-?\d{16,}$/.test(token) && String(Number(token)) !== token)
      return `a flow in JavaScript would round the integer ${token.slice(0, 40)}, so it has to be sent as a text`;
  }
  return undefined;
}
