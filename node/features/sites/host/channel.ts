import { createPrivateKey, createPublicKey, type KeyObject, sign, X509Certificate } from 'node:crypto';
import { Duplex } from 'node:stream';
import { connect, createSecureContext, TLSSocket } from 'node:tls';
import type { WebSocket } from 'ws';
import { encodeFrames, FrameScanner } from '../../../lib/framing.ts';
import { type Greeting, limits, linkProtocol, type Verdict } from './protocol.ts';

/** What PKCS #8 has in front of an Ed25519 seed (RFC 8410, section 7). */
const seedPrefix = Buffer.from('302e020100300506032b657004220420', 'hex');

const privateKeyOf = (seed: string): KeyObject =>
  createPrivateKey({ key: Buffer.concat([seedPrefix, Buffer.from(seed, 'base64url')]), format: 'der', type: 'pkcs8' });

/** Returns a public key as the log has it, in base64url; undefined for a key that is not Ed25519. */
const keyText = (key: KeyObject | undefined): string | undefined =>
  key?.asymmetricKeyType === 'ed25519' ? key.export({ format: 'jwk' }).x : undefined;

/** Returns the public key of a seed, both in base64url. */
export const publicKeyOf = (seed: string): string => keyText(createPublicKey(privateKeyOf(seed))) ?? '';

/** One DER element of less than 256 bytes. */
function der(tag: number, ...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(tag, ...(body.length < 0x80 ? [] : [0x81]), body.length), body]);
}

const sequence = (...parts: Uint8Array[]): Buffer => der(0x30, ...parts);
const ed25519 = sequence(Buffer.from('06032b6570', 'hex'));
const commonName = Buffer.from('0603550403', 'hex');
const name = sequence(der(0x31, sequence(commonName, der(0x0c, Buffer.from('conclave')))));
/** The end is RFC 5280's "no well-defined expiration date". */
const validity = sequence(der(0x17, Buffer.from('000101000000Z')), der(0x18, Buffer.from('99991231235959Z')));

/**
 * Returns the key and a certificate for TLS, as PEM. Node has no raw public keys (RFC 7250), so the certificate is an
 * envelope for the key: the peer compares the key and reads nothing else. The library for certificates would add a
 * tenth of a second and some megabytes to each node with a link.
 */
function credentialsOf(seed: string): { key: string; cert: string } {
  const key = privateKeyOf(seed);
  const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' });
  const body = sequence(der(0x02, Buffer.of(1)), ed25519, name, validity, name, publicKey);
  const certificate = sequence(body, ed25519, der(0x03, Buffer.of(0), sign(null, body, key)));
  return {
    key: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
    cert: new X509Certificate(certificate).toString(),
  };
}

/** The tag of a record. */
const kinds = { control: 0, frame: 1 } as const;

interface ChannelEvents {
  /** A greeting or a verdict. What the other side sent may have any fields. */
  control(message: Record<string, unknown>): void;
  /**
   * A frame, or no bytes when a part of one has arrived. Without this listener the other side is not accepted yet, and a
   * frame closes the channel.
   */
  frame?(bytes: Uint8Array): void;
  closed(reason: string): void;
}

/** Runs the TLS 1.3 handshake, in which both sides prove their keys. The caller must compare `peerKey`. */
export function secure(stream: Duplex, side: 'home' | 'site', seed: string): Promise<Channel> {
  const secureContext = createSecureContext({ ...credentialsOf(seed), minVersion: 'TLSv1.3' });
  // No authority vouches for the keys: they are pinned.
  const options = { secureContext, ALPNProtocols: [linkProtocol], rejectUnauthorized: false };
  const socket =
    side === 'home'
      ? new TLSSocket(stream, { ...options, isServer: true, requestCert: true })
      : connect({ ...options, socket: stream });
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      socket.destroy();
      reject(error);
    };
    const broke = (): void => fail(new Error('the connection was closed during the handshake'));
    socket.on('error', fail).once('end', broke).once('close', broke);
    socket.once(side === 'home' ? 'secure' : 'secureConnect', () => {
      const peerKey = keyText(socket.getPeerX509Certificate()?.publicKey);
      if (socket.alpnProtocol !== linkProtocol) return fail(new Error(`the other side does not speak ${linkProtocol}`));
      if (peerKey === undefined) return fail(new Error('the other side has shown no Ed25519 key'));
      socket.off('error', fail).off('end', broke).off('close', broke);
      resolve(new Channel(socket, peerKey));
    });
  });
}

/**
 * An encrypted connection that carries records. It reads only while it has a listener.
 *
 * Node has TLS built in, while the Noise library needs libp2p's streams. Both ends have their keys in their logs, so a
 * removed node knows them: after a theft, the site has to be removed and invited again.
 */
