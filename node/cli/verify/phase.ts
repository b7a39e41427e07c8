import { setTimeout as delay } from 'node:timers/promises';
import type { nodeJson } from '../../http/json/views.ts';
import type { Client, ClientOptions } from '../client/client.ts';
import type { Fleet } from '../local-cluster/fleet.ts';
import type { Probe } from './probe.ts';

export type NodeJson = ReturnType<typeof nodeJson>;

export interface Verdict {
  result: 'ok' | 'warning' | 'failed' | 'skipped';
  /** What was found, or why the phase does not apply. */
  text: string;
  /** What to do about a warning or a failure. */
  advice?: string;
  /** Whether the later phases make no sense after this failure. */
  isFatal?: boolean;
  /** Whether this failure means that no node answers, or none knows a leader. */
  isUnreachable?: boolean;
}

/** What the phases of one run have found out and changed. */
export interface Trial {
  readonly options: ClientOptions & { withFailures: boolean };
  /** Time limit for each thing that a phase waits for. */
  readonly withinMs: number;
  readonly signal: AbortSignal;
  /** The nodes that `up` made; none for a cluster that was named by its addresses. */
  fleet?: Fleet;
  /** After the phase `addresses`, the client asks only nodes that answered. */
  client?: Client;
  /** Why nothing may be deployed, if that is so. */
  readOnly?: string;
  nodes: NodeJson[];
  /** Addresses of the members that this machine can talk to. */
  entries: string[];
  hasFailed: boolean;
  /** The agent of the run, from its deployment to its deletion. */
  probe?: Probe | undefined;
  /** The node that was killed and is not known to be back. */
  killed?: string | undefined;
}

export interface Phase {
  name: string;
  run(trial: Trial): Promise<Verdict>;
  /** What to do when `run` throws. */
  advice(trial: Trial): string;
  /** Whether the later phases make no sense when `run` throws. */
  isVital?: boolean;
}

export const ok = (text: string): Verdict => ({ result: 'ok', text });
export const skipped = (text: string): Verdict => ({ result: 'skipped', text });
export const warning = (text: string, advice: string): Verdict => ({ result: 'warning', text, advice });
export const failed = (text: string, advice: string): Verdict => ({ result: 'failed', text, advice });

export function clientOf({ client }: Trial): Client {
  if (client === undefined) throw new Error('no node was reached');
  return client;
}

/** Returns a command in quotes, with the name of the cluster where the user has to give it. */
export function commandOf({ options: { name }, fleet }: Trial, words: string): string {
  return `"conclave ${words}${fleet === undefined || name === 'conclave' ? '' : ` --name ${name}`}"`;
}

const itemsNamedMax = 5;

/** Joins the first items and counts the others, so that a verdict stays short in a large cluster. */
export function someOf(items: readonly string[], separator = ', '): string {
  const more = items.length - itemsNamedMax;
  return items.slice(0, itemsNamedMax).join(separator) + (more > 0 ? ` and ${more} more` : '');
}

const pollMs = 100;

/** Reads until `isDone` accepts the value or the time is over, and returns the last value. Throws when interrupted. */
export async function settled<T>(
  read: () => Promise<T>,
  isDone: (value: T) => boolean,
  { withinMs, signal }: { withinMs: number; signal?: AbortSignal },
): Promise<T> {
  const deadlineMs = performance.now() + withinMs;
  for (;;) {
    signal?.throwIfAborted();
    const startedMs = performance.now();
    const value = await read();
    if (isDone(value) || performance.now() >= deadlineMs) return value;
    // A reading that is slow, as in a large cluster, is repeated less often.
    await delay(Math.max(pollMs, performance.now() - startedMs), undefined, { signal });
  }
}
