/** Larger arrays get a buffer of their own. */
export const briefBytesMax = 4 * 1024;
const sharedBytes = 64 * 1024;

const encoder = new TextEncoder();

let shared = new ArrayBuffer(sharedBytes);
let used = 0;

/**
 * Allocates bytes for short-lived data. Small arrays share one buffer, since allocating and freeing a buffer for each
 * costs more than filling it. Keeping one of them keeps the whole buffer in memory.
 */
export function briefBytes(byteLength: number): Uint8Array {
  if (byteLength > briefBytesMax) return new Uint8Array(byteLength);
  if (used + byteLength > sharedBytes) {
    shared = new ArrayBuffer(sharedBytes);
    used = 0;
  }
  used += byteLength;
  return new Uint8Array(shared, used - byteLength, byteLength);
}

/** Encodes a text for a short time, like `briefBytes`: `TextEncoder.encode` makes a buffer for each text. */
export function briefText(text: string): Uint8Array {
  const bytes = briefBytes(text.length);
  // Only ASCII has as many bytes as characters.
  return encoder.encodeInto(text, bytes).read === text.length ? bytes : encoder.encode(text);
}
