const shifted = (crc: number): number => (crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1);

/** CRC-32C (Castagnoli, RFC 3720 appendix B.4), as LevelDB uses it; Node's own crc32 has another polynomial. */
const table = new Uint32Array(256).map((_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = shifted(crc);
  return crc >>> 0;
});

/** Computes the checksum of the pieces as if they were concatenated. */
export function crc32c(...pieces: readonly Uint8Array[]): number {
  let crc = 0xffffffff;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length; at++) {
      crc = (table[(crc ^ (piece[at] as number)) & 0xff] as number) ^ (crc >>> 8);
    }
  }
  return (crc ^ 0xffffffff) >>> 0;
}

/** Whether the masked checksum of some prefix of the bytes, which is not empty, is this one. */
export function hasPrefixWith(bytes: Uint8Array, maskedCrc: number): boolean {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc = (table[(crc ^ byte) & 0xff] as number) ^ (crc >>> 8);
    if (masked((crc ^ 0xffffffff) >>> 0) === maskedCrc) return true;
  }
  return false;
}

/**
 * Returns the offset of the byte in which one flipped bit gives the bytes this masked checksum, if there is one. A CRC is
 * linear: the change that a bit causes depends only on its distance from the end.
 */
export function flippedByte(bytes: Uint8Array, maskedCrc: number): number | undefined {
  const crc = crc32c(bytes);
  let change = 1;
  for (let bit = 8 * bytes.length - 1; bit >= 0; bit--) {
    change = shifted(change);
    if (masked((crc ^ change) >>> 0) === maskedCrc) return bit >> 3;
  }
  return undefined;
}

/** Masks a checksum as LevelDB stores it, because the CRC of data that contains CRCs is weak. */
export function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}
