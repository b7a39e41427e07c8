import { keys } from '../../node/kernel/log/records.ts';
import { Violation } from '../engine/checker.ts';
import type { World } from '../world/world.ts';

/** What each node of an idle cluster gets in a minute. */
export interface QuietCost {
  messages: number;
  bytes: number;
  /** Events that wake the node: messages, timers, writes that ended. */
  events: number;
}

/** A large cluster also has relays, and a node has other neighbours than the one that it hears from anyway. */
const growthMax = 1.3;

/**
 * Lets time pass in an idle cluster, and returns the cost for each running node. Throws a `Violation` if a node reports
 * anything, or writes more than the marks that tell a disk from its older copies.
 */
export function quietCost(world: World, forMs: number): QuietCost {
  const { traffic } = world.network;
  const { messages, bytes } = traffic;
  let events = 0;
  let isOver = false;
  let unrest: string | undefined;
  const note = (what: string): void => void (unrest ??= what);
  world.watch({
    happened: () => void (events += isOver ? 0 : 1),
    reported: (node, { kind }) => note(`${node} reports ${kind}`),
    durable(node, writes) {
      for (const { key } of writes) if (!key.startsWith(keys.disk(''))) note(`${node} writes ${key}`);
    },
  });
  world.runFor(forMs);
  isOver = true;
  if (unrest !== undefined) throw new Violation('eventually-quiet', `in an idle cluster, ${unrest}`);
  const share = 60_000 / forMs / world.running.length;
  return {
    messages: (traffic.messages - messages) * share,
    bytes: (traffic.bytes - bytes) * share,
    events: events * share,
  };
}

/** Throws a `Violation` if an idle node of a large cluster costs more than one of a small cluster. */
export function expectNoGrowth(small: QuietCost, large: QuietCost): void {
  for (const what of ['messages', 'bytes', 'events'] as const) {
    if (large[what] <= growthMax * small[what]) continue;
    const text = `an idle node of the large cluster gets ${Math.round(large[what])} ${what} a minute, one of the small cluster ${Math.round(small[what])}`;
    throw new Violation('eventually-quiet', text);
  }
}
