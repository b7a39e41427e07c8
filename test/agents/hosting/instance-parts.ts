import type { InstanceEvents } from '../../../node/agents/hosting/assignment.ts';
import { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import { restore } from '../../../node/agents/replication/restored.ts';
import { entriesOf } from '../../../node/agents/replication/step-log.ts';
import { MailWakeups } from '../../../node/agents/tasks/delivery.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, type WritableRows } from '../../../node/lib/rows/rows.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';

/** The replicas of a node with an empty disk. */
export const emptyReplicas = (context: Context, tables = new MemoryRows()): ReplicaStore =>
  new ReplicaStore(context, tables, restore(new Map()), {
    isOver: () => false,
    roomBytes: () => Number.POSITIVE_INFINITY,
    placementOf: () => undefined,
  });

/** Gives the replica of agent `a` a history of one entry, as another host would. */
export function seed(
  replicas: ReplicaStore,
  step: { epoch: number; sequence: number },
  write: (rows: WritableRows) => void,
): void {
  const rows = new Overlay();
  rows.deleteRange(allKeys);
  write(rows);
  const entries = entriesOf(undefined, step, [rows.batch()]);
  replicas.replicate({ agent: 'a', epoch: step.epoch, round: 1, entries }, () => {});
}

/** A node that ignores its instance, but for these events. */
export const instanceEvents = (heard: Partial<InstanceEvents> = {}): InstanceEvents => ({
  copied: () => {},
  relinquish: () => {},
  prepared: () => {},
  reportHealth: () => {},
  answer: () => {},
  progress: () => {},
  resolve: () => [],
  identityOf: () => undefined,
  isAtSite: () => false,
  isRestored: () => false,
  wakeups: new MailWakeups(),
  receiverOf: (name) => name,
  ask: () => {},
  mayAcknowledge: () => true,
  timeoutScale: () => 1,
  ...heard,
});
