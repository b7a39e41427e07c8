import type { Allowance, Runtime } from './allowance.ts';
import type { Intent, IntentOutcome } from './intent.ts';

export const siteAgentStatuses = ['pending', 'recovering', 'active', 'crash_looping', 'paused'] as const;

/** An agent of home, as its site reports it. */
export interface SiteAgent {
  id: string;
  type: string;
  status: (typeof siteAgentStatuses)[number];
  /** Name of its node at the site. */
  node?: string | undefined;
  epoch: number;
  version: number;
  group?: string | undefined;
  /** For the plan of the site's loss; left out for a worker that needs nothing. */
  needs?:
    | { runtime: Runtime; capabilities: readonly string[]; resources: Readonly<Record<string, number>> }
    | undefined;
  /** Why the agent does not answer. */
  reason?: string | undefined;
}

/** The part of a site's state that its home may know. It says nothing of the owner's own agents. */
export interface SiteStatus {
  /** `room`: the number of agents that a node can still take, but no more than the owner allows home. */
  nodes: { name: string; isAlive: boolean; capabilities?: readonly string[]; room?: number }[];
  agents: SiteAgent[];
  groups: { group: string; type: string; replicas: number }[];
  allow: Allowance;
}

/** Sums over the nodes of a site. `cpu`: cores. */
export interface SiteLoad {
  cpu: number;
  memoryBytes: number;
  tasksPerS: number;
  queueDepth: number;
}

/** An event of a site's log about agents of home. `atMs`: wall clock of the site's leader, ms since 1970. */
export interface SiteEvent {
  kind: string;
  text: string;
  agents: string[];
  atMs: number;
}

/** What a site tells its home. The site sends the next account only after the answer to this one. */
export interface Account {
  /** Number of the account on its link, from 1. */
  serial: number;
  /** The site's cluster, which changes when the site is restored or recovered. */
  cluster: string;
  /** Number of the last intent that the site's log has applied. */
  cursor: number;
  /** All outcomes with a number of at least `outcomesFrom`. */
  outcomes: IntentOutcome[];
  outcomesFrom: number;
  /** The oldest events that home has not acknowledged; the first has the number `eventsFrom`. */
  events: SiteEvent[];
  eventsFrom: number;
  /** Left out when it is as in the last account of the link. */
  status?: SiteStatus | undefined;
  load: SiteLoad;
}

/** Home's answer to an account that its log has taken in. */
export interface Receipt {
  /** Numbers of the last intent and the last event that home's log has settled. */
  settled: number;
  eventsSettled: number;
  /** The next intents, in order. */
  intents: Intent[];
}

/** A request of home that is not logged, such as a task. It may arrive more than once. */
export interface SiteCall {
  kind: string;
  [field: string]: unknown;
}
