import { setTimeout as delay } from 'node:timers/promises';
import type { FindLeader, FleetNode } from './fleet.ts';
import { inParallel } from './parallel.ts';

const pollMs = 100;
/** A look at a node costs a container engine far more than a health check costs the node. */
const lookEveryMs = 1_000;
/** A node that takes longer to settle most likely waits for something else than the processor. */
const settlesWithinMs = 15_000;
/** Fewer new nodes gain too little from knowing the leader. */
const massJoinNodes = 12;

export interface Starts<T> {
  /** Number of nodes that start at once before all others: the founders of a cluster need each other. */
  founders: number;
  /** Number of processor cores that the nodes share. */
  cores: number;
  start: (item: T) => Promise<void>;
  /** The present state of a started node, and its address; undefined if it is gone. */
  look: (item: T) => Promise<Pick<FleetNode, 'state' | 'admin'> | undefined>;
  /** Whether the running node at this address needs no more processor time for its start. */
  hasSettled: (admin: string) => Promise<boolean>;
  /** Called with the number of started nodes after each start, if there are more than the founders. */
  onStarted?: (count: number) => void;
  signal?: AbortSignal | undefined;
}

/**
 * Starts the founders, and then the other nodes a few at a time: the next one starts when an earlier one has settled.
 * If all nodes of a large cluster started at once, they would take the processor from the first members, which would
 * then miss each other's heartbeats. Resolves when the last node is started. Once a node takes too long to settle, the
 * others start without waiting.
 */
export async function startInTurn<T>(items: readonly T[], starts: Starts<T>): Promise<void> {
  const { founders, cores, start, look, hasSettled, onStarted, signal } = starts;
  let startedCount = 0;
  let isPatient = true;
  const startNext = async (item: T): Promise<void> => {
    await start(item).catch((error: unknown) => {
      isPatient = false;
      throw error;
    });
    startedCount += 1;
    if (items.length > founders) onStarted?.(startedCount);
    const deadlineMs = performance.now() + settlesWithinMs;
    let seen = { admin: '', atMs: Number.NEGATIVE_INFINITY };
    while (isPatient && startedCount < items.length) {
      if (performance.now() - seen.atMs >= lookEveryMs) {
        const node = await look(item);
        if (node?.state !== 'running') return;
        seen = { admin: node.admin, atMs: performance.now() };
      }
      if (await hasSettled(seen.admin)) return;
      if (performance.now() >= deadlineMs) isPatient = false;
      await delay(pollMs, undefined, signal === undefined ? {} : { signal });
    }
  };
  await inParallel(items.slice(0, founders), founders, startNext, signal);
  // One more than there are cores, because a start also waits for the disk and for other nodes.
  await inParallel(items.slice(founders), cores + 1, startNext, signal);
}

/**
 * Returns a function that names the leader for a node that is about to be created, if many are. The leader connects to every
 * new member, so a node that dials it first saves a handshake, at the moment when the machine is busiest. `first`: looks up the
 * node that is asked.
 */
export function leaderOfMassJoin(
  numbers: readonly number[],
  founders: number,
  first: () => Promise<FleetNode | undefined>,
  findLeader: FindLeader | undefined,
): (number: number) => Promise<string | undefined> {
  let leader: string | undefined;
  return async (number) => {
    if (leader !== undefined || findLeader === undefined || number <= founders || numbers.length < massJoinNodes)
      return leader;
    const node = await first();
    const found = node && (await findLeader([node]));
    leader ??= found;
    return leader;
  };
}
