import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { SiteLoss } from './plan.ts';

/** The fields of an agent's record that say whether it is a copy in a move between clusters. */
export interface Copy {
  readonly id: string;
  readonly sealedFor?: number | undefined;
}

/** Reserves a node of this cluster for an agent that another cluster has lost, or says why there is none. */
export type PlaceHere = (agent: {
  id: string;
  type: string;
  needs?: { capabilities: readonly string[]; resources: Readonly<Record<string, number>> } | undefined;
}) => { node: NodeId } | { reason: string };

/**
 * What the replicated state says about other clusters. An agent is *away* if it belongs to this cluster and runs in
 * another, and a *guest* if it runs here and belongs to another. Every answer is deterministic, so `apply` may ask.
 */
export interface Federation {
  /** Whether the name, or a name that is qualified by its cluster, means an agent that is away. */
  isAway(name: string): boolean;
  /** Whether an agent that is away has this very name, so that no agent here may get it. */
  reservesName(name: string): boolean;
  /** One name for all names that may mean the same receiver of messages. */
  receiverOf(name: string): string;
  /** The versions of a type that are kept for the return of agents that are away. */
  versionsAway(type: string): number[];

  /** Whether this cluster may have guests. */
  readonly takesGuests: boolean;
  readonly guests: ReadonlySet<string>;
  /** The types whose code came with guests. Code that replaces such a type takes it out. */
  readonly guestTypes: Set<string>;
  /** The guest that another guest means by a name. Guests reach no other agents. */
  guestNamed(name: string): string | undefined;
  /** What a command that carries an order for guests would delete. */
  deletionBy(command: {
    kind: string;
  }): { agent: string } | { group: string; replicas: number; ifReplicas?: number | undefined } | undefined;

  isMoveOpen(move: number): boolean;
  /** Whether a move counts on this copy, so that a user may neither delete nor replace it. */
  isPinned(copy: Copy): boolean;
  /** The agent that a command would seal for a move on another cluster's order. */
  agentSealedBy(command: { kind: string }): string | undefined;
  /** Whether the copy is sealed for a move that can no longer end, because the other cluster is gone. */
  isOrphaned(copy: Copy): boolean;

  hasCluster(name: string): boolean;
  /** Plans where the agents that are away in a cluster could be deployed if it were lost. */
  planLoss(cluster: string, placeHere: PlaceHere): SiteLoss | ConclaveError;
}

/** A cluster whose program has no module that links it to others. */
export const standalone: Federation = {
  isAway: () => false,
  reservesName: () => false,
  receiverOf: (name) => name,
  versionsAway: () => [],
  takesGuests: false,
  guests: new Set(),
  guestTypes: new Set(),
  guestNamed: () => undefined,
  deletionBy: () => undefined,
  isMoveOpen: () => false,
  isPinned: () => false,
  agentSealedBy: () => undefined,
  isOrphaned: ({ sealedFor }) => sealedFor !== undefined,
  hasCluster: () => false,
  planLoss: (cluster) => errors.commandInvalid({ reason: `there is no site ${cluster}` }),
};

/** The `origin.id` of the copy that a move between clusters creates. */
export const originOf = (move: number): string => `move-${move}`;

/** The move that created an agent with this origin; undefined for any other origin. */
export function moveOfOrigin(origin = ''): number | undefined {
  const [, move] = /^move-(\d{1,15})$/.exec(origin) ?? [];
  return move === undefined ? undefined : Number(move);
}
