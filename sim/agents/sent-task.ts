import type { TaskOperation } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Random } from '../engine/random.ts';

export interface Client {
  name: string;
  random: Random;
}

/** Further tasks that a task causes, with the serials that they count. */
export interface Derived {
  /**
   * Sends a task to another agent, with `site` as `<site>:<to>`. `reply`: the serial that the answer counts at the
   * sender, an error only with `countsError`. `poison`: as that of a task.
   */
  send?: { to: string; site?: string; serial: number; reply?: number; countsError?: true; poison?: number };
  timer?: { afterMs: number; serial: number };
}

/** A task that a client retries until the outcome is known. */
export interface SentTask {
  client: Client;
  agent: string;
  serial: number;
  /** A task id that a second task uses as well. */
  sharedId?: string;
  /** The task was refused because its id belongs to the second task. */
  isOther?: boolean;
  key: string;
  priority: number;
  /** The entry node of the first try; any node when undefined. */
  entryNode: NodeId | undefined;
  /** Probability that a try crashes the instance that runs it; 1: every try does. */
  poison: number;
  isCancelled: boolean;
  /** The task was dead-lettered: from now on each try is an operator's request for one more retry. */
  isAside: boolean;
  tries: number;
  derived: Derived;
  /** Number of progress values that the task reports. The client follows a task that has any. */
  reports: number;
}

const encoder = new TextEncoder();

/** Creates the operation for the next try of a task. */
export function operationOf(sent: SentTask, ttlMs: number): TaskOperation {
  const { agent, serial, sharedId, key, priority, poison, isAside, tries, derived, reports } = sent;
  const content = { serial, ...(poison > 0 && { poison }), ...(reports > 0 && { reports }), ...derived };
  const payload = encoder.encode(JSON.stringify(content));
  const named = sharedId === undefined ? { task: `task-${serial}` } : { task: sharedId, contentHash: serial };
  const operation = {
    type: 'task' as const,
    agent,
    ...named,
    payload,
    ttlMs,
    priority,
    ...(reports > 0 && { progress: true }),
  };
  return { ...operation, ...(key !== '' && { key }), ...(isAside && { retry: `wish-${tries}` }) };
}
