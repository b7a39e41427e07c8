import type { IncomingMessage, ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { constants, createDeflateRaw, createInflateRaw, deflateRaw } from 'node:zlib';
import {
  content as contentKey,
  contentOf,
  type LargeValue,
  largeValueOf,
  textOf,
  type Value,
  type ValueSource,
  valueOf,
} from '../../flows/model/value.ts';
import { JsonOutline } from './json-outline.ts';
import { Refusal } from './replies.ts';

/** A whole answer, as its client gets it. */
export interface Answer {
  isStream: boolean;
  content: Content;
}

/** A large answer, compressed and cut into values. The journal stores this object as it is, and each part as a row. */
type InParts = Exclude<Value, string> & { rest: Exclude<Value, string>[]; isStream: boolean };

const partBytes = 4 * 1024 * 1024;
const bodyMark = '{"body":';

async function storeInParts(deflated: Uint8Array[], isStream: boolean): Promise<InParts> {
  const parts: LargeValue[] = [];
  let pending: Uint8Array[] = [];
  let pendingBytes = 0;
  const flush = async (): Promise<void> => {
    parts.push(await largeValueOf(Buffer.concat(pending)));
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
  return { ...(parts[0] as LargeValue), rest: parts.slice(1), isStream };
}

/** The events of a stream repeat most of each other, so every stream is compressed. */
export async function storeAnswer({ isStream, content }: Answer): Promise<Value> {
  if (typeof content !== 'string') return storeInParts(content.deflated, isStream);
  if (!isStream) return valueOf(`${bodyMark}${content}}`);
  const deflated = await promisify(deflateRaw)(content);
  if (deflated.length > partBytes) return storeInParts([deflated], isStream);
  return valueOf(JSON.stringify({ deflatedStream: deflated.toString('base64') }));
}

export async function loadAnswer(stored: Value | InParts, blobs: ValueSource['blobs']): Promise<Answer> {
  const source = { blobs, read: (value: LargeValue) => value[contentKey] };
  if (typeof stored !== 'string' && 'rest' in stored) {
    const deflated: Uint8Array[] = [];
    for (const part of [stored, ...stored.rest]) deflated.push(await contentOf(part, source));
    return { isStream: stored.isStream, content: { deflated } };
  }
  const text = await textOf(stored, source);
  if (text.startsWith(bodyMark)) return { isStream: false, content: text.slice(bodyMark.length, -1) };
  const { deflatedStream } = JSON.parse(text) as { deflatedStream: string };
  return { isStream: true, content: { deflated: [Buffer.from(deflatedStream, 'base64')] } };
}

const mib = 1024 * 1024;
/** A larger body is never held as one text: each operation on it would block the node. */
const textBytesMax = 4 * mib;
/** Only a provider without end reaches this: 2,048 embeddings of 4,096 numbers take a quarter of it. */
export const heldBytesMax = 256 * mib;
const zlibChunkBytes = 256 * 1024;

/** The text of an answer, or the chunks of its compressed form. */
export type Content = string | { deflated: Uint8Array[] };

export interface AnswerBody {
  content: Content;
  /** The text, or the outline of a large body. */
  json: string;
  bytes: number;
}

function checkSize(heldBytes: number): void {
  if (heldBytes <= heldBytesMax) return;
  throw new Refusal(413, 'answer_too_large', "The provider's answer takes more than 256 MiB. Ask for less at once.");
}

/** Passes on the text of a stream as it comes. Rejects if the connection breaks. */
export async function readPieces(answer: IncomingMessage, take: (text: string) => void): Promise<void> {
  let length = 0;
  for await (const text of answer.setEncoding('utf8') as AsyncIterable<string>) {
    length += text.length;
    checkSize(length);
    take(text);
  }
}

/** Rejects if the connection breaks. */
export async function readAnswerBody(answer: IncomingMessage): Promise<AnswerBody> {
  const head: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of answer.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    head.push(chunk);
    bytes += chunk.length;
    if (bytes > textBytesMax) return readLargeBody(head, answer);
  }
  const text = Buffer.concat(head).toString();
  return { content: text, json: text, bytes };
}

async function readLargeBody(head: Buffer[], answer: IncomingMessage): Promise<AnswerBody> {
  const outline = new JsonOutline();
  const deflated: Buffer[] = [];
  let bytes = 0;
  let deflatedBytes = 0;
  async function* outlined(): AsyncGenerator<Buffer> {
    for (const source of [head, answer as AsyncIterable<Buffer>]) {
      for await (const chunk of source) {
        bytes += chunk.length;
        outline.add(chunk);
        checkSize(deflatedBytes + outline.byteLength);
        yield chunk;
      }
    }
  }
  const deflate = createDeflateRaw({ level: constants.Z_BEST_SPEED, chunkSize: zlibChunkBytes });
  await pipeline(outlined, deflate, async (chunks: AsyncIterable<Buffer>) => {
    for await (const chunk of chunks) {
      deflated.push(chunk);
      deflatedBytes += chunk.length;
    }
  }).finally(() => answer.destroy());
  return { content: { deflated }, json: outline.text, bytes };
}

export async function textOfContent(content: Content): Promise<string> {
  return typeof content === 'string' ? content : readText(Readable.from(content.deflated).compose(createInflateRaw()));
}

/** Ends the response with the content, at the pace of the client. */
export function sendContent(client: ServerResponse, content: Content): void {
  if (typeof content === 'string') return void client.end(content);
  const inflate = createInflateRaw({ chunkSize: zlibChunkBytes });
  // A failure destroys the connection, which is how the client learns of it.
  pipeline(Readable.from(content.deflated), inflate, client).catch(() => undefined);
}
