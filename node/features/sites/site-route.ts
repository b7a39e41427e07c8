import { settleAtAgent } from '../../agents/requests/task-route.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Operation, OperationOf, OperationType, Outcome } from '../../kernel/interface/operation.ts';
import { type ConclaveError, errors, refusal } from '../../kernel/model/errors.ts';
import type { Detour, Pending } from '../../kernel/rpc/route.ts';
import { type Rpc, transientErrors } from '../../kernel/rpc/rpc.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Fields } from '../../lib/json.ts';
import { sitesErrors } from './codes.ts';
import type { SiteCall } from './model.ts';
import { type CrossingOperation, type CrossingType, outcomeFromSite } from './site-answers.ts';
import { type AtSite, atSite, homeOf, sitesOf } from './state.ts';

const read = { allowance: 'stateReads', fields: [] } as const;

/**
 * The operations on an agent that cross the line, with what the owner has to allow, and the fields that cross.
 * `progress` and `answerTo` do not: both would need the site to call home.
 */
export const crossing = {
  task: {
    allowance: 'tasks',
    fields: ['task', 'payload', 'contentHash', 'priority', 'key', 'retry', 'settledBelow', 'sentBeforeMs'],
  },
  tasks: { allowance: 'tasks', fields: ['after'] },
  unfinishedWork: { allowance: 'tasks', fields: [] },
  taskCancel: { allowance: 'tasks', fields: ['task', 'waitsAtHome'] },
  state: read,
  rows: { ...read, fields: ['key', 'prefix', 'start', 'end', 'after', 'reverse', 'limit'] },
  history: read,
  output: read,
  mailbox: { ...read, fields: ['after'] },
} as const satisfies Record<CrossingType, unknown>;

const crosses = (operation: Operation): operation is CrossingOperation => Object.hasOwn(crossing, operation.type);

export const fieldsOf = (type: CrossingType, from: Fields): Fields =>
  Object.fromEntries(['agent', 'ttlMs', ...crossing[type].fields].map((field) => [field, from[field]]));

/** Operations that concern the nodes of the cluster in which the agent runs. */
const local: ReadonlySet<OperationType> = new Set(['migrate', 'setTopics', 'recoverAgent', 'fork', 'forkDelete']);

/** Makes the entry node of a call send it again, to the node that holds the link by then. */
export const tryAgain = refusal(errors.notLeader({ leader: '' }));

/**
 * What the node that holds a link tells the entry node of a call that it has not sent. `queued`: that attempt will never
 * leave, and an invitation follows unless the queue is full. `unlinked`: the same, but this node has no link, or
 * does not know the agent at that site. `invited`: there is room for another attempt now.
 */
export type LinkNotice = { is: 'queued' | 'unlinked'; attempt: number } | { is: 'invited' };

/** A site cannot forge the notice, since it is no part of the error. */
export const withNotice = (notice: LinkNotice): typeof tryAgain & { notice: LinkNotice } => ({ ...tryAgain, notice });

/**
 * The route to agents at sites: through the node that holds the site's link, as a `siteCall`. It also finds that node for
 * the calls that this cluster makes by itself.
 */
export class SiteRoute implements Detour {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #rpc: Rpc;

  constructor(context: Context, state: ClusterState, rpc: Rpc) {
    this.#context = context;
    this.#state = state;
    this.#rpc = rpc;
  }

  #agentOf(operation: Operation): AtSite | undefined {
    return sitesOf(this.#state).size > 0 && crosses(operation) ? atSite(this.#state, operation.agent) : undefined;
  }

  takes(operation: Operation): boolean {
    return operation.type === 'siteCall' || this.#agentOf(operation) !== undefined;
  }

