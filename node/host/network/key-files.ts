import { createHash, createPublicKey, randomBytes } from 'node:crypto';

/** The content of the two files that a node is started with. */
export interface KeyFiles {
  /** Undefined in a cluster without a network key. */
  networkKey: Uint8Array | undefined;
  tokenPublicKeysPem: string;
}

export const newNetworkKey = (): string => randomBytes(32).toString('hex');

/** Formats a pre-shared key of libp2p. A later generation says so in a fourth line, which libp2p ignores. */
export function networkKeyFile(key: string, later?: { generation: number; origin: string }): Buffer {
  const line = later === undefined ? '' : `\ngeneration ${later.generation} of ${later.origin}\n`;
  return Buffer.from(`/key/swarm/psk/1.0.0/\n/base16/\n${key}${line}`);
}

/** The fingerprint that all generations of a network key have in common. */
export const originOf = (file: Uint8Array | undefined): string =>
  (file && laterLineOf(file)?.[2]) ??
  createHash('sha256')
    .update(file ?? 'open')
    .digest('hex');

const linesOf = (file: Uint8Array): string[] => new TextDecoder().decode(file).split(/\r\n|\r|\n/);

const laterLineOf = (file: Uint8Array): RegExpExecArray | null =>
  /^generation (\d{1,9}) of ([0-9a-f]{64})$/.exec(linesOf(file)[3] ?? '');

/** Throws if the bytes are not a valid network key. */
export function readNetworkKey(file: Uint8Array): { key: string; generation: number; origin: string } {
  const key = linesOf(file)[2]?.toLowerCase() ?? '';
  if (!/^[0-9a-f]{64}$/.test(key)) throw new RangeError('The third line must be 32 bytes in base 16.');
  return { key, generation: Number(laterLineOf(file)?.[1] ?? 1), origin: originOf(file) };
}

/** Reads the public keys of a PEM file, each as SPKI in base 64. Throws if any is invalid. */
export const readPublicKeys = (pem: string): string[] =>
  pem
    .split(/(?=-----BEGIN )/)
    .filter((block) => block.trim() !== '')
    .map((block) => createPublicKey(block).export({ type: 'spki', format: 'der' }).toString('base64'));

export const publicKeysFile = (keys: readonly string[]): string =>
  keys.map((key) => `-----BEGIN PUBLIC KEY-----\n${key}\n-----END PUBLIC KEY-----\n`).join('');
