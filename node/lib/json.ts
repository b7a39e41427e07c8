/** The fields of an object from outside, which may have any values. */
export type Fields = Record<string, unknown>;

export const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const isWhole = (value: unknown, min: number, max: number): boolean =>
  Number.isInteger(value) && Number(value) >= min && Number(value) <= max;

export const isListOf = (value: unknown, lengthMax: number, isOne: (each: unknown) => boolean): boolean =>
  Array.isArray(value) && value.length <= lengthMax && value.every((each) => isOne(each));

/** Levels of lists and objects in a request or a value. Code that walks a deeper value could overflow the stack. */
export const nestingMax = 200;
export const nestedTooDeeply = `nested more than ${nestingMax} deep`;

const [quote, backslash] = [0x22, 0x5c];
/** Whether the character with this code begins, or ends, a list or an object. */
export const opens = (code: number): boolean => code === 0x7b || code === 0x5b;
export const closes = (code: number): boolean => code === 0x7d || code === 0x5d;

/** The position of the quote that ends the string which begins at `from`. */
export function endOfString(json: string, from: number): number {
  let at = from + 1;
  while (at < json.length && json.charCodeAt(at) !== quote) at += json.charCodeAt(at) === backslash ? 2 : 1;
  return at;
}

/** Looks at a JSON text before it is parsed, and stops at the first level beyond the limit. */
export function isNestedTooDeeply(json: string): boolean {
  let depth = 0;
  for (let at = 0; at < json.length && depth <= nestingMax; at++) {
    const code = json.charCodeAt(at);
    if (code === quote) at = endOfString(json, at);
    else if (opens(code)) depth++;
    else if (closes(code)) depth--;
  }
  return depth > nestingMax;
}

/**
 * Finds the first part of a value that JSON would not preserve. Returns where it is and why, such as `.bids is a Map`,
 * or undefined when there is none. `JSON.stringify` turns a Map into {} and NaN into null without an error, and the
 * loss would show only after a recovery.
 *
 * `plain` is the prototype of plain objects where the value was made. Throws a `TypeError` when the value is circular
 * or nested too deeply.
 */
export function whyNotJson(value: unknown, plain: object = Object.prototype, nesting = 0): string | undefined {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return undefined;
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : ` is ${value}`;
  if (typeof value !== 'object') return ` is ${value === undefined ? 'undefined' : `a ${typeof value}`}`;
  if (nesting >= nestingMax) throw new TypeError(`it is ${nestedTooDeeply}, or in a circle`);
  const prototype: object | null = Object.getPrototypeOf(value);
  const isArray = Array.isArray(value);
  const root: unknown = isArray && prototype !== null ? Object.getPrototypeOf(prototype) : prototype;
  if (root !== plain && root !== null) return ` is a ${value.constructor?.name ?? 'class'}`;
  if (isArray) {
    if (Object.values(value).length > value.length) return ' is an array with named fields';
    for (let at = 0; at < value.length; at++) {
      const why = whyNotJson(value[at], plain, nesting + 1);
      if (why !== undefined) return `[${at}]${why}`;
    }
    return undefined;
  }
  for (const key of Object.getOwnPropertySymbols(value))
    if (Object.prototype.propertyIsEnumerable.call(value, key)) return ' has a symbol as a key';
  for (const [key, part] of Object.entries(value)) {
    // JSON omits a field that is undefined, which means the same.
    const why = part === undefined ? undefined : whyNotJson(part, plain, nesting + 1);
    if (why !== undefined) return `.${key}${why}`;
  }
  return undefined;
}

/** The objects in a list. Any other value has none. */
export const objectsIn = (value: unknown): Fields[] => (Array.isArray(value) ? value.filter(isObject) : []);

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