  send(pending: Pending): void {
    const rpc = this.#rpc;
    const { self, nowMs } = this.#context;
    const operation = pending.operationAt(nowMs) as CrossingOperation | OperationOf<'siteCall'>;
    if (operation.type === 'siteCall') {
      // Only a node that has sent no attempt may refuse a call for a site without a link.
      const node = sitesOf(this.#state).get(operation.site)?.link?.node ?? (pending.attempts === 0 ? self : undefined);
      if (node !== undefined && rpc.hops.to(node) !== undefined) rpc.forward(pending, node, operation);
      return;
    }
    const {
      site: { name: site, link, sinceMs },
      agent,
    } = this.#agentOf(operation) as AtSite;
    pending.cluster = site;
    if (link === undefined) {
      const mayHaveHappened = pending.declared.changesAgent === true && pending.firstSentMs !== undefined;
      return rpc.end(pending, refusal(sitesErrors.siteUnreachable({ site, sinceMs, mayHaveHappened })));
    }
    if (rpc.hops.to(link.node) === undefined) return;
    pending.hasLeftCluster = true;
    const { type: kind, ttlMs, agent: name } = operation;
    const call: SiteCall = { ...fieldsOf(kind, { ...operation, agent: agent.id }), kind };
    rpc.forward(pending, link.node, { type: 'siteCall', site, call, ttlMs, attempt: pending.attempts + 1, name });
  }

  onOutcome(pending: Pending, answer: Outcome & { notice?: LinkNotice }): void {
    const rpc = this.#rpc;
    const { operation, cluster: site, declared } = pending;
    if (answer.notice !== undefined) return this.#onNotice(pending, answer.notice);
    if (site === undefined) {
      // The node with the link may not have applied the entry that makes it so.
      if (!answer.ok && transientErrors.includes(answer.error.code)) rpc.retry(pending, true);
      else rpc.settle(pending, answer);
      return;
    }
    const mayHaveHappened = declared.changesAgent === true && (pending.wasSentBefore || 'sentBeforeMs' in operation);
    const outcome = outcomeFromSite(
      operation as CrossingOperation,
      site,
      answer as Outcome<'siteCall'>,
      mayHaveHappened,
    );
    settleAtAgent(rpc, pending, outcome);
  }

  /** A task of which no attempt has left is as good as new, unless it came from another node, which may send it as well. */
  #onNotice(pending: Pending, notice: LinkNotice): void {
    if (notice.is === 'invited') return this.#rpc.dispatch(pending);
    if (notice.attempt === pending.dropped + 1) pending.dropped += 1;
    const isOwn =
      !('sentBeforeMs' in pending.operation) && pending.callers.values().every(({ isRelayed }) => !isRelayed);
    if (isOwn && pending.dropped === pending.attempts) pending.firstSentMs = undefined;
    if (notice.is === 'unlinked') this.#rpc.retry(pending, true);
  }

  isRerouted({ operation, cluster, sentTo }: Pending): boolean {
    const site = this.#agentOf(operation)?.site;
    return site?.name !== cluster || (site !== undefined && sentTo !== undefined && sentTo !== site.link?.node);
  }

  /** Sends the requests that have waited for a site's new link, or went to the node that held the last one. */
  onLinked(siteId: string): void {
    const site = sitesOf(this.#state).withId(siteId);
    if (site === undefined) return;
    for (const pending of this.#rpc.pending()) {
      const { operation, sentTo, cluster } = pending;
      if (site.name !== (operation.type === 'siteCall' ? operation.site : cluster)) continue;
      pending.immediateRetries = 0;
      if (sentTo !== site.link?.node) this.#rpc.dispatch(pending);
    }
  }

  whyRefused(operation: Operation): ConclaveError | undefined {
    const away = local.has(operation.type) && 'agent' in operation ? atSite(this.#state, operation.agent) : undefined;
    return away && sitesErrors.agentAtSite({ agent: away.agent.id, site: away.site.name });
  }

  qualifiedName(agent: string): string | undefined {
    const away = atSite(this.#state, agent);
    return away && `${away.site.name}:${away.agent.id}`;
  }

  isInUse(): boolean {
    return sitesOf(this.#state).size > 0 || homeOf(this.#state).record !== undefined;
  }
}
