import type { Context } from '../../kernel/interface/context.ts';
import { type Quorum, recoveryQuorumOf } from '../../kernel/model/quorum.ts';
import { subjects } from '../../kernel/wire/large-messages.ts';
import type { LogState, MessageOf, NodeId, Position, ReplicaStep } from '../../kernel/wire/message.ts';
import { type AgentLoss, isLeftover } from '../model/agent-loss.ts';
import type { Replica } from './replica.ts';
import type { ReplicaStore } from './replica-store.ts';
import type { RowCopy } from './row-copy.ts';
import { areChained, compareSteps, isSamePosition } from './step-log.ts';

/** What a sealed replica has answered. */
interface Report {
  /** Undefined if it has no step of this agent. */
  kept: Position | undefined;
  /** Whether this node can get the rows of that step from it. */
  isSource: boolean;
  atMs: number;
  /** Its latest answer, until that is used. */
  answer: MessageOf<'sealed'> | undefined;
}

export interface StateRecoveryInit {
  context: Context;
  replicaStore: ReplicaStore;
  agent: string;
  epoch: number;
  /**
   * Log index of the agent's creation; undefined for a branch. A node that missed a deletion may still have a step from
   * before, which belongs to another agent of the same name.
   */
  created?: number | undefined;
  /** Replicas of the last active epoch. */
  previousReplicas: readonly NodeId[];
  /** Replicas that an operator gave up. They are asked what they have, but do not count as sealed. */
  givenUpReplicas?: readonly NodeId[] | undefined;
  /**
   * An operator's last decision to continue from an older step. Newer steps on this node are ignored, unless it is one of
   * the previous replicas.
   */
  loss?: AgentLoss | undefined;
  /** Number of previous replicas that must be sealed. Default: enough to intersect every majority. */
  quorum?: Quorum | undefined;
  /** Called before this node's replica is changed, because another one has the newest step. */
  onBehind(): void;
  /** Called once, when enough replicas are sealed and this node's replica has the newest step, if there is any. */
  onFound(step: Position | undefined): void;
  /** Called when a replica is sealed at a higher epoch. */
  onDeposed(): void;
}

const ageMsMax = 0xffffffff;

/** An epoch that took no step ends with the rows that it began with. */
const hasSameRows = (a: Position | undefined, b: Position | undefined): boolean =>
  a?.sequence === b?.sequence && a?.checksum === b?.checksum;

/**
 * Phase 1 of an epoch: seals enough of the previous replicas that the rest are no majority, and brings this node's replica
 * to the newest step among them. Usually that takes no row: the replica has the step, or gets a few entries with the seal.
 *
 * This node's replica is a candidate even if it is none of the previous ones. If it is newer than all sealed replicas it
 * was never acknowledged, but it is safe to adopt: it includes every acknowledged step.
 */
export class StateRecovery {
  readonly #init: StateRecoveryInit;
  readonly #replica: Replica;
  readonly #reports = new Map<NodeId, Report>();
  readonly #givenUp = new Map<NodeId, Report>();
  /** The replicas whose answer to a request for entries is awaited. */
  readonly #asked = new Set<NodeId>();
  #copy: RowCopy | undefined;
  #copyProgress = 0;
  /** This node's replica has only steps of sealed replicas, as it has begun to take theirs. */
  #isAdopting = false;
  #isOver = false;

  constructor(init: StateRecoveryInit) {
    this.#init = init;
    this.#replica = init.replicaStore.open(init.agent);
  }

  /** Whether the recovery still waits for replicas or for their rows. */
  get isInProgress(): boolean {
    return !this.#isOver;
  }

  /** The bytes of rows that this node has copied so far; undefined while it copies none. */
  get copiedBytes(): number | undefined {
    return this.#copy?.copiedBytes;
  }

  /** The most that `copiedBytes` has been at a tick. */
  get copyProgress(): number {
    return this.#copyProgress;
  }

  #ofThisAgent(step: Position | undefined): Position | undefined {
    return step !== undefined && step.epoch >= (this.#init.created ?? 0) ? step : undefined;
  }

