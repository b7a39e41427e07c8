import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';

/** A node has written what a `hello` told it of another disk, ms. */
const helloKeptMs = 500;
/** A node has written what other messages told it, even if its clock is a fifth too slow, ms. */
export const messageKeptMs = 1.3 * defaultSettings.disksWrittenMs;

/** Faults of a node that can delay its writes. */
const slowsDown = /pause|suspended|overloaded|slow|clock|its disk (hangs|is full)/;

/**
 * Follows, by the messages that arrive, which nodes can tell that another node's disk was ahead of a copy with this last
 * batch. Returns whether a node can.
 */
export function witnesses({ world, losses, isOver }: Scene, copied: NodeId, batch: number): (node: NodeId) => boolean {
  /** For each node that was told, the time from which it also knows that after a restart, ms. */
  const keptMs = new Map<NodeId, number>();
  const mayForget = (node: NodeId): void => {
    if (world.nowMs < (keptMs.get(node) ?? 0)) keptMs.delete(node);
  };
  world.watch({
    happened(node, event) {
      if (event.type !== 'message' || event.from !== copied || event.cluster === '' || isOver()) return;
      if ((event.disk?.batch ?? 0) <= batch || world.host(node).disk.trouble !== undefined) return;
      const fromMs = world.nowMs + (event.message.type === 'hello' ? helloKeptMs : messageKeptMs);
      keptMs.set(node, Math.min(fromMs, keptMs.get(node) ?? fromMs));
    },
    // The process may end or slow down before the write.
    acted: ({ kind, node, text }) => kind === 'fault' && slowsDown.test(text) && mayForget(node),
    ended: mayForget,
  });
  // Nodes forget the disks of former members.
  const isMember = (): boolean => losses.ledger.members.get(copied)?.membership === 'alive';
  return (node) => isMember() && (keptMs.get(node) ?? Number.POSITIVE_INFINITY) <= world.nowMs;
}
