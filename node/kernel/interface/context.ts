import type { PastState } from '../../agents/model/inspection.ts';
import { FairQuota } from '../../lib/fair-quota.ts';
import type { RecentLists } from '../../lib/recent.ts';
import type { EventCode } from '../model/event-codes.ts';
import { limits, type Quotas, type Settings } from '../model/settings.ts';
import type { Registry } from '../registry.ts';
import type { NodeId, Profile } from '../wire/message.ts';
import type { Outbox } from './outbox.ts';

/** State that all parts of a node share: its identity, the time, the settings and the outbox for effects. */
export interface Context {
  readonly self: NodeId;
  /** Number of this start of the process on this disk: 1, 2, … */
  readonly boot: number;
  /**
   * Unique name of this start. The number alone is not enough: after an older copy of the disk is restored, two starts
   * have the same `boot`.
   */
  readonly start: string;
  readonly profile: Profile;
  readonly settings: Settings;
  readonly modules: Registry;
  readonly out: Outbox;
  readonly random: () => number;
  /** Quota for the bytes of the tasks that are queued at the agents on this node. */
  readonly queuedBytes: FairQuota;
  /** The earlier states of the agents on this node, which share one limit. */
  readonly pastStates: RecentLists<PastState>;
  /** Monotonic time of the event being handled, ms. */
  nowMs: number;
  /** Wall clock of the event being handled, ms since 1970: for people only. */
  wallMs: number;
}

export const queuedBytes = (quotas: Quotas = limits): FairQuota =>
  new FairQuota(quotas.agentQueueBytesMax, quotas.hostQueueBytesMax);

/** Reports an event that only this node saw. */
export function reportLocally(
  context: Context,
  kind: EventCode,
  text: string,
  details: Record<string, unknown> = {},
): void {
  context.out.report({ index: 0, atMs: context.wallMs, kind, text, details });
}
