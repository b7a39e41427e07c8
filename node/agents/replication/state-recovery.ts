import type { Context } from '../../kernel/interface/context.ts';
import { type Quorum, recoveryQuorumOf } from '../../kernel/model/quorum.ts';
import type { Checkpoint, Known, MessageOf, NodeId, ReplicaStep } from '../../kernel/wire/message.ts';
import { noBytes } from '../../lib/text.ts';
import { type AgentLoss, isLeftover } from '../model/agent-loss.ts';
import { isKnown, knowsAll, type ReplicaStore, type StoredStep } from './replica-store.ts';
import { decodeManifest } from './state-bytes.ts';
import { isSameVersion, StateCopy } from './state-copy.ts';

/** A step of the state from which an epoch can begin. */
export type RecoveredState = Checkpoint | StoredStep;

/** The newest step of an instance that continues, and the checksums of its earlier steps. */
export interface RunningState extends StoredStep {
  /** The checksum of the state after a step; undefined when it is forgotten. */
  checksumAt(sequence: number): number | undefined;
}

interface ReportedStep {
  epoch: number;
  sequence: number;
  checksum?: number;
  atMs: number;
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
   * An operator's last decision to continue from an older step. Newer steps on this node are ignored, unless it is one
   * of the previous replicas.
   */
  loss?: AgentLoss | undefined;
  /** Number of previous replicas that must be sealed. Default: enough to intersect every majority. */
  quorum?: Quorum | undefined;
  /** The state of an instance on this node that ran in an earlier epoch and is to continue. */
  runningState?: (() => RunningState) | undefined;
  /**
   * Called once, when enough replicas are sealed, with the newest step that they or this node have, if any.
   * `isRunning`: it is the step of the instance that continues.
   */
  onFound(best: RecoveredState | undefined, isRunning: boolean): void;
  /** Called when a replica is sealed at a higher epoch. */
  onDeposed(): void;
}

/**
 * Phase 1 of an epoch: seals enough of the previous replicas that the rest are no majority, and finds the newest step
 * among them. A state that this node has locally, as a replica or as the target of a move, is a candidate but does not
 * count as a seal. If it is newer than all sealed replicas it was never acknowledged, but it is safe to adopt: it
 * includes every acknowledged step.
 */
export class StateRecovery {
  readonly #init: StateRecoveryInit;
  readonly #sealedCheckpoints = new Map<NodeId, Checkpoint | undefined>();
  /** The steps that the sealed replicas have; epoch 0: none. */
  readonly #reportedSteps = new Map<NodeId, ReportedStep>();
  /** The steps of replicas that an operator gave up. */
  readonly #givenUp = new Map<NodeId, ReportedStep>();
  /** The last request to each replica whose answer is awaited. A probe is a seal that asks for no state. */
  readonly #requests = new Map<NodeId, 'state' | 'probe'>();
  /** The last offer of each replica that the replica's own parts did not match. */
  readonly #mismatchedOffers = new Map<NodeId, Checkpoint>();
  /** The state of the instance on this node contradicts what a replica got from it. */
  #isRunningStateWrong = false;
  readonly #ownStep: StoredStep | undefined;
  /** The newest step, while the parts of its state are being fetched. */
  #currentFetch: { best: Checkpoint; copy: StateCopy } | undefined;
  /** Timeout after which a stalled copy restarts from a replica that splits the state differently, ms. */
  #switchTimeoutMs = 0;
  #isOver = false;

  constructor(init: StateRecoveryInit) {
    this.#init = init;
    const kept = this.#ofThisAgent(init.replicaStore.storedStep(init.agent));
    const hasReplica = init.previousReplicas.includes(init.context.self);
    this.#ownStep = kept !== undefined && !hasReplica && isLeftover(init.loss, kept) ? undefined : kept;
  }

