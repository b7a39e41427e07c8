import { fromBytes, toBytes } from '../../lib/text.ts';

/** Encodes a value from `parseExactly` as JSON. */
export const jsonBytes = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));

/** Returns JSON text without line breaks, to embed it in a line. Throws `SyntaxError` if it is not valid JSON. */
export function asLinePart(bytes: Uint8Array): string {
  const text = fromBytes(bytes);
  JSON.parse(text);
  // Valid JSON has \n and \r only between tokens, and the separators of Unicode only in strings. Node's `readline` and
  // Python's `splitlines` end a line at those, too.
  return text.replaceAll(/[\n\r\u0085\u2028\u2029]/g, (end) =>
    end === '\n' || end === '\r' ? ' ' : `\\u${end.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
