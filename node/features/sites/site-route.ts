import type { Operation, OperationOf, OperationType, Outcome } from '../../kernel/interface/operation.ts';
import { type ConclaveError, errors, refusal } from '../../kernel/model/errors.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Fields } from '../../lib/json.ts';
import type { SiteCall } from './model.ts';
import { type AtSite, atSite, sitesOf } from './state.ts';

const read = { allowance: 'stateReads', fields: [] } as const;

/**
 * The operations on an agent that cross the line, with what the owner has to allow, and the fields that cross.
 * `progress` and `answerTo` do not: both would
 * need the site to call home.
 */
export const crossing = {
  task: {
    allowance: 'tasks',
    fields: ['task', 'payload', 'contentHash', 'priority', 'key', 'retry', 'settledBelow', 'sentBeforeMs'],
  },
  tasks: { allowance: 'tasks', fields: [] },
  unfinishedWork: { allowance: 'tasks', fields: [] },
  taskCancel: { allowance: 'tasks', fields: ['task', 'waitsAtHome'] },
  state: read,
  history: read,
  output: read,
  mailbox: read,
} as const;

export type CrossingType = keyof typeof crossing;
export type CrossingOperation = Extract<Operation, { type: CrossingType }>;

const crosses = (operation: Operation): operation is CrossingOperation => Object.hasOwn(crossing, operation.type);

export const fieldsOf = (type: CrossingType, from: Fields): Fields =>
  Object.fromEntries(['agent', 'ttlMs', ...crossing[type].fields].map((field) => [field, from[field]]));

/** The call for an operation on the agent that has this name at the site. */
const agentCall = (operation: CrossingOperation, agent: string): SiteCall => ({
  ...fieldsOf(operation.type, { ...operation, agent }),
  kind: operation.type,
});

/** Operations that concern the nodes of the cluster in which the agent runs. */
const local: ReadonlySet<OperationType> = new Set(['migrate', 'setTopics', 'recoverAgent', 'fork', 'forkDelete']);

/** The site that has to carry out an operation on an agent; undefined if this cluster does. */
export const routeToSite = (state: ClusterState, operation: Operation): AtSite | undefined =>
  sitesOf(state).size > 0 && crosses(operation) ? atSite(state, operation.agent) : undefined;

export const siteCallOf = (
  operation: CrossingOperation,
  { site, agent }: AtSite,
  attempt: number,
): OperationOf<'siteCall'> => ({
  type: 'siteCall',
  site: site.name,
  call: agentCall(operation, agent.id),
  ttlMs: operation.ttlMs,
  attempt,
  name: operation.agent,
});

/** The error for an operation that only the site's owner can ask for; undefined for every other. */
export function whyNotAtSite(state: ClusterState, operation: Operation): ConclaveError | undefined {
  const away = local.has(operation.type) && 'agent' in operation ? atSite(state, operation.agent) : undefined;
  return away && errors.agentAtSite({ agent: away.agent.id, site: away.site.name });
}

/** Makes the entry node of a call send it again, to the node that holds the link by then. */
export const tryAgain = refusal(errors.notLeader({ leader: '' }));

/**
 * What the node that holds a link tells the entry node of a call that it has not sent. `queued`: that attempt will never
 * leave, and an invitation follows unless the queue is full. `unlinked`: the same, but this node has no link, or
 * does not know the agent at that site. `invited`: there is room for another attempt now.
 */
export type LinkNotice = { is: 'queued' | 'unlinked'; attempt: number } | { is: 'invited' };

/** An older entry node sees only the refusal. A site cannot forge the notice, since it is no part of the error. */
export const withNotice = (notice: LinkNotice): typeof tryAgain & { notice: LinkNotice } => ({ ...tryAgain, notice });

/** Undefined for every other outcome. */
export const noticeIn = (outcome: Outcome & { notice?: LinkNotice }): LinkNotice | undefined => outcome.notice;
