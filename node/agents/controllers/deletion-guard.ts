import type { Context } from '../../kernel/interface/context.ts';
import type { Done, Operation } from '../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal, toErrorBody } from '../../kernel/model/errors.ts';
import { recoveryQuorumOf } from '../../kernel/model/quorum.ts';
import { isTransientRefusal, type Result } from '../../kernel/state/applied.ts';
import type { DeletedAgent } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { type Losses, lossesOf, lossesText, noWork, type UnfinishedWork } from '../../lib/loss-text.ts';
import { type Clearance, type DeletionConsent, forksIn, reportWithinMs } from '../model/branch.ts';
import { agentErrors } from '../model/errors.ts';
import { deletedBy, surplusAmong } from '../registry/branch-apply.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';

type OnResult = (result: Result) => void;

/** The two ways in which a review ends. Each proposes a command, and calls `done` with its result. */
interface Endings {
  /** `cleared` has to go into the command; it is undefined for a forced deletion. */
  commit(cleared: Clearance | undefined, done: OnResult): void;
  callOff(losses: Losses, done: OnResult): void;
}

/** One request's deletion, from the closure of its agents until its command is applied. */
interface Review {
  agents: string[];
  /** The callback of the latest attempt: an entry node repeats its request while it waits. */
  done: OnResult;
}

/** Reports that one review waits for at a time. They count among the leader's own pending requests. */
const asksMax = 64;

/** Names a request, so that its attempts share one review. */
const keyOf = (draft: Draft): string =>
  draft.kind === 'homeIntent' ? `intent ${draft.intent.id}` : `${draft.by?.session} ${draft.by?.serial}`;

/**
 * DeletionGuard keeps users' commands from destroying unfinished work, on the leader.
 *
 * 1. `agentsClose` commits. From then on the agents admit no new work, on whatever host they run.
 * 2. Each host reports what is left after a short drain. A host that does not report counts as having work.
 * 3. Without work, the command is proposed with a `Clearance`, which the state machine checks. Otherwise the request is
 *    refused with `workUnfinished`.
 *
 * Reviews live in the memory of one term. `tick` reopens every closed agent that is neither under review nor about to be
 * deleted, so no closure outlasts its review, whether the review was refused or its leader has died.
 */
export class DeletionGuard {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #ask: (operation: Operation, done: Done) => void;
  #reviews = { term: 0, byRequest: new Map<string, Review>() };

  constructor(context: Context, log: ReplicatedLog, ask: (operation: Operation, done: Done) => void) {
    this.#context = context;
    this.#log = log;
    this.#ask = ask;
  }

  get #inFlight(): Map<string, Review> {
    const { term } = this.#log.raft;
    if (this.#reviews.term !== term) this.#reviews = { term, byRequest: new Map() };
    return this.#reviews.byRequest;
  }

  /** Whether the command waits for reports, or for its result. */
  isReviewing(draft: Draft): boolean {
    return this.#inFlight.has(keyOf(draft));
  }

  /** Proposes a user's command unless it would destroy unfinished work. A refusal is logged like any outcome. */
  propose(draft: Draft, consent: DeletionConsent, done: OnResult, commit?: Endings['commit']): void {
    const log = this.#log;
    this.review(draft, consent, done, {
      commit: commit ?? ((cleared, then) => log.propose({ ...draft, cleared }, then)),
      callOff(losses, then) {
        const error = toErrorBody(agentErrors.workUnfinished({ lost: lossesText(losses), losses }));
        log.propose({ kind: 'outcome', error, ...(draft.by && { by: draft.by }) }, then);
      },
    });
  }