  /** The step of this node's replica, if the epoch may continue from it. */
  get #ownStep(): Position | undefined {
    const { context, previousReplicas, loss } = this.#init;
    const step = this.#replica.needsCopy ? undefined : this.#ofThisAgent(this.#replica.tip);
    const isTrusted = this.#isAdopting || previousReplicas.includes(context.self);
    return step !== undefined && !isTrusted && isLeftover(loss, step) ? undefined : step;
  }

  /** The known steps of the replicas, for operators who wait for them, and the step on this node. */
  replicaSteps(): ReplicaStep[] {
    const { self, nowMs } = this.#init.context;
    const steps = [...this.#init.previousReplicas, ...this.#givenUp.keys()].map((node) => {
      const report = this.#reports.get(node) ?? this.#givenUp.get(node);
      // An operator must not be offered a step that nobody can read.
      const { epoch = 0, sequence = 0 } = (report?.isSource && report.kept) || {};
      const ageMs = Math.min(nowMs - (report?.atMs ?? 0), ageMsMax);
      return { node, known: report !== undefined, epoch, sequence, ageMs, keepsPace: false };
    });
    const own = this.#ownStep;
    if (own === undefined || steps.some(({ node }) => node === self)) return steps;
    return [
      ...steps,
      { node: self, known: true, epoch: own.epoch, sequence: own.sequence, ageMs: 0, keepsPace: false },
    ];
  }

  /** The step that a replica had when it was sealed. */
  reportedBy(node: NodeId): Position | undefined {
    return this.#reports.get(node)?.kept;
  }

  /** Seals this node's replica, so that no earlier host changes it any more, and asks the others. */
  begin(): void {
    const { context, replicaStore, agent, epoch } = this.#init;
    const onSealed = (sealed: MessageOf<'sealed'>): void => this.onSealed(context.self, sealed);
    replicaStore.seal(agent, epoch, undefined, (sealed) =>
      sealed.granted ? onSealed(sealed) : context.out.complete(() => onSealed(sealed)),
    );
    this.tick();
  }

  /** Repeats the requests that have no answer. */
  tick(): void {
    if (this.#isOver) return;
    const { context, previousReplicas, givenUpReplicas = [], agent, epoch } = this.#init;
    this.#copyProgress = Math.max(this.#copyProgress, this.copiedBytes ?? 0);
    const source = this.#copy?.init.source;
    if (source !== undefined && (this.#copy?.silentMs ?? 0) >= context.settings.holderRetryMs) this.#asked.add(source);
    for (const node of new Set([...previousReplicas, ...givenUpReplicas])) {
      if (node === context.self || this.#givenUp.has(node)) continue;
      const movedMs = context.out.transfers.movedMs(node, subjects.seal(agent, epoch));
      if (context.nowMs - movedMs < context.settings.holderRetryMs) continue;
      const report = this.#reports.get(node);
      // A source that has gone silent no longer counts. If the others are a quorum, its step was never acknowledged.
      if (this.#asked.has(node)) this.#reports.delete(node);
      if (this.#asked.has(node) || report === undefined) this.#ask(node);
    }
    this.#advance();
  }

  get #logState(): LogState {
    return this.#replica.logState;
  }

  #ask(node: NodeId): void {
    const { context, agent, epoch, previousReplicas } = this.#init;
    // A repetition asks for no entries, since a large answer may still be on its way over a slow connection.
    const wantsEntries = previousReplicas.includes(node) && !this.#asked.has(node) && this.#copy === undefined;
    this.#asked.add(node);
    context.out.sendUrgent(node, {
      type: 'seal',
      body: { agent, epoch, ...(wantsEntries && { has: this.#logState }) },
    });
  }

  onSealed(from: NodeId, answer: MessageOf<'sealed'>): void {
    const { context, epoch, previousReplicas, givenUpReplicas, onDeposed } = this.#init;
    if (this.#isOver || answer.epoch !== epoch) return;
    const isPrevious = previousReplicas.includes(from);
    if (!answer.granted) {
      if (!isPrevious && from !== context.self) return;
      this.end();
      return onDeposed();
    }
    const kept = this.#ofThisAgent(answer.kept);
    const isSource = answer.isIncomplete !== true || answer.entries.length > 0;
    const report = { kept, isSource, atMs: context.nowMs, answer };
    this.#asked.delete(from);
    if (isPrevious) this.#reports.set(from, report);
    else if (givenUpReplicas?.includes(from)) this.#givenUp.set(from, report);
    this.#advance();
  }

  /**
   * Continues from the newest step that this node has or can get, once a quorum has confirmed nothing newer. So a
   * replica that is being copied or repaired still counts as sealed, unless it once had more than that step.
   */
  #advance(): void {
    if (this.#isOver) return;
    const { context, replicaStore, agent, epoch, previousReplicas, quorum = recoveryQuorumOf } = this.#init;
    if (replicaStore.refusedBelow(agent, epoch) > epoch || replicaStore.get(agent) !== this.#replica) {
      this.end();
      return this.#init.onDeposed();
    }
    const own = this.#ownStep;
    const isOwnSealed = this.#reports.values().some(({ kept }) => isSamePosition(kept, own));
    let best: { step: Position | undefined; source?: NodeId } = { step: own };
    for (const [node, { kept, isSource }] of this.#reports) {
      if (node === context.self || !isSource || kept === undefined || isSamePosition(kept, own)) continue;
      const order = compareSteps(kept, best.step);
      // Of two different rows at one step, those of a sealed replica count more than those that only this node has.
      const isPreferred = (best.source === undefined && !isOwnSealed) || node === this.#copy?.init.source;
      if (order > 0 || (order === 0 && isPreferred)) best = { step: kept, source: node };
    }
    const covered = this.#reports
      .values()
      .filter(({ kept }) => compareSteps(kept, best.step) <= 0 || hasSameRows(kept, best.step));
    if (covered.toArray().length < quorum(previousReplicas.length)) return;
    if (best.source !== undefined) return this.#adopt(best.source);
    this.end();
    this.#init.onFound(own);
  }

  #adopt(source: NodeId): void {
    if (this.#copy?.init.source === source || this.#asked.has(source)) return;
    const { context, replicaStore, agent, epoch, created } = this.#init;
    const report = this.#reports.get(source) as Report;
    const { answers, start, entries = [] } = report.answer ?? {};
    report.answer = undefined;
    this.#endCopy();
    if (answers === undefined || !isSamePosition(answers.end, this.#logState.end) || !areChained(entries))
      return this.#ask(source);
    if (this.#replica.learnStart(start)) return this.#ask(source);
    this.#init.onBehind();
    this.#replica.created = created;
    const writes = this.#replica.accept(entries) ?? [];
    if (writes.length > 0) {
      this.#isAdopting = true;
      context.out.persist(writes);
      return this.#advance();
    }
    const done = (isComplete: boolean): void => {
      this.#copy = undefined;
      if (isComplete) this.#isAdopting = true;
      else this.#reports.delete(source);
      this.#advance();
    };
    this.#copy = replicaStore.copy({ into: this.#replica, source, agent, epoch, done });
  }

  #endCopy(): void {
    this.#copy?.end();
    this.#copy = undefined;
  }

  /** Ends the recovery: late answers have no effect. */
  end(): void {
    this.#isOver = true;
    this.#endCopy();
  }
}
