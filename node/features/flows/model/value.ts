import { fromBytes, toBytes } from '../../../lib/text.ts';
import type { BlobRef, Blobs } from '../../blobs/protocol.ts';
import { flowLimits } from './limits.ts';

/**
 * Users' JSON, as text or by reference. The node never parses it, so numbers stay as they were written. The empty text
 * stands for `undefined`.
 */
export type Value = string | { blob: BlobRef };

/** The size of anything in a record or a message. */
export const bytesOf = (value: unknown): number => toBytes(JSON.stringify(value)).byteLength;

/** No character takes more than six bytes, so most texts need not be measured. */
export const isInline = (text: string): boolean =>
  text.length * 6 < flowLimits.inlineBytesMax || bytesOf(text) <= flowLimits.inlineBytesMax;

export const valueOf = async (text: string, blobs: Blobs): Promise<Value> =>
  isInline(text) ? text : { blob: await blobs.put(toBytes(text)) };

export const textOf = async (value: Value, blobs: Blobs): Promise<string> =>
  typeof value === 'string' ? value : fromBytes(await blobs.get(value.blob));

const contentOf = (value: Value): string => (typeof value === 'string' ? value : `#${value.blob.slice(-64)}`);

export const isSameValue = (a: Value, b: Value): boolean => contentOf(a) === contentOf(b);

/** Says why a flow in this runtime would get another integer than `value` has; undefined if it would not, or for a blob. */
export function whyRounded(runtime: string, value: Value | undefined): string | undefined {
  if (runtime !== 'node' || typeof value !== 'string' || !/(?<![.\d])\d{16}/.test(value)) return undefined;
  // Without its escapes, a string ends at the next quote.
  for (const [token] of value.replaceAll(/\\./g, '').matchAll(/"[^"]*"|[\d.eE+-]+/g)) {
    if (/^-?\d{16,}$/.test(token) && String(Number(token)) !== token)
      return `a flow in JavaScript would round the integer ${token.slice(0, 40)}, so it has to be sent as a text`;
  }
  return undefined;
}
