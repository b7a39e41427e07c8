import { fromBytes, toBytes } from '../../lib/text.ts';
import { flowLimits } from './limits.ts';

/** Names a blob. The same bytes may have several references, but each ends with their SHA-256 in hexadecimal. */
export type BlobRef = string;

export const blobRefPattern = /^[a-z0-9.:-]{0,40}[0-9a-f]{64}$/;

/** Bytes that are kept by their hash beside the log, on as many disks as the state of an agent. */
export interface Blobs {
  /** Resolves when the bytes are durable. A blob stays for an hour, and then as long as something refers to it. */
  put(bytes: Uint8Array): Promise<BlobRef>;
  get(blob: BlobRef): Promise<Uint8Array>;
}

/** What a deployment needs as well. */
export interface BlobStore extends Blobs {
  /** Keeps a blob for another hour, so that a new reference is in time. Rejects with `blobUnknown` if it is gone. */
  hold(blob: BlobRef): Promise<void>;
}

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