export class Channel extends FrameScanner {
  /** The public key that the other side has proved. */
  readonly peerKey: string;
  readonly #socket: TLSSocket;
  #events: ChannelEvents | undefined;
  /** The record whose header has been read, until it is delivered. */
  #record: { kind: number; content: Buffer; isComplete: boolean } | undefined;
  #closedFor: string | undefined;

  constructor(socket: TLSSocket, peerKey: string) {
    super(1);
    this.#socket = socket;
    this.peerKey = peerKey;
    socket.on('readable', () => this.#read());
    socket.on('error', (error: NodeJS.ErrnoException) => this.close(error.code ?? error.message));
    for (const event of ['end', 'close']) socket.on(event, () => this.close('the other side closed the connection'));
  }

  listen(events: ChannelEvents): void {
    if (this.#closedFor !== undefined) return events.closed(this.#closedFor);
    this.#events = events;
    this.#read();
  }

  /** Resolves with the next greeting or verdict; what follows it waits for `listen`. Rejects when the channel closes. */
  receive(): Promise<Record<string, unknown>> {
    return new Promise((resolve, reject) =>
      this.listen({
        control: (message) => {
          this.#events = undefined;
          resolve(message);
        },
        closed: (reason) => reject(new Error(reason)),
      }),
    );
  }

  sendControl(message: Greeting | Verdict): void {
    this.#write(kinds.control, Buffer.from(JSON.stringify(message)));
  }

  sendFrame(bytes: Uint8Array): void {
    if (bytes.byteLength > limits.frameBytes) this.close(`a frame of ${bytes.byteLength} bytes is too large to send`);
    else this.#write(kinds.frame, bytes);
  }

  /** Delivers nothing more from now on. What was sent still has a moment to arrive. */
  close(reason: string): void {
    if (this.#closedFor !== undefined) return;
    this.#closedFor = reason;
    this.#socket.end();
    setTimeout(() => this.#socket.destroy(), limits.farewellMs).unref();
    const events = this.#events;
    this.#events = undefined;
    events?.closed(reason);
  }

  #write(kind: number, bytes: Uint8Array): void {
    if (this.#closedFor !== undefined) return;
    if (this.#socket.writableLength > limits.unsentBytes)
      return this.close('the other side does not read what is sent');
    this.#socket.write(encodeFrames([bytes], [kind]));
  }

  /** What follows a record stays in the socket, since the record's listener may stop the reading or begin it anew. */
  #read(): void {
    while (this.#events !== undefined) {
      const chunk: Buffer | null = this.#socket.read();
      if (chunk === null) return;
      const end = this.scan(chunk, 0);
      if (end < chunk.length) this.#socket.unshift(chunk.subarray(end));
      if (this.#record === undefined) continue;
      const { kind, content, isComplete } = this.#record;
      if (isComplete) this.#record = undefined;
      if (kind === kinds.frame) this.#events?.frame?.(isComplete ? content : new Uint8Array());
      else if (isComplete) this.#events?.control(readObject(content));
    }
  }

  protected onHeader(length: number, kind: number): void {
    const isFrame = kind === kinds.frame && this.#events?.frame !== undefined;
    if (!isFrame && kind !== kinds.control) this.close(`the other side sent an unexpected record of kind ${kind}`);
    else if (length > (isFrame ? limits.frameBytes : limits.controlBytes))
      this.close(`the other side sent a record of ${length} bytes, which is too large`);
    else this.#record = { kind, content: Buffer.alloc(length), isComplete: false };
  }

  protected onPart(part: Uint8Array, offset: number, isLast: boolean): void {
    if (this.#record === undefined) return;
    this.#record.content.set(part, offset);
    this.#record.isComplete = isLast;
  }
}

function readObject(content: Buffer): Record<string, unknown> {
  try {
    return { ...JSON.parse(content.toString()) };
  } catch {
    return {};
  }
}

/**
 * The bytes of an open WebSocket, with back-pressure in both directions. The library's own stream makes one message of
 * a write of any size, which the other side could not limit.
 */
export function byteStreamOf(socket: WebSocket): Duplex {
  const stream = new Duplex({
    read: () => socket.resume(),
    write(bytes: Buffer, _encoding, done) {
      let at = 0;
      for (; at + limits.chunkBytes < bytes.length; at += limits.chunkBytes)
        socket.send(bytes.subarray(at, at + limits.chunkBytes));
      // A failed write ends in `close`, which may have the other side's reason.
      socket.send(bytes.subarray(at), () => done());
    },
    final(done) {
      socket.close();
      done();
    },
    destroy(error, done) {
      socket.terminate();
      done(error);
    },
  });
  socket.on('message', (bytes: Buffer) => stream.push(bytes) || socket.pause());
  socket.on('error', () => socket.terminate());
  socket.on('close', () => stream.push(null));
  return stream;
}
