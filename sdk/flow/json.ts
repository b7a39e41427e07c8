/** `valueBytesMax` of the node's limits. */
export const valueBytesMax = 16 * 1024 * 1024;

/** An error that no further try can mend. */
export const finalError = (message: string): Error => Object.assign(new TypeError(message), { retry: false });

const withArticle = (name: string): string => `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`;

/** True for `Object.prototype` of any realm, and for the missing prototype of `Object.create(null)`. */
const isRoot = (prototype: object | null): boolean => prototype === null || Object.getPrototypeOf(prototype) === null;

/**
 * Describes a value that `JSON.stringify` would change without an error; undefined for any other. `given` is the value,
 * and `written` what its `toJSON` returned, or else the same.
 */
function describeLoss(given: unknown, written: unknown, isInArray: boolean): string | undefined {
  // A Buffer has a `toJSON`, and an invalid Date writes null.
  if (ArrayBuffer.isView(given)) return withArticle(given.constructor.name);
  if (given instanceof Date && written === null) return 'an invalid Date';
  // A field that is undefined is left out, and reads the same.
  if (written === undefined) return isInArray ? 'undefined in an array' : undefined;
  if (typeof written === 'number') return Number.isFinite(written) ? undefined : `the number ${written}`;
  if (written === null || typeof written === 'string' || typeof written === 'boolean') return undefined;
  if (typeof written !== 'object') return `a ${typeof written}`;
  if (written instanceof Promise) return 'a Promise, so an await is missing';
  const prototype: object | null = Object.getPrototypeOf(written);
  const isArray = Array.isArray(written);
  if (!isRoot(isArray && prototype !== null ? Object.getPrototypeOf(prototype) : prototype))
    return withArticle(written.constructor?.name || 'generator or an instance of a class');
  if (isArray) return Object.values(written).length > written.length ? 'an array with named fields' : undefined;
  const isField = (key: symbol): boolean => Object.prototype.propertyIsEnumerable.call(written, key);
  return Object.getOwnPropertySymbols(written).some(isField) ? 'a symbol as a key' : undefined;
}

/**
 * `JSON.stringify` that throws a final error instead of changing a value. An object with `toJSON`, such as a `Date`,
 * stands for what that method returns. `undefined` gives the empty text. `what` names the value in the error.
 */
export function strictJson(value: unknown, what: string): string {
  function check(this: Record<string, unknown>, key: string, written: unknown): unknown {
    const loss = describeLoss(this[key], written, Array.isArray(this));
    if (loss !== undefined) throw new TypeError(`it has ${loss}${key === '' ? '' : ` (at "${key}")`}`);
    return written;
  }
  try {
    return JSON.stringify(value, check) ?? '';
  } catch (error) {
    throw finalError(`${what} is not JSON: ${(error as Error).message}. Use plain objects, lists, texts and numbers.`);
  }
}

/**
 * `Promise.all` of functions that return nothing gives an array of `undefined`, after their work is done. Readers outside of
 * flows see `null` for each, as they do for `undefined` itself. The space at the end tells `fromJson` the difference.
 */
const voidsEnd = 'null] ';
const isVoids = (value: unknown): value is undefined[] =>
  Array.isArray(value) && value.length > 0 && value.every((item) => item === undefined);

/** `strictJson` for a value of a run, whose size is limited. */
export function jsonOf(value: unknown, what: string): string {
  const text = isVoids(value) ? `[${'null,'.repeat(value.length - 1)}${voidsEnd}` : strictJson(value, what);
  if (text.length * 3 > valueBytesMax && new TextEncoder().encode(text).byteLength > valueBytesMax) {
    throw finalError(
      `${what} has more than ${valueBytesMax} bytes of JSON. Store it elsewhere, and return its address.`,
    );
  }
  return text;
}

export function fromJson(text: string): unknown {
  if (text === '') return undefined;
  const value = JSON.parse(text);
  const hasVoids = text.endsWith(voidsEnd) && (value as unknown[]).every((item) => item === null);
  return hasVoids ? value.fill(undefined) : value;
}
