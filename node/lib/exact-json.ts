type Reviver = (this: unknown, key: string, value: unknown, context: { source?: string }) => unknown;

const { rawJSON, isRawJSON } = JSON as unknown as {
  rawJSON(text: string): unknown;
  isRawJSON(value: unknown): value is { rawJSON: string };
};
const parseWith = JSON.parse as (text: string, reviver: Reviver) => unknown;

/** Matches numbers that may have more digits than a JavaScript number keeps. */
const longNumber = /(?:^|[[:,\s])-?(?:[\d.]{16}|[\d.]+[eE])/;

/** Whether `parseExactly` may give anything else than `JSON.parse`. */
export const hasLongNumber = (text: string): boolean => longNumber.test(text);

/** Keeps a number as its source text if JavaScript would change it, such as the larger integers of other languages. */
function keepNumber(this: unknown, _key: string, value: unknown, { source }: { source?: string }): unknown {
  const isKept = typeof value !== 'number' || source === undefined || String(value) === source;
  return isKept ? value : rawJSON(source);
}

/** Turns a number that `parseExactly` kept as text into a JavaScript number, for fields that the node itself reads. */
export const plainNumber = (value: unknown): unknown => (isRawJSON(value) ? Number(value.rawJSON) : value);

/**
 * Parses the JSON that agents receive and return, to be stored, forwarded or printed: `JSON.stringify` writes each
 * number with all its digits again. Throws `SyntaxError`, or `RangeError` when the text is nested too deeply.
 */
export function parseExactly(text: string): unknown {
  return hasLongNumber(text) ? parseWith(text, keepNumber) : JSON.parse(text);
}
