import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '../client/client.ts';
import { CallRefused, ClusterUnreachable } from '../output/command-error.ts';
import type { Status } from './wellness.ts';

const pollMsMin = 100;
/** A look that fails is repeated by the watch, which has the time limit. */
export const lookWithinMs = 1_000;

export interface Watch {
  /** Is asked anew for each look, since addresses change when nodes get HTTPS. */
  client(): Promise<Client>;
  withinMs: number;
  /** Says what is still missing; empty when the wait is over. `status`: undefined while no leader answers. */
  missing(status: Status | undefined): string[] | Promise<string[]>;
  /** Work that is left. The time limit starts again whenever there is less. */
  left?(status: Status): number;
  onWaiting?(reasons: string): void;
  signal?: AbortSignal | undefined;
}

export type Watched = { ok: true; status: Status } | { ok: false; reasons: string };

/** Reads the leader's status until nothing is missing, or the time is over. Throws if the token is refused. */
export async function watch({ client, withinMs, missing, left, onWaiting, signal }: Watch): Promise<Watched> {
  let deadlineMs = performance.now() + withinMs;
  let least = Number.POSITIVE_INFINITY;
  let told = '';
  for (;;) {
    signal?.throwIfAborted();
    const askedMs = performance.now();
    const status = await leadersStatus(await client());
    const tookMs = performance.now() - askedMs;
    const found = await missing(status);
    if (status !== undefined && found.length === 0) return { ok: true, status };
    const reasons = found.join('; ') || 'no leader answers';
    const now = (status && left?.(status)) ?? least;
    if (now < least) deadlineMs = performance.now() + withinMs;
    least = Math.min(least, now);
    if (performance.now() >= deadlineMs) return { ok: false, reasons };
    if (reasons !== told) onWaiting?.(reasons);
    told = reasons;
    // The status of many agents costs the leader time, which it needs for moving them.
    await delay(Math.max(pollMsMin, status === undefined ? 0 : 2 * tookMs), undefined, signal && { signal });
  }
}

async function leadersStatus(client: Client): Promise<Status | undefined> {
  try {
    const patient = client.at(client.addresses, { giveUpAfterMs: lookWithinMs });
    return await patient.get<Status>('/status?consistency=leader');
  } catch (error) {
    const passes = error instanceof ClusterUnreachable || (error instanceof CallRefused && error.status >= 408);
    if (passes) return undefined;
    throw error;
  }
}