  #ofThisAgent<S extends { epoch: number }>(step: S | undefined): S | undefined {
    return step !== undefined && step.epoch >= (this.#init.created ?? 0) ? step : undefined;
  }

  /** Whether the recovery still waits for replicas or for their state. */
  get isInProgress(): boolean {
    return !this.#isOver;
  }

  /** The known steps of the replicas, for operators who wait for them, and the step on this node. */
  replicaSteps(): ReplicaStep[] {
    const { context, previousReplicas } = this.#init;
    const { self, nowMs } = context;
    const steps = [...previousReplicas, ...this.#givenUp.keys()].map((node) => {
      const kept = this.#reportedSteps.get(node) ?? this.#givenUp.get(node);
      const { epoch = 0, sequence = 0, atMs = 0 } = kept ?? {};
      const ageMs = Math.min(nowMs - atMs, ageMsMax);
      return { node, known: kept !== undefined, epoch, sequence, ageMs, keepsPace: false };
    });
    if (this.#ownStep === undefined || steps.some(({ node }) => node === self)) return steps;
    const { epoch, sequence } = this.#ownStep;
    return [...steps, { node: self, known: true, epoch, sequence, ageMs: 0, keepsPace: false }];
  }

  tick(): void {
    if (this.#currentFetch === undefined) return this.seal();
    const { best, copy } = this.#currentFetch;
    copy.tick();
    if (copy.isStalled && !this.#isOver) this.#abandonCopy(copy, best);
  }

  /**
   * Abandons a copy whose sources have gone silent, and fetches the step from a replica that has split it into other
   * parts. If there is none, the step itself is abandoned once a quorum of other replicas is sealed: none of them has
   * it, so it was never acknowledged.
   */
  #abandonCopy(copy: StateCopy, best: Checkpoint): void {
    const isOtherCut = (step: Checkpoint | undefined): boolean =>
      step?.parts !== undefined && isSameStep(step, best) && !hasSameParts(step, best);
    const otherCut = this.#sealedCheckpoints.values().find(isOtherCut);
    if (otherCut === undefined && this.#sealedCheckpoints.size - copy.sources.length < this.#quorum) return this.seal();
    if (otherCut !== undefined) {
      // Each switch restarts the copy. Without a growing timeout, it would alternate between slow replicas forever.
      const silentMs = this.#init.context.nowMs - copy.heardMs;
      if (silentMs < this.#switchTimeoutMs) return this.seal();
      this.#switchTimeoutMs = 2 * (this.#switchTimeoutMs || this.#init.context.settings.holderRetryMs);
    }
    copy.end();
    this.#currentFetch = undefined;
    for (const node of copy.sources) {
      this.#sealedCheckpoints.delete(node);
      this.#reportedSteps.delete(node);
    }
    if (otherCut === undefined) this.#choose();
    else this.#fetch(otherCut);
  }

  get #quorum(): number {
    return (this.#init.quorum ?? recoveryQuorumOf)(this.#init.previousReplicas.length);
  }

  /**
   * Sends `seal` to the replicas that have not answered. A retransmission is only a probe, since a large answer may
   * still be in transit on a slow connection. Connections are FIFO, so if the probe's answer arrives first, the state
   * was lost.
   */
  seal(): void {
    const { context, previousReplicas, givenUpReplicas = [] } = this.#init;
    for (const node of [...previousReplicas, ...givenUpReplicas]) {
      if (this.#sealedCheckpoints.has(node) || this.#givenUp.has(node)) continue;
      this.#ask(node, node !== context.self && this.#requests.has(node) ? 'probe' : 'state');
    }
  }

  #ask(node: NodeId, request: 'state' | 'probe'): void {
    const { context, replicaStore, agent, epoch } = this.#init;
    const known = request === 'probe' ? knowsAll : this.#knownHere();
    this.#requests.set(node, request);
    if (node === context.self) replicaStore.seal(agent, epoch, known, (sealed) => this.onSealed(node, sealed));
    else context.out.sendUrgent(node, { type: 'seal', body: { agent, epoch, ...(known && { known }) } });
  }

  /** The step up to which replicas need not send their state. */
  #knownHere(): Known | undefined {
    const here = this.#newestHere();
    return here && { epoch: here.epoch, sequence: here.sequence, checksum: here.state.checksum };
  }

  /** Whether an answer leaves out a state that this node lacks. Its replica must not count as sealed yet. */
  #lacksState(kept: Known | undefined, checkpoint: Checkpoint | undefined): boolean {
    return checkpoint === undefined && kept !== undefined && !isKnown(kept, this.#knownHere());
  }

  onSealed(from: NodeId, { epoch, granted, checkpoint: offered, kept }: MessageOf<'sealed'>): void {
    const { previousReplicas, givenUpReplicas, onDeposed } = this.#init;
    if (this.#isOver || epoch !== this.#init.epoch) return;
    const checkpoint = this.#ofThisAgent(offered);
    const step = { epoch: 0, sequence: 0, ...this.#ofThisAgent(kept), atMs: this.#init.context.nowMs };
    if (!previousReplicas.includes(from)) {
      if (granted && givenUpReplicas?.includes(from)) this.#givenUp.set(from, step);
      return;
    }
    if (!granted) {
      this.end();
      onDeposed();
      return;
    }
    this.#init.replicaStore.window.silent.heard(from);
    if (this.#lacksState(this.#ofThisAgent(kept), checkpoint)) {
      if (this.#requests.get(from) === 'probe') this.#ask(from, 'state');
      return;
    }
    this.#requests.delete(from);
    this.#sealedCheckpoints.set(from, checkpoint);
    this.#reportedSteps.set(from, step);
    if (this.#currentFetch !== undefined) {
      const { best, copy } = this.#currentFetch;
      if (hasSameParts(checkpoint, best)) copy.addSource(from);
      return;
    }
    if (this.#sealedCheckpoints.size >= this.#quorum) this.#choose();
  }

  /** Takes the newest step of the sealed replicas and of this node. */
  #choose(): void {
    const runningState = this.#runningState();
    if (runningState !== undefined && this.#isContradicted(runningState)) {
      // The replicas left out their state because this node claimed to have it, so they are asked again.
      this.#isRunningStateWrong = true;
      this.#sealedCheckpoints.clear();
      return this.seal();
    }
    const best = newestOf([this.#ownStep, runningState, ...this.#sealedCheckpoints.values()]);
    if (best !== undefined && 'parts' in best && best.parts !== undefined) return this.#fetch(best);
    this.end();
    this.#init.onFound(best, best !== undefined && best === runningState);
  }

  #runningState(): RunningState | undefined {
    return this.#isRunningStateWrong ? undefined : this.#init.runningState?.();
  }

  #newestHere(): StoredStep | undefined {
    return newestOf([this.#ownStep, this.#runningState()]);
  }

  /** Whether a replica has a step of the same epoch that led to another state. */
  #isContradicted({ epoch, sequence, checksumAt }: RunningState): boolean {
    for (const kept of this.#reportedSteps.values()) {
      if (kept.epoch !== epoch || kept.checksum === undefined) continue;
      const checksum = checksumAt(kept.sequence);
      if (kept.sequence > sequence || (checksum !== undefined && checksum !== kept.checksum)) return true;
    }
    return false;
  }

  /** The step of this epoch that a replica has; undefined when its step is of another epoch, or it did not say. */
  reportedStepOf(epoch: number, node: NodeId): { epoch: number; sequence: number } | undefined {
    const kept = this.#reportedSteps.get(node);
    return kept?.epoch === epoch ? kept : undefined;
  }

  /**
   * Fetches a state that is too large for one message from all replicas that have it in the same parts, except for
   * the parts that are here.
   */
  #fetch(best: Checkpoint): void {
    const { context, replicaStore, agent, onFound } = this.#init;
    const { epoch, sequence, checksum = 0, parts = noBytes } = best;
    const manifest = decodeManifest(parts, checksum);
    if (manifest === undefined) {
      this.end();
      // The manifest is damaged. An empty state has no mailbox at its end, which the code that reads it reports.
      return onFound({ epoch, sequence, state: noBytes, results: [] }, false);
    }
    const sources = [...this.#sealedCheckpoints].filter(([, step]) => hasSameParts(step, best));
    const copy = new StateCopy({
      context,
      window: replicaStore.window,
      version: { agent, epoch, sequence, checksum },
      manifest,
      known: [this.#newestHere()?.state.parts ?? []],
      sources: sources.map(([node]) => node),
    });
    this.#currentFetch = { best, copy };
    this.#advance();
  }

  onPieces(from: NodeId, pieces: MessageOf<'statePieces'>): void {
    if (this.#isOver || this.#currentFetch === undefined) return;
    const { copy, best } = this.#currentFetch;
    if (copy.isComplete || !isSameVersion(copy.version, pieces)) return;
    if (pieces.gone) return this.#dropSource(copy, from);
    copy.onStored(copy.take(from, pieces));
    const isWrong = copy.hasMismatch || (pieces.places.length === 0 && copy.sources.includes(from));
    // A replica that restarted after its offer may split the state differently now. It is faulty only if it repeats the
    // offer.
    if (isWrong && !hasSameParts(this.#mismatchedOffers.get(from), best)) {
      this.#mismatchedOffers.set(from, best);
      this.#sealedCheckpoints.delete(from);
      this.#dropSource(copy, from);
      this.#ask(from, 'state');
    } else copy.reportMismatch();
    this.#advance();
  }

  #dropSource(copy: StateCopy, node: NodeId): void {
    if (!copy.sources.includes(node) || copy.dropSource(node)) return;
    // No replica has that step any more. They are asked again for what they have now.
    copy.end();
    this.#currentFetch = undefined;
    this.#sealedCheckpoints.clear();
  }

  #advance(): void {
    if (this.#currentFetch === undefined) return;
    const { copy } = this.#currentFetch;
    if (!copy.isComplete) return copy.pump();
    this.#init.replicaStore.later(`recovery of ${this.#init.agent}`, copy.partsCount, () => this.#finish());
  }

  #finish(): void {
    if (this.#isOver || this.#currentFetch === undefined) return;
    const { best, copy } = this.#currentFetch;
    this.end();
    const { epoch, sequence, results } = best;
    this.#init.onFound({ epoch, sequence, state: copy.state(), results }, false);
  }

  /** Ends the recovery: late answers have no effect. */
  end(): void {
    this.#isOver = true;
    this.#currentFetch?.copy.end();
  }
}

const ageMsMax = 0xffffffff;

const isSameStep = (a: Checkpoint, b: Checkpoint): boolean =>
  a.epoch === b.epoch && a.sequence === b.sequence && a.checksum === b.checksum;

/**
 * Parts are requested by their index. A replica that was once sent the whole state has cut it anew, so replicas of one
 * step may have different parts.
 */
const hasSameParts = (a: Checkpoint | undefined, b: Checkpoint): boolean =>
  a?.parts !== undefined &&
  isSameStep(a, b) &&
  a.parts.byteLength === b.parts?.byteLength &&
  a.parts.every((byte, at) => byte === b.parts?.[at]);

/**
 * The newest step. Of two equal steps the last is taken: a sealed replica's answer counts more than what this node had.
 */
function newestOf<S extends RecoveredState>(steps: (S | undefined)[]): S | undefined {
  return steps.reduce((best, step) => {
    if (best === undefined || step === undefined) return step ?? best;
    if (step.epoch !== best.epoch) return step.epoch > best.epoch ? step : best;
    return step.sequence >= best.sequence ? step : best;
  }, undefined);
}
