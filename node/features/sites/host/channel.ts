import type { Duplex } from 'node:stream';
import { connect, createSecureContext, TLSSocket } from 'node:tls';
import { encodeFrames, FrameScanner } from '../../../lib/framing.ts';
import { credentialsOf, keyText } from './link-keys.ts';
import { type Greeting, limits, linkProtocol, type Verdict } from './protocol.ts';

/** The tag of a record. */
const kinds = { control: 0, frame: 1 } as const;

export interface ChannelEvents {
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

/** An encrypted connection that carries records. It reads only while it has a listener. */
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
