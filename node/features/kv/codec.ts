import type { Serial } from '../../../consensus/sessions.ts';
import type { Codec } from '../../kernel/registry.ts';
import { fromBytes, toBytes } from '../../lib/text.ts';

/** Fields that all changes of the key-value space have in common. */
interface KvChange {
  key: string;
  /** Log index of the key's last change that the command requires; 0: the key must not exist. */
  ifIndex?: number | undefined;
}

export type KvCommand = ({ kind: 'kvPut'; value: Uint8Array } | { kind: 'kvDelete' }) & KvChange;

type Stamped = KvCommand & { atMs: number; by?: Serial };

/** First byte of an entry. All other commands are JSON and begin with a brace. */
const putMark = 1;
const deleteMark = 2;
const hasIfIndex = 1;
const hasSerial = 2;
const numberBytes = 8;
/** Mark, flags, and the leader's wall clock. */
const headBytes = 2 + numberBytes;
const keyLengthBytes = 2;

/**
 * Encodes a command. The layout is: mark, flags, time (ms, double); if their flags are set, the index of the condition,
 * and session, serial and lowest serial (doubles); the length of the key (16 bits), the key, and the value up to the
 * end. All numbers are big-endian.
 */
function encode(command: Stamped): Uint8Array {
  const { ifIndex, by } = command;
  const key = toBytes(command.key);
  const value = command.kind === 'kvPut' ? command.value : undefined;
  // The id of a session is a log index.
  const serial = by === undefined ? [] : [Number(by.session), by.serial, by.lowest];
  const numbers = [...(ifIndex === undefined ? [] : [ifIndex]), ...serial];
  const keyAt = headBytes + numbers.length * numberBytes + keyLengthBytes;
  const bytes = new Uint8Array(keyAt + key.byteLength + (value?.byteLength ?? 0));
  const view = new DataView(bytes.buffer);
  bytes[0] = value === undefined ? deleteMark : putMark;
  bytes[1] = (ifIndex === undefined ? 0 : hasIfIndex) | (by === undefined ? 0 : hasSerial);
  view.setFloat64(2, command.atMs);
  let at = headBytes;
  for (const number of numbers) {
    view.setFloat64(at, number);
    at += numberBytes;
  }
  view.setUint16(at, key.byteLength);
  bytes.set(key, keyAt);
  if (value !== undefined) bytes.set(value, keyAt + key.byteLength);
  return bytes;
}

/**
 * Decodes a command. The value is a view of `bytes`. Throws `RangeError` when the entry is shorter than its fields say.
 */
function decode(bytes: Uint8Array): Stamped {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const flags = view.getUint8(1);
  let at = headBytes;
  const next = (): number => {
    at += numberBytes;
    return view.getFloat64(at - numberBytes);
  };
  const ifIndex = flags & hasIfIndex ? next() : undefined;
  const by = flags & hasSerial ? { session: String(next()), serial: next(), lowest: next() } : undefined;
  const keyAt = at + keyLengthBytes;
  const valueAt = keyAt + view.getUint16(at);
  if (valueAt > bytes.byteLength) throw new RangeError('the key is longer than the entry');
  const change = {
    atMs: view.getFloat64(2),
    key: fromBytes(bytes.subarray(keyAt, valueAt)),
    ...(ifIndex === undefined ? {} : { ifIndex }),
    ...(by === undefined ? {} : { by }),
  };
  if (view.getUint8(0) === deleteMark) return { kind: 'kvDelete', ...change };
  return { kind: 'kvPut', ...change, value: bytes.subarray(valueAt) };
}

/** Values go into the log as raw bytes, since encoding them as JSON would cost more than the rest of a write. */
export const kvCodec: Codec<Stamped> = { marks: [putMark, deleteMark], encode, decode };
