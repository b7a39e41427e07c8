const quote = 34;
const comma = 44;
const openList = 91;
const backslash = 92;
const closeList = 93;
const openObject = 123;
const closeObject = 125;

/** FNV-1a: one multiplication for each character. */
const begin = 0x811c9dc5 | 0;
const take = (hash: number, code: number): number => Math.imul(hash ^ code, 0x01000193);

/** The final mix of MurmurHash3. Hashes are added up, and without it the sums of similar objects would collide. */
function spread(hash: number): number {
  let mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}

/**
 * A 32-bit hash that tells a retried request from another request with the same id. `json` is the output of
 * `JSON.stringify`. The order of an object's keys does not count, because programs may write them in another order when
 * they retry. The hash does not protect against deliberate collisions. It is stored, so a different algorithm would
 * refuse retries.
 */
export function contentHash(json: string): number {
  /**
   * Three numbers for each enclosing object or list: the hash before it, the sum of its members, and 1 if it is an
   * object.
   */
  const outer: number[] = [];
  let hash = begin;
  let sum = 0;
  let isObject = 0;
  let isText = false;
  for (let at = 0; at < json.length; at++) {
    const code = json.charCodeAt(at);
    if (isText || code === quote) {
      hash = take(hash, code);
      if (code === quote) isText = !isText;
      else if (code === backslash) hash = take(hash, json.charCodeAt(++at));
    } else if (code === openObject || code === openList) {
      outer.push(take(hash, code), sum, isObject);
      hash = begin;
      sum = 0;
      isObject = code === openObject ? 1 : 0;
    } else if (isObject === 1 && code === comma) {
      sum = (sum + spread(hash)) | 0;
      hash = begin;
    } else if (code === closeObject || code === closeList) {
      const inner = spread(isObject === 1 ? (sum + spread(hash)) | 0 : hash);
      isObject = outer.pop() ?? 0;
      sum = outer.pop() ?? 0;
      hash = take(outer.pop() ?? begin, inner);
    } else hash = take(hash, code);
  }
  return spread(hash) >>> 0;
}

const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };
const parseWith = JSON.parse as (
  text: string,
  reviver: (this: unknown, key: string, value: unknown, context: { source?: string }) => unknown,
) => unknown;

/**
 * Matches the numbers of a text by `JSON.stringify` that JavaScript may write in another way: `1.0`, `1e0`, `-0`, long
 * numbers. Parts of strings may match as well.
 */
const suspects = /(?<=^|[[:,])-?(?:[\d.]{16}|[\d.]+[eE]|\d+\.\d*0(?!\d)|0\.0{6}|(?<=-)0(?![\d.]))[\d.eE+-]*/g;
/** Numbers that JavaScript cannot represent are written without an exponent if this many zeros are enough. */
const zerosMax = 100;

/**
 * Writes equal numbers in equal ways, so that texts can be compared: `1.0` and `1e0` become `1`. No digit is lost. The
 * numbers of `JSON.stringify` stay as they are.
 */
export function canonicalNumbers(json: string): string {
  if (!hasUnusualNumber(json)) return json;
  return JSON.stringify(
    parseWith(json, (_, value, { source }) => {
      const isUsual = typeof value !== 'number' || source === undefined || String(value) === source;
      return isUsual ? value : rawJSON(canonicalNumber(source));
    }),
  );
}

/** Whether a number may have another text than the one that JavaScript writes. */
function hasUnusualNumber(json: string): boolean {
  for (const [text] of json.matchAll(suspects)) if (String(Number(text)) !== text) return true;
  return false;
}

function canonicalNumber(source: string): string {
  const exact = decimalText(source);
  const text = String(Number(source));
  return Number.isFinite(Number(source)) && decimalText(text) === exact ? text : exact;
}

/** Returns one text for each decimal number, however it is written. */
function decimalText(source: string): string {
  const [mantissa = '', power = '0'] = source.replace(/^-/, '').toLowerCase().split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  const all = whole + fraction;
  let from = 0;
  let to = all.length;
  while (from < to && all[from] === '0') from++;
  while (from < to && all[to - 1] === '0') to--;
  if (from === to) return '0';
  const sign = source.startsWith('-') ? '-' : '';
  const digits = all.slice(from, to);
  /** Position of the decimal point, counted from the first digit. */
  const point = whole.length + Number(power) - from;
  if (Math.max(point - digits.length, -point) > zerosMax) return `${sign}${digits}e${point - digits.length}`;
  if (point <= 0) return `${sign}0.${'0'.repeat(-point)}${digits}`;
  const padded = digits.padEnd(point, '0');
  return `${sign}${padded.slice(0, point)}${point < padded.length ? `.${padded.slice(point)}` : ''}`;
}
