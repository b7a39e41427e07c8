import type { Readable, Writable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { readLines } from '../../../sdk/flow/line-splitter.ts';

type Write = (chunk: string | Uint8Array, ...rest: unknown[]) => boolean;

const mark = /^(\d{1,4}) ([\w-]+)$/;

/**
 * The agents of a thread share its streams, so each write becomes a line with the slot of its agent and the text in
 * base64. A write may end within a character, so each slot has a decoder. What no agent writes is left out.
 */
export function markOutput(stream: Writable, slotOf: () => number | undefined): void {
  const write = stream.write.bind(stream) as Write;
  const decoders: StringDecoder[] = [];
  const lineOf = (slot: number, bytes: Uint8Array): string => {
    const text = (decoders[slot] ??= new StringDecoder()).write(bytes);
    return `\n${slot} ${Buffer.from(text).toString('base64url')}\n`;
  };
  const marked: Write = (chunk, encoding, ...rest) => {
    const isText = typeof encoding === 'string';
    const bytes =
      typeof chunk === 'string' ? Buffer.from(chunk, isText ? (encoding as BufferEncoding) : 'utf8') : chunk;
    const slot = slotOf();
    const line = Buffer.from(slot === undefined ? '\n' : lineOf(slot, bytes));
    return isText ? write(line, ...rest) : write(line, encoding, ...rest);
  };
  Object.defineProperty(stream, 'write', { value: marked, writable: true, configurable: true });
}

/** Reads a stream that `markOutput` writes. */
export function readMarkedOutput(stream: Readable, onText: (slot: number, text: string) => void): void {
  readLines(stream, (line) => {
    const [, slot, text = ''] = mark.exec(line) ?? [];
    if (slot !== undefined) onText(Number(slot), Buffer.from(text, 'base64url').toString());
  });
}