  review(draft: Draft, { force, along = [] }: DeletionConsent, done: OnResult, endings: Endings): void {
    const { state } = this.#log;
    const key = keyOf(draft);
    const known = this.#inFlight.get(key);
    if (known !== undefined) return void (known.done = done);
    if (force === true) return endings.commit(undefined, done);
    const agents = [...new Set([...deletedBy(state, draft).map(({ id }) => id), ...along])];
    const isDecided = draft.by !== undefined && state.isDecided(draft.by);
    // An entry that is not applied yet may give the command agents to delete, so even this one needs a clearance.
    if (agents.length === 0 || isDecided) return endings.commit({ index: state.index, agents: [] }, done);
    const review = { agents, done };
    const reviews = this.#inFlight.set(key, review);
    const end: OnResult = (result) => {
      reviews.delete(key);
      if (!result.ok) this.tick();
      review.done(result);
    };
    this.#log.propose({ kind: 'agentsClose', agents }, (closed) => {
      if (!closed.ok) return end(closed);
      this.#collect(agents, closed.index, (losses) => {
        if (this.#inFlight !== reviews) end(refusal(errors.notLeader({ leader: this.#log.leader })));
        else if (lossesText(losses) === '') endings.commit({ index: closed.index, agents }, end);
        else endings.callOff(losses, end);
      });
    });
  }

  /** Asks the hosts of agents that are closed at `index`, `asksMax` at a time and all within one time limit. */
  #collect(agents: readonly string[], index: number, done: (losses: Losses) => void): void {
    const untilMs = this.#context.nowMs + reportWithinMs(this.#context.settings);
    // An agent that never was active has acknowledged nothing, and the log refuses to activate it while it is closed.
    const asked = agents.filter((id) => this.#log.state.agents.get(id)?.active !== undefined);
    // The host of a sealed copy never reports, so that copy counts as silent without the wait.
    const waiting = asked.values().filter((id) => this.#log.state.agents.get(id)?.sealedFor === undefined);
    const reports = new Map<string, UnfinishedWork>();
    let lanes = asksMax;
    const askNext = (): void => {
      const ttlMs = Math.floor(untilMs - this.#context.nowMs);
      const agent = ttlMs > 0 ? waiting.next().value : undefined;
      if (agent !== undefined) {
        // Another review may have closed the agent earlier. The entry at `index` then tells its host nothing.
        const closedBy = this.#log.state.closedAgents.get(agent) ?? index;
        this.#ask({ type: 'unfinishedWork', agent, closedBy, ttlMs }, (outcome) => {
          if (outcome.ok) reports.set(agent, outcome.result as UnfinishedWork);
          askNext();
        });
      } else if (--lanes === 0) done(lossesOf(asked.map((id) => [id, this.#workOf(id, reports.get(id))])));
    };
    for (let lane = 0; lane < asksMax; lane++) askNext();
  }

  /** Forks are records of the log, of which the leader knows more than the host. */
  #workOf(id: string, report: UnfinishedWork | undefined): UnfinishedWork | undefined {
    const agent = this.#log.state.agents.get(id);
    // Another request has deleted the agent meanwhile.
    if (agent === undefined) return noWork;
    return report && { ...report, forks: forksIn(agent.branches) };
  }

  tick(): void {
    const { state } = this.#log;
    if (state.closedAgents.size === 0 || !this.#log.isReady()) return;
    const reviewed = new Set(this.#inFlight.values().flatMap(({ agents }) => agents));
    const surplus = surplusAmong(state, state.closedAgents.keys());
    const agents = [...state.closedAgents.keys()].filter((id) => !reviewed.has(id) && !surplus.has(id));
    if (agents.length > 0) this.#log.proposeOnce('deletion', 'reopen', { kind: 'agentsReopen', agents });
  }
}

/**
 * AgentDeletion fences a deleted agent, on the leader: it seals replicas of the last active epoch at the log index of
 * the deletion, until the others are no majority. From then on no host, however late it learns of the deletion, can
 * acknowledge anything for that agent, and the agent's name is free again. Where sealing cannot achieve that, it waits
 * until such a host must have stopped.
 */
export class AgentDeletion {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #replicaStore: ReplicaStore;
  /** Whether a replica can no longer back any host, because it has no contact with a majority. */
  readonly #hasStopped: (node: NodeId) => boolean;
  readonly #sealedReplicas = new Map<string, Set<NodeId>>();
  /** When this leader first saw each deletion in the log. */
  readonly #seenMs = new Map<string, { index: number; atMs: number }>();
  #retryMs = 0;

  constructor(context: Context, log: ReplicatedLog, replicaStore: ReplicaStore, hasStopped: (node: NodeId) => boolean) {
    this.#context = context;
    this.#log = log;
    this.#replicaStore = replicaStore;
    this.#hasStopped = hasStopped;
  }

  /** Starts the sealing at the next tick, without waiting for the retry interval. */
  onDeleted(): void {
    this.#retryMs = 0;
  }

  tick(): void {
    const { deletedAgents } = this.#log.state;
    const { nowMs, settings } = this.#context;
    if (deletedAgents.size === 0 || nowMs < this.#retryMs || !this.#log.isReady()) return;
    this.#retryMs = nowMs + settings.holderRetryMs;
    for (const [agent, end] of deletedAgents) {
      this.#seal(agent, end);
      this.#endIfSealed(agent, end);
    }
  }

  #seal(agent: string, { index, holders }: DeletedAgent): void {
    for (const node of holders) {
      if (this.#sealedReplicas.get(agent)?.has(node)) continue;
      if (node === this.#context.self)
        this.#replicaStore.seal(agent, index, undefined, (sealed) => this.onSealed(node, sealed));
      else this.#context.out.sendUrgent(node, { type: 'seal', body: { agent, epoch: index } });
    }
  }

  onSealed(from: NodeId, { agent, epoch, granted }: MessageOf<'sealed'>): void {
    const end = this.#log.state.deletedAgents.get(agent);
    if (end?.index !== epoch || !granted || !end.holders.includes(from)) return;
    const sealed = this.#sealedReplicas.get(agent) ?? new Set();
    this.#sealedReplicas.set(agent, sealed.add(from));
    this.#endIfSealed(agent, end);
  }

  #endIfSealed(agent: string, { index, holders, awaitsFormerHost }: DeletedAgent): void {
    if (!this.#log.mayLead()) return;
    const isFenced = this.#isFenced(agent, index);
    if (awaitsFormerHost && !isFenced) return;
    const sealed = holders.filter(
      (node) => this.#sealedReplicas.get(agent)?.has(node) || (isFenced && this.#hasStopped(node)),
    );
    if (holders.length > 0 && sealed.length < recoveryQuorumOf(holders.length)) return;
    this.#log.proposeOnce('agentGone', agent, { kind: 'agentGone', agent, index }, (result) => {
      if (isTransientRefusal(result)) return;
      this.#sealedReplicas.delete(agent);
      this.#seenMs.delete(agent);
    });
  }

  /**
   * Whether `fenceMs` have passed since this leader saw the deletion: by then a host that cannot be sealed has learned
   * of the deletion or has stopped.
   */
  #isFenced(agent: string, index: number): boolean {
    const { nowMs, settings } = this.#context;
    let seen = this.#seenMs.get(agent);
    if (seen?.index !== index) this.#seenMs.set(agent, (seen = { index, atMs: nowMs }));
    return nowMs - seen.atMs >= settings.fenceMs;
  }
}
