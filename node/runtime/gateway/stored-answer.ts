import { promisify } from 'node:util';
import { deflateRaw } from 'node:zlib';
import { type BlobRef, type Blobs, textOf, type Value, valueOf } from '../../flows/model/value.ts';
import type { Content } from './answer-body.ts';

/** A whole answer, as its client gets it. */
export interface Answer {
  isStream: boolean;
  content: Content;
}

/**
 * A large answer, compressed and cut into blobs. The journal stores this object as it is, and the collector of blobs
 * spares every `"blob"` in a journal.
 */
interface InParts {
  blob: BlobRef;
  rest: { blob: BlobRef }[];
  isStream: boolean;
}

const partBytes = 4 * 1024 * 1024;
const bodyMark = '{"body":';

async function storeInParts(deflated: Uint8Array[], isStream: boolean, blobs: Blobs): Promise<InParts> {
  const parts: { blob: BlobRef }[] = [];
  let pending: Uint8Array[] = [];
  let pendingBytes = 0;
  const flush = async (): Promise<void> => {
    parts.push({ blob: await blobs.put(Buffer.concat(pending)) });
    pending = [];
    pendingBytes = 0;
  };
  for (const chunk of deflated) {
    for (let start = 0; start < chunk.length; start += partBytes) {
      if (pendingBytes >= partBytes) await flush();
      const piece = chunk.subarray(start, start + partBytes);
      pending.push(piece);
      pendingBytes += piece.length;
    }
  }
  await flush();
  return { blob: parts[0]?.blob ?? '', rest: parts.slice(1), isStream };
}

/** The events of a stream repeat most of each other, so every stream is compressed. Rejects as `blobs.put` does. */
export async function storeAnswer({ isStream, content }: Answer, blobs: Blobs): Promise<Value> {
  if (typeof content !== 'string') return storeInParts(content.deflated, isStream, blobs);
  if (!isStream) return valueOf(`${bodyMark}${content}}`, blobs);
  const deflated = await promisify(deflateRaw)(content);
  if (deflated.length > partBytes) return storeInParts([deflated], isStream, blobs);
  return valueOf(JSON.stringify({ deflatedStream: deflated.toString('base64') }), blobs);
}

export async function loadAnswer(stored: Value | InParts, blobs: Blobs): Promise<Answer> {
  if (typeof stored !== 'string' && 'rest' in stored) {
    const deflated: Uint8Array[] = [];
    for (const { blob } of [stored, ...stored.rest]) deflated.push(await blobs.get(blob));
    return { isStream: stored.isStream, content: { deflated } };
  }
  const text = await textOf(stored, blobs);
  if (text.startsWith(bodyMark)) return { isStream: false, content: text.slice(bodyMark.length, -1) };
  const { deflatedStream } = JSON.parse(text) as { deflatedStream: string };
  return { isStream: true, content: { deflated: [Buffer.from(deflatedStream, 'base64')] } };
}
