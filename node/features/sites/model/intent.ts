import type { CodeSpec, GroupCondition, GroupSpec } from '../../../agents/model/agent-spec.ts';
import type { NamedRequest } from '../../../agents/model/asked-before.ts';
import type { DeletionConsent } from '../../../agents/model/branch.ts';
import type { MoveOrder } from './move.ts';

/** `isFallback`: home added the code by itself, so a site that offers the type runs its own code instead. */
export type OrderCode = CodeSpec & { isFallback?: boolean | undefined };

type Forced = Pick<DeletionConsent, 'force'>;

/** What home wants at a site. Deployed agents form a group there, so the site keeps their number by itself. */
export type Order =
  | MoveOrder
  | ({ kind: 'deploy' } & GroupSpec & GroupCondition & OrderCode & Forced)
  | ({ kind: 'scale'; group: string; replicas: number } & GroupCondition & Forced)
  | ({ kind: 'upgrade'; agentType: string; maxFailures?: number | undefined; settleMs?: number | undefined } & CodeSpec)
  /** `name`: a group of home, or a single agent of home. `isAgent`: a group of the same name is not meant. */
  | ({ kind: 'delete'; name: string; isAgent?: boolean } & Forced);

export type OrderOf<K extends Order['kind']> = Extract<Order, { kind: K }>;

/** An order with its place among those for one site. */
export interface Intent {
  /** Unique, also among the histories of a home that was restored from a backup, in which numbers repeat. */
  id: string;
  /** The site applies intents in the order of their numbers, which begin at 1. */
  number: number;
  order: Order;
}

/** What became of an intent at its site. */
export interface IntentOutcome {
  id: string;
  number: number;
  /** Why the intent had no effect; undefined when it was applied. */
  refusal?: string | undefined;
}

/** What home keeps of an intent besides its order. */
export interface IntentNote extends NamedRequest {
  id: string;
  number: number;
  kind: Order['kind'];
  text: string;
  /** Index of home's log at which the intent was accepted. */
  index: number;
  /** Wall clock of home's leader at that entry, ms since 1970. */
  acceptedMs: number;
}

export interface PendingIntent extends IntentNote {
  order: Order;
  /** Characters of the order as JSON. */
  length: number;
}

export interface IntentView extends IntentNote {
  /** `unknown`: the site has left, or no longer remembers an intent of a restored home. It is not sent again. */
  outcome: 'pending' | 'applied' | 'refused' | 'unknown';
  reason?: string | undefined;
}

const orderTexts: { [K in Order['kind']]: (order: OrderOf<K>) => string } = {
  deploy: ({ group, replicas, agentType }) => `deploy ${replicas} of type ${agentType} as ${group}`,
  moveSeal: ({ name }) => `seal ${name}, to move it home`,
  moveArrive: ({ agent }) => `take in ${agent.name}`,
  moveEnd: ({ name, runs }) => (runs ? `run ${name}` : `drop the sealed copy of ${name}`),
  scale: ({ group, replicas }) => `scale ${group} to ${replicas}`,
  upgrade: ({ agentType }) => `upgrade type ${agentType}`,
  delete: ({ name }) => `delete ${name}`,
};

/** Describes an order for people. */
export const orderText = (order: Order): string => (orderTexts[order.kind] as (order: Order) => string)(order);
