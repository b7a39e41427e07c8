import { setTimeout as delay } from 'node:timers/promises';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { encode } from '../../kernel/interface/codec.ts';
import { exitReasonLengthMax } from '../../kernel/model/node-status.ts';
import type { HostNames } from './host-names.ts';
import type { NetworkKey } from './key-guard.ts';
import { createTransport } from './transport.ts';

/**
 * Time that the last messages of a node get to reach its peers before the process exits. On a busy machine, a connection
 * that has just been opened needs some of it.
 */
export const lastMessagesMs = 500;
const connectWithinMs = 1_500;

interface Unstarted {
  identity: Ed25519PrivateKey;
  networkKey: NetworkKey;
  /** Addresses of other nodes. */
  join: readonly string[];
  names: HostNames;
}

/**
 * Tells the cluster why a node exits that never started, for example because its port is in use. Best effort: it does
 * not listen, and it gives up after a short time.
 */
export async function announceWithoutNode(
  { identity, networkKey, join, names }: Unstarted,
  code: number,
  reason: string,
): Promise<void> {
  const transport = await createTransport({ identity, listen: [], announce: [], networkKey, names });
  const shortReason = reason.slice(0, exitReasonLengthMax);
  const body = { node: transport.self, start: '', code, reason: shortReason, endedMs: Date.now() };
  const message = encode('', { type: 'ended', body });
  const sent = new Promise<void>((resolve) => {
    const nothing = (): void => {};
    const connected = (node: string): void => {
      transport.send(node, message);
      setTimeout(resolve, lastMessagesMs);
    };
    const events = { connected, disconnected: nothing, dialFailed: nothing, frame: nothing, gossip: nothing };
    const dial = (): void => {
      for (const address of join) transport.dialAddress(address);
    };
    transport.start(events).then(dial, resolve);
  });
  await Promise.race([sent, delay(connectWithinMs)]);
}
