import type { Allowance } from './allowance.ts';
import type { Intent, IntentOutcome } from './intent.ts';

/** How a site reaches its home. It is in the site's log, because any node may become the leader, which dials. */
export interface HomeContact {
  /** Home's cluster at the time of the invitation. */
  cluster: string;
  /** Name and id of this site at home. */
  site: string;
  siteId: string;
  /** The keys of the link. The core does not read them, and no view has them. */
  credentials: string;
  addresses: string[];
}

/** The home of a site, as the site's log has it. */
export interface Home extends Readonly<HomeContact> {
  readonly allow: Allowance;
  /** Number of the last intent that was applied or refused. */
  readonly cursor: number;
  /** The latest outcomes, oldest first. */
  readonly outcomes: readonly IntentOutcome[];
  readonly isConnected: boolean;
  /** When the site joined, connected, or last heard its home before a cut: the leader's wall clock, ms since 1970. */
  readonly sinceMs: number;
}

/** Whether a site is in contact with its home. */
export interface HomeLine {
  site: string;
  cluster: string;
  state: 'connected' | 'autonomous';
  /** Undefined when this node hears no leader, and so does not know since when. */
  sinceMs: number | undefined;
}

declare module '../../../kernel/interface/operation.ts' {
  interface StatusView {
    /** Only in a cluster that is a site of another one. */
    home?: HomeLine | undefined;
  }
  interface CountsView {
    /** The remote sites that have joined. */
    sites?: { name: string; isConnected: boolean; pending: number; agents: number }[];
  }
}

export interface HomeView extends HomeLine, Pick<Home, 'siteId' | 'addresses' | 'allow' | 'cursor'> {
  /** The agents that belong to home. */
  agents: string[];
  /** Number of events that home has not acknowledged. */
  eventsWaiting: number;
  /** Why the last link ended, or could not be opened; known to the leader. */
  lastError: string | undefined;
}

/** Commands of a site's log. Those with `siteId` are refused when the site has another home by then. */
export type HomeCommand =
  | { kind: 'homeJoin'; home: HomeContact; allow: Allowance }
  | { kind: 'homeAddresses'; addresses: string[]; credentials?: string | undefined; siteId?: string }
  | { kind: 'homeAllow'; allow: Partial<Allowance> }
  | { kind: 'homeLeave' }
  | { kind: 'homeRemoved'; siteId: string }
  | { kind: 'homeLine'; siteId: string; isConnected: boolean; sinceMs: number }
  | {
      kind: 'homeIntent';
      siteId: string;
      intent: Intent;
      /** Number of the last intent whose outcome home has. It is above the cursor only at a restored site. */
      settled: number;
      /** What the leader found wrong with the order. Programs differ in what they know, so the log does not judge that. */
      refusal?: string | undefined;
      /** The code of the type that the order names, if it is built into the leader's program. */
      builtin?: string | undefined;
    }
  | { kind: 'homeAcknowledged'; siteId: string; through: number };
