import { randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';

/** Bytes in pieces of any size, such as a file stream or the body of an answer. */
export type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Reads given numbers of bytes from a stream, which is only pulled as far as needed. */
export class ByteSource {
  readonly #pieces: AsyncGenerator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);
  /** Number of bytes that were read. */
  position = 0;

  constructor(bytes: Bytes) {
    this.#pieces = (async function* () {
      yield* bytes;
    })();
  }

  /** The next bytes, in a buffer of their own; fewer than `length` only at the end of the stream. */
  async read(length: number): Promise<Buffer> {
    const pieces: Uint8Array[] = [];
    let missing = length;
    while (missing > 0) {
      if (this.#rest.byteLength === 0) {
        const next = await this.#pieces.next();
        if (next.done) break;
        this.#rest = next.value;
      }
      const piece = this.#rest.subarray(0, missing);
      this.#rest = this.#rest.subarray(piece.byteLength);
      missing -= piece.byteLength;
      pieces.push(piece);
    }
    this.position += length - missing;
    return Buffer.concat(pieces);
  }

  /** Releases the stream. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#pieces.return(undefined);
  }
}

/**
 * Why bytes are no usable backup. `foreign`: not a backup, or parts of two. `newer`: of a later format. `torn`: the end
 * is missing. `altered`: a checksum does not match. `reordered`: a record is missing, doubled or misplaced. `aborted`:
 * the node that wrote the file gave up.
 */
export type BackupProblem =
  | 'foreign'
  | 'newer'
  | 'torn'
  | 'altered'
  | 'reordered'
  | 'aborted'
  | 'notEncrypted'
  | 'passphraseNeeded'
  | 'passphraseWrong';

const anotherCopy = 'Use another copy of the file, or another backup.';

const texts: Record<BackupProblem, [what: string, next: string]> = {
  foreign: ['The file is foreign', 'Name a file that "conclave backup" wrote.'],
  newer: ['The backup is of a newer format', 'Use the release that wrote it, or a later one.'],
  torn: ['The backup is torn', anotherCopy],
  altered: ['The backup is altered', anotherCopy],
  reordered: ['The backup is reordered', anotherCopy],
  aborted: ['The backup was aborted', 'Take another backup.'],
  notEncrypted: [
    'The backup is not encrypted',
    'If you expect that, leave out "--passphrase-file" and unset CONCLAVE_BACKUP_PASSPHRASE.',
  ],
  passphraseNeeded: ['The backup is encrypted', 'Give it with "--passphrase-file" or CONCLAVE_BACKUP_PASSPHRASE.'],
  passphraseWrong: ['The passphrase is wrong', 'Give the passphrase with which the backup was taken.'],
};

/** A file is no complete backup, or cannot be opened. */
export class BackupError extends Error {
  override readonly name = 'BackupError';
  readonly problem: BackupProblem;
  readonly detail: string;

  constructor(problem: BackupProblem, detail: string) {
    const [what, next] = texts[problem];
    super(`${what}: ${detail}. Nothing was changed. ${next}`);
    this.problem = problem;
    this.detail = detail;
  }
}

// The layout of a file, with all numbers in big endian:
//
//   preamble: magic (16), format (2), 1 if encrypted (1), id of the file (8), CRC-32 of these (4)
//   frame:    id of the file (8), number (4), kind (1), length (4), CRC-32 of these (4), payload, its CRC-32 (4)
//
// The head of a frame has a checksum of its own, so that an altered length is not taken for a torn file.

/** The version of the format that this release writes, and the newest that it reads. */
export const backupFormat = 2;
/** The largest payload is a piece that ends with the largest row, or the list of the agents that a partial backup lacks. */
export const payloadBytesMax = 32 * 1024 * 1024;

const magic = Buffer.from('conclave backup\n');
const idBytes = 8;
const sumBytes = 4;
const preambleBytes = magic.length + 3 + idBytes + sumBytes;
const headBytes = idBytes + 9 + sumBytes;

