/** `valueBytesMax` of the node's limits. */
export const valueBytesMax = 16 * 1024 * 1024;

/** JSON would keep these as `{}`, and a replay would go on with something else than the first execution. */
const lost = /^\[object (Map|Set|Promise|Response|ReadableStream|AsyncGenerator|ArrayBuffer|RegExp)\]$/;

/** An error that no further try can mend. */
export const finalError = (message: string): Error => Object.assign(new TypeError(message), { retry: false });

/** The JSON of a value; the empty text for `undefined`. `what` names the value in the error. */
export function jsonOf(value: unknown, what: string): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value, (_key, part) => {
      if (typeof part === 'number' && !Number.isFinite(part)) throw new TypeError(`it has the number ${part}`);
      const [, kind] = (typeof part === 'object' && lost.exec(Object.prototype.toString.call(part))) || [];
      if (kind === 'Promise') throw new TypeError('it has a Promise, so an await is missing');
      if (kind !== undefined) throw new TypeError(`it has a ${kind}`);
      return part;
    });
  } catch (error) {
    throw finalError(
      `${what} is not JSON: ${(error as Error).message}. Return plain objects, lists, texts and numbers.`,
    );
  }
  if (text === undefined) return '';
  if (text.length * 3 > valueBytesMax && new TextEncoder().encode(text).byteLength > valueBytesMax) {
    throw finalError(
      `${what} has more than ${valueBytesMax} bytes of JSON. Store it elsewhere, and return its address.`,
    );
  }
  return text;
}

export const fromJson = (text: string): unknown => (text === '' ? undefined : JSON.parse(text));
