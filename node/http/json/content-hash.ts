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
