import { errors } from '../model/errors.ts';
import type { Message, MessageType } from '../wire/message.ts';
import { Envelope } from '../wire/messages.ts';

/**
 * The protocol version. Nodes with different ones drop each other's messages, so a release that raises it cannot be
 * rolled out node by node.
 */
export const wireVersion = 3;

/** The protocol version of a frame. In every version it is the first field, whatever follows. */
export const wireVersionOf = (bytes: Uint8Array): number | undefined => (bytes[0] === 0x08 ? bytes[1] : undefined);

/** Largest frame that is decoded at all, in bytes; the transport refuses larger ones before it reads them. */
export const frameBytesMax = 4 * 1024 * 1024;

const idLengthMax = 128;
const textLengthMax = 1024;

/** Message bodies that make no sense without the named part. */
const requiredParts: ReadonlyMap<MessageType, string> = new Map([
  ['hello', 'profile'],
  ['join', 'profile'],
  ['branchKeep', 'record'],
]);

/** Progress of a node's disk, counted in batches since the first one that was ever written to the disk. */
export interface DiskMark {
  /** Last batch that the present start of the node found on the disk. */
  found: number;
  /** Last durable batch. */
  batch: number;
}

export interface Decoded {
  /** Cluster that the sender belongs to; empty while it belongs to none. */
  cluster: string;
  /** Progress of the sender's disk; missing in gossip. */
  disk?: DiskMark;
  message: Message;
}

/**
 * Encodes a message for the wire; `disk` is the progress of this node's disk. Throws `messageTooLarge` or
 * `messageInvalid` when the receiver would refuse the message.
 */
export function encode(cluster: string, message: Message, disk?: DiskMark, bytesMax = frameBytesMax): Uint8Array {
  checkParts(message.type, message.body);
  const envelope: Envelope =
    disk === undefined
      ? { version: wireVersion, cluster, message }
      : { version: wireVersion, cluster, message, batch: disk.batch, foundBatch: disk.found };
  const bytes = Envelope.encode(envelope);
  checkTexts(message, bytes);
  if (bytes.byteLength > bytesMax) {
    throw errors.messageTooLarge({ type: message.type, bytes: bytes.byteLength, bytesMax });
  }
  return bytes;
}

/**
 * Decodes and checks a frame. Throws `messageInvalid` for anything that is not exactly one known message of this
 * version within its limits; the caller counts it and drops it, its state unchanged.
 */
export function decode(bytes: Uint8Array, bytesMax = frameBytesMax): Decoded {
  if (bytes.byteLength > bytesMax) {
    throw errors.messageInvalid({ reason: `${bytes.byteLength} bytes, at most ${bytesMax} are allowed` });
  }
  let envelope: Envelope;
  try {
    envelope = Envelope.decode(bytes);
  } catch (error) {
    throw errors.messageInvalid({ reason: error instanceof Error ? error.message : String(error) });
  }
  const { version, cluster, batch, foundBatch, message } = envelope;
  if (version !== wireVersion) {
    throw errors.messageInvalid({ reason: `wire version ${version}, this node speaks ${wireVersion}` });
  }
  if (message === undefined) throw errors.messageInvalid({ reason: 'an unknown message' });
  checkParts(message.type, message.body);
  checkTexts(message, bytes);
  checkLength('cluster', cluster, idLengthMax);
  if (batch === undefined || foundBatch === undefined) return { cluster, message };
  return { cluster, message, disk: { found: foundBatch, batch } };
}

function checkParts(type: MessageType, body: object): void {
  const part = requiredParts.get(type);
  if (part !== undefined && !(part in body)) throw errors.messageInvalid({ reason: `${type} without ${part}` });
}

/** `bytes`: the encoded message. A text has at most as many characters as bytes, so most messages need no look. */
function checkTexts({ type, body }: Message, bytes: Uint8Array): void {
  if (bytes.byteLength <= textLengthMax) return;
  const parts = (type === 'routed' ? { ...body, ...body.forward, ...body.answer } : body) as Record<string, unknown>;
  for (const name in parts) {
    const value = parts[name];
    if (typeof value === 'string' && value.length > textLengthMax) checkLength(`${type}.${name}`, value, textLengthMax);
  }
}

function checkLength(name: string, value: string, lengthMax: number): void {
  if (value.length > lengthMax) {
    throw errors.messageInvalid({ reason: `${name} has ${value.length} characters, at most ${lengthMax}` });
  }
}
