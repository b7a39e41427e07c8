import { noise } from '@chainsafe/libp2p-noise';
import type { MessageStream, PrivateKey, Upgrader } from '@libp2p/interface';
import { peerIdFromPrivateKey } from '@libp2p/peer-id';
import { lpStream } from '@libp2p/utils';
import { joinPreamble } from '../network/join-preamble.ts';

/** 1. From the newcomer, in plain text after the preamble. */
export interface Greeting {
  invitation: string;
}

/**
 * 2. From the sponsor, in plain text. Anybody could have sent it, so it only chooses the words of an error. After `known`
 * follows a Noise handshake, in which the sponsor proves the fingerprint and the newcomer its node id.
 */
export interface GreetingAnswer {
  cluster: string;
  /** `later`: the sponsor is busy, or reaches no leader. */
  invitation: 'known' | 'unknown' | 'later';
}

/** 3. From the newcomer, encrypted. */
export interface JoinRequest {
  secret: string;
  name: string;
  /** Multiaddrs that the newcomer will announce. */
  addresses: string[];
  /** What the newcomer answers on its peer port, by which the sponsor tells it from any other program. */
  callBackWord: string;
}

/** The contents of the two key files of a node. */
export interface JoinKeys {
  /** In base64. */
  networkKey: string;
  tokenPublicKeysPem: string;
}

/** 4. From the sponsor, encrypted. `leaderMs`: the time on the leader's clock. */
export type JoinAnswer =
  | { outcome: 'admitted'; keys: JoinKeys; leaderMs: number }
  | { outcome: 'refused'; reason: string; leaderMs?: number }
  | { outcome: 'unreachable'; failures: string[]; seenAt: string }
  | { outcome: 'later'; reason: string };

/** Time limit for a whole exchange, on each side. */
export const exchangeMsMax = 15_000;
const messageBytesMax = 16 * 1024;

/** JSON messages with their length in front. What the other side sent may have any fields. */
export interface Messages {
  send(message: Greeting | GreetingAnswer | JoinRequest | JoinAnswer): Promise<void>;
  receive<T>(signal?: AbortSignal): Promise<Partial<T>>;
  /** Stops reading, so that a handshake can use the stream. */
  release(): void;
}

export function messagesOn(stream: MessageStream, signal: AbortSignal): Messages {
  const frames = lpStream(stream, { maxDataLength: messageBytesMax, maxBufferSize: 2 * messageBytesMax });
  return {
    send: (message) => frames.write(Buffer.from(JSON.stringify(message)), { signal }),
    async receive(sooner = signal) {
      const frame = await frames.read({ signal: sooner });
      return JSON.parse(new TextDecoder().decode(frame.subarray())) ?? {};
    },
    release: () => void frames.unwrap(),
  };
}

/**
 * Returns libp2p's Noise XX handshake, as nodes use it among themselves. The prologue separates the two uses:
 * a join handshake is never valid for a connection between nodes.
 */
export function handshakeAs(privateKey: PrivateKey, { log }: MessageStream) {
  const upgrader = { getStreamMuxers: () => new Map() } as Upgrader;
  const components = {
    privateKey,
    peerId: peerIdFromPrivateKey(privateKey),
    logger: { forComponent: () => log },
    upgrader,
  };
  return noise({ prologueBytes: joinPreamble })(components);
}
