import { fromBytes, fromJson } from './text.ts';

const quote = 0x22;
const comma = 0x2c;
const backslash = 0x5c;
const listBegin = 0x5b;
const listEnd = 0x5d;
const objectBegin = 0x7b;
const objectEnd = 0x7d;

/** The offset of a comma between two fields of the outer object, or between two items of a field that is a list. */
interface Cut {
  at: number;
  isInList: boolean;
}

/** The first cut that is at least `bytesMin` behind another one; undefined when the text ends before. */
function cutAfter(bytes: Uint8Array, previous: Cut, bytesMin: number): Cut | undefined {
  let { isInList } = previous;
  let depth = isInList ? 2 : 1;
  for (let at = previous.at + 1; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === quote) {
      for (at += 1; at < bytes.length && bytes[at] !== quote; at++) if (bytes[at] === backslash) at += 1;
    } else if (byte === listBegin || byte === objectBegin) {
      depth += 1;
      if (depth === 2) isInList = byte === listBegin;
    } else if (byte === listEnd || byte === objectEnd) {
      depth -= 1;
      if (depth === 1) isInList = false;
    } else if (byte === comma && depth === (isInList ? 2 : 1) && at - previous.at >= bytesMin) return { at, isInList };
  }
  return undefined;
}

/**
 * Does the work of `fromJson` for an object with long lists, and yields after each `stepBytes` of its text. A step is
 * longer by at most one item of a list, or one other field. The names of the fields must not be empty or numbers.
 */
export function* parseInSteps(bytes: Uint8Array, stepBytes: number): Generator<void, unknown> {
  if (bytes.length <= stepBytes) return fromJson(fromBytes(bytes));
  const object: Record<string, unknown> = {};
  let lastField: unknown;
  for (let from: Cut = { at: 0, isInList: false }; ; yield) {
    const to = cutAfter(bytes, from, stepBytes);
    // Brackets make each piece an object. The rest of a list that was cut becomes its field without a name.
    const begin = from.isInList ? '{"":[' : '{';
    const end = to === undefined ? '' : to.isInList ? ']}' : '}';
    const piece = fromJson(`${begin}${fromBytes(bytes.subarray(from.at + 1, to?.at))}${end}`) as object;
    for (const [name, value] of Object.entries(piece)) {
      if (name === '') for (const item of value) (lastField as unknown[]).push(item);
      else lastField = object[name] = value;
    }
    if (to === undefined) return object;
    from = to;
  }
}
