import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { loadIdentity } from '../../../node/host/network/identity.ts';
import { createTransport } from '../../../node/host/network/transport.ts';
import type { Transport } from '../../../node/host/runner/ports.ts';
import { decode } from '../../../node/kernel/interface/codec.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';

export interface Keys {
  identity: Ed25519PrivateKey;
  networkKey: Uint8Array | undefined;
}

/** The keys on the disk of a node that `up` has started as a process. */
export async function keysOf(home: string, name: string): Promise<Keys> {
  const identity = await loadIdentity(join(home, 'nodes', name, 'data'));
  return { identity, networkKey: await readFile(join(home, 'secrets', 'network.key')) };
}

/** A peer that speaks the protocol of the nodes without being one: it obeys no message, and closes no connection. */
export class Impostor {
  readonly transport: Transport;
  readonly connected = new Set<NodeId>();
  /** Direct messages and gossip, as they arrived. */
  readonly received: { from: NodeId; message: Message }[] = [];
  /** Addresses at which the handshake failed. */
  readonly refusedAt = new Set<string>();
  /** When a connection last closed, ms since 1970. */
  closedMs = 0;
  onConnected: (node: NodeId) => void = () => {};

  private constructor(transport: Transport) {
    this.transport = transport;
  }

  static async start({ identity, networkKey }: Keys): Promise<Impostor> {
    const impostor = new Impostor(await createTransport({ identity, networkKey, listen: [], announce: [] }));
    const receive = (from: NodeId, bytes: Uint8Array) =>
      impostor.received.push({ from, message: decode(bytes).message });
    await impostor.transport.start({
      connected(node) {
        impostor.connected.add(node);
        impostor.onConnected(node);
      },
      disconnected(node) {
        impostor.connected.delete(node);
        impostor.closedMs = Date.now();
      },
      dialFailed: (address) => impostor.refusedAt.add(address),
      frame: receive,
      gossip: (from, _topic, bytes) => receive(from, bytes),
    });
    return impostor;
  }

  /** Dials those of the nodes that are not connected. */
  dial(nodes: readonly { id: NodeId; addresses: readonly string[] }[]): void {
    for (const { id, addresses } of nodes) this.transport.dial(id, addresses);
  }
}
