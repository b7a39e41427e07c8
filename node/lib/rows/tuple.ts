import { bytesOfKey, type KeyRange, keyOfBytes, type RowKey } from './rows.ts';

// Keys that sort like their parts, as in FoundationDB's tuple layer: numbers by value, then strings by code point, and a
// tuple before all that extend it.

export type KeyPart = string | number;

const numberTag = '\x01';
const stringTag = '\x02';
const float = new DataView(new ArrayBuffer(8));
const floatBytes = new Uint8Array(float.buffer);
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const isPlain = /^[ -~]*$/;

/** The bits of a positive float sort like its value, and those of a negative one the other way round. */
function flip(isNegative: boolean): void {
  if (isNegative) for (let at = 0; at < 8; at++) floatBytes[at] = ~(floatBytes[at] as number);
  else floatBytes[0] = (floatBytes[0] as number) ^ 0x80;
}

function encodePart(part: KeyPart): RowKey {
  if (typeof part === 'string') {
    const bytes = isPlain.test(part) ? part : keyOfBytes(encoder.encode(part)).replaceAll('\0', '\0\xff');
    return `${stringTag}${bytes}\0`;
  }
  // Adding 0 turns -0 into 0.
  float.setFloat64(0, part + 0);
  flip(part < 0);
  return numberTag + keyOfBytes(floatBytes);
}

/** The caller excludes NaN, and strings with lone surrogates, which UTF-8 cannot tell apart. */
export const tuple = (...parts: readonly KeyPart[]): RowKey =>
  parts.reduce<RowKey>((key, part) => key + encodePart(part), '');

/** The keys that are `key`, or `key` and further parts. `prefixed` would also take a longer string with a zero byte. */
export const extending = (key: RowKey): KeyRange => ({ from: key, to: `${key}\xff` });

/** The reverse of `tuple`, from index `at` of the key on. Throws `RangeError` if that is no tuple. */
export function partsOf(key: RowKey, at = 0): KeyPart[] {
  const parts: KeyPart[] = [];
  while (at < key.length) {
    if (key[at] === numberTag && at + 9 <= key.length) {
      floatBytes.set(bytesOfKey(key.slice(at + 1, at + 9)));
      flip(key.charCodeAt(at + 1) < 0x80);
      parts.push(float.getFloat64(0));
      at += 9;
      continue;
    }
    let end = key.indexOf('\0', at);
    while (end !== -1 && key[end + 1] === '\xff') end = key.indexOf('\0', end + 2);
    if (key[at] !== stringTag || end === -1) throw new RangeError('the key of a row is no tuple');
    const bytes = key.slice(at + 1, end);
    parts.push(isPlain.test(bytes) ? bytes : decoder.decode(bytesOfKey(bytes.replaceAll('\0\xff', '\0'))));
    at = end + 1;
  }
  return parts;
}