export interface Frame {
  kind: number;
  /** Counts from 0. */
  number: number;
  payload: Buffer;
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

const withSum = (...fields: Uint8Array[]): Buffer => {
  const bytes = Buffer.concat(fields);
  return Buffer.concat([bytes, uint32(crc32(bytes))]);
};

const hasSum = (bytes: Buffer): boolean =>
  crc32(bytes.subarray(0, -sumBytes)) === bytes.readUInt32BE(bytes.length - sumBytes);

/** Makes the preamble and the frames of one file. */
export class FrameWriter {
  readonly #id = randomBytes(idBytes);
  /** The number of the next frame. */
  count = 0;

  preamble(format: number, isEncrypted: boolean): Buffer {
    return withSum(magic, Uint8Array.of(format >> 8, format & 0xff, isEncrypted ? 1 : 0), this.#id);
  }

  frame(kind: number, ...payload: Uint8Array[]): Buffer {
    const length = payload.reduce((sum, { byteLength }) => sum + byteLength, 0);
    if (length > payloadBytesMax) throw new RangeError(`a record of ${length} bytes, at most ${payloadBytesMax}`);
    const head = withSum(this.#id, uint32(this.count++), Uint8Array.of(kind), uint32(length));
    // zlib restarts its checksum at an empty buffer.
    const sum = payload.reduce((before, piece) => (piece.byteLength === 0 ? before : crc32(piece, before)), 0);
    return Buffer.concat([head, ...payload, uint32(sum)]);
  }
}

export interface OpenedFrames {
  format: number;
  isEncrypted: boolean;
  frames: AsyncGenerator<Frame>;
}

/** Reads the preamble. The frames that follow are checked one by one. Throws `BackupError`. */
export async function openFrames(source: ByteSource): Promise<OpenedFrames> {
  const preamble = await source.read(preambleBytes);
  if (!preamble.subarray(0, magic.length).equals(magic.subarray(0, preamble.length)))
    throw new BackupError('foreign', 'it does not begin as a backup does');
  if (preamble.length < preambleBytes) throw tornAt(source);
  if (!hasSum(preamble)) throw new BackupError('altered', 'its first bytes do not match their checksum');
  const format = preamble.readUInt16BE(magic.length);
  if (format > backupFormat)
    throw new BackupError('newer', `it has format ${format}, this program reads ${backupFormat}`);
  const id = preamble.subarray(-idBytes - sumBytes, -sumBytes);
  return { format, isEncrypted: preamble[magic.length + 2] === 1, frames: framesOf(source, id) };
}

export const tornAt = ({ position }: ByteSource): BackupError =>
  new BackupError('torn', position === 0 ? 'the file is empty' : `it ends after ${position} bytes, before its trailer`);

async function* framesOf(source: ByteSource, id: Buffer): AsyncGenerator<Frame> {
  for (let number = 0; ; number++) {
    const where = `the record at byte ${source.position}`;
    const head = await source.read(headBytes);
    if (head.length === 0) return;
    if (head.length < headBytes) throw tornAt(source);
    if (!hasSum(head)) throw new BackupError('altered', `${where} does not match its checksum`);
    if (!id.equals(head.subarray(0, idBytes))) throw new BackupError('foreign', `${where} is of another backup`);
    const found = head.readUInt32BE(idBytes);
    if (found !== number) throw new BackupError('reordered', `${where} has number ${found} in place of ${number}`);
    const length = head.readUInt32BE(idBytes + 5);
    if (length > payloadBytesMax) throw new BackupError('altered', `${where} is larger than any record`);
    const body = await source.read(length + sumBytes);
    if (body.length < length + sumBytes) throw tornAt(source);
    if (!hasSum(body)) throw new BackupError('altered', `${where} does not match its checksum`);
    yield { kind: head.readUInt8(idBytes + 4), number, payload: body.subarray(0, length) };
  }
}
