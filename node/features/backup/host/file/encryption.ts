// An encrypted file has the bytes of a plain one in chunks of AES-256-GCM. The key comes from scrypt with a new salt for
// each file, and the nonce is the number of the frame, so a chunk opens only in its place. The plain file's trailer
// authenticates the end.
import { createCipheriv, createDecipheriv, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { BackupError, ByteSource, type Bytes, type Frame, FrameWriter } from './frames.ts';

const cipherName = 'aes-256-gcm';
const keyBytes = 32;
const saltBytes = 16;
const checkBytes = 16;
const tagBytes = 16;
const chunkBytes = 256 * 1024;
/** The plain file has a format of its own, so a release opens this envelope around any backup that it can read. */
const envelopeFormat = 1;
const kinds = { key: 100, chunk: 101 };
/** Scrypt's N as a power of 2, with r = 8 and p = 2: OWASP's setting for 64 MiB. A file can ask for at most 256 MiB. */
const costs = { usual: 16, max: 18 };

/** The key, and bytes by which a wrong passphrase is told from an altered file. */
function derive(passphrase: string, salt: Uint8Array, cost: number): Promise<{ key: Buffer; check: Buffer }> {
  const options = { N: 2 ** cost, r: 8, p: 2, maxmem: 2 ** (costs.max + 11) };
  return new Promise((resolve, reject) =>
    scrypt(passphrase.normalize('NFC'), salt, keyBytes + checkBytes, options, (error, bytes) =>
      error ? reject(error) : resolve({ key: bytes.subarray(0, keyBytes), check: bytes.subarray(keyBytes) }),
    ),
  );
}

function nonceOf(number: number): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUInt32BE(number, 8);
  return nonce;
}

/** Encrypts a plain backup file. `cost`: log2 of scrypt's N. */
export async function* encrypted(plain: Bytes, passphrase: string, cost = costs.usual): AsyncGenerator<Uint8Array> {
  const salt = randomBytes(saltBytes);
  const { key, check } = await derive(passphrase, salt, cost);
  const file = new FrameWriter();
  await using source = new ByteSource(plain);
  // A source that fails at once leaves no bytes behind.
  let chunk = await source.read(chunkBytes);
  yield file.preamble(envelopeFormat, true);
  yield file.frame(kinds.key, Uint8Array.of(cost), salt, check);
  for (; chunk.length > 0; chunk = await source.read(chunkBytes)) {
    const cipher = createCipheriv(cipherName, key, nonceOf(file.count));
    yield file.frame(kinds.chunk, cipher.update(chunk), cipher.final(), cipher.getAuthTag());
  }
}

async function keyIn({ kind, payload }: Frame, passphrase: string): Promise<Buffer> {
  const [cost = 0] = payload;
  if (kind !== kinds.key || payload.length !== 1 + saltBytes + checkBytes || cost < 1 || cost > costs.max)
    throw new BackupError('altered', 'the description of its key is not valid');
  const { key, check } = await derive(passphrase, payload.subarray(1, 1 + saltBytes), cost);
  if (timingSafeEqual(check, payload.subarray(-checkBytes))) return key;
  throw new BackupError('passphraseWrong', 'it does not open this backup');
}

function opened(key: Buffer, { number, payload }: Frame): Buffer {
  try {
    const decipher = createDecipheriv(cipherName, key, nonceOf(number), { authTagLength: tagBytes });
    const plain = decipher.setAuthTag(payload.subarray(-tagBytes)).update(payload.subarray(0, -tagBytes));
    decipher.final();
    return plain;
  } catch {
    throw new BackupError('altered', `its encrypted chunk ${number} is not authentic`);
  }
}

/** The plain file in the frames of an encrypted one. No byte is passed on before its chunk is authenticated. */
export async function* decrypted(frames: AsyncIterable<Frame>, passphrase: string): AsyncGenerator<Uint8Array> {
  let key: Buffer | undefined;
  for await (const frame of frames) {
    if (key === undefined) key = await keyIn(frame, passphrase);
    else yield opened(key, frame);
  }
}
