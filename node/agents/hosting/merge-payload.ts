import { fromBytes, joined, toBytes } from '../../lib/text.ts';

/** The input of the `merge` function in an agent's code. */
export interface MergePayload {
  branch: string;
  /** Ids of the tasks that ended on both sides. */
  both: string[];
  base: Uint8Array;
  theirs: Uint8Array;
}

const lengthBytes = 4;

/** Encodes, in this order: the length of the header (4 bytes, big-endian), the header as JSON, `base`, `theirs`. */
export function encodeMerge({ branch, both, base, theirs }: MergePayload): Uint8Array {
  const head = toBytes(JSON.stringify({ branch, both, baseBytes: base.byteLength }));
  const length = new Uint8Array(lengthBytes);
  new DataView(length.buffer).setUint32(0, head.byteLength);
  return joined([length, head, base, theirs]);
}

/** Decodes the output of `encodeMerge`. Throws on other bytes. */
export function decodeMerge(bytes: Uint8Array): MergePayload {
  const end = lengthBytes + new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(0);
  const head = JSON.parse(fromBytes(bytes.subarray(lengthBytes, end))) as {
    branch: string;
    both: string[];
    baseBytes: number;
  };
  const { branch, both, baseBytes } = head;
  return { branch, both, base: bytes.subarray(end, end + baseBytes), theirs: bytes.subarray(end + baseBytes) };
}
