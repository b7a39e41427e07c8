import { majorityOf } from '../../../../consensus/quorum.ts';
import type { Manager } from '../../../agents/controllers/manager.ts';
import type { ReplicaStore } from '../../../agents/replication/replica-store.ts';
import { Replication } from '../../../agents/replication/replication.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done } from '../../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../../kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../../kernel/membership/load-board.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import type { Kernel } from '../../../kernel/module.ts';
import { isTransientRefusal } from '../../../kernel/state/applied.ts';
import type { AgentRecord } from '../../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { rangeOfPiece } from '../../../lib/rows/piece.ts';
import { allKeys, type RowKey } from '../../../lib/rows/rows.ts';
import { restoreLimits } from '../limits.ts';
import type { Input } from '../operations.ts';
import { awaitsState } from './restore-apply.ts';
import { RowIntake } from './row-intake.ts';

/** An upload of which nobody has sent a piece or asked for this long is dropped, ms. */
const idleMsMax = 30_000;
/** The same for one that would lose pieces by that: an interrupted restore that is run again goes on from there. */
const resumableMsMax = 15 * 60_000;
/** The answer to a piece waits this long for the disk or the replicas, ms. */
const answerWithinMs = 1_000;

interface Copy {
  replication: Replication;
  holders: NodeId[];
  sinceMs: number;
  /** When to look for better replicas. */
  reviewMs: number;
  isFirst: boolean;
  /** When a majority had the rows. */
  durableMs?: number;
}

interface Upload {
  readonly agent: string;
  readonly created: number;
  askedMs: number;
  /** The next piece, until the replica can take it. */
  piece?: Uint8Array | undefined;
  intake?: RowIntake | undefined;
  /** Begins when this node's replica has all rows. */
  copy?: Copy;
  waiting?: Done<'restoreState'> | undefined;
}

const stored = { next: allKeys.to, copiedBytes: 0, isStored: true };

/** A malformed piece counts as the next one, so that the intake says what is wrong with it. */
function isNext(piece: Uint8Array, next: RowKey): boolean {
  try {
    return rangeOfPiece(piece).from === next;
  } catch {
    return piece.length > 0 && next !== allKeys.to;
  }
}

/**
 * The rows that the leader receives for restored agents. It writes them into a replica of its own, and copies that to the
 * agent's replicas as a host would, in the epoch of the agent's creation. Every attempt of any leader has the same rows
 * at the same position, so attempts need no fence between them. A new leader goes on with what its own replica has: the
 * pieces from an earlier term of its own, or a copy from the last leader. Otherwise the sender begins again.
 *
 * The rows pass through the leader because an agent that no node can run has no host, and would block the restore.
 */
export class Uploads {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #replicaStore: ReplicaStore;
  readonly #manager: Manager;
  readonly #loads: LoadBoard;
  readonly #uploads = new Map<string, Upload>();

  constructor({ context, log, agents }: Kernel<unknown>) {
    this.#context = context;
    this.#log = log;
    this.#replicaStore = agents.replicaStore;
    this.#manager = agents.manager;
    this.#loads = agents.loads;
  }

  receive({ piece, ...part }: Input<'restoreState'>, done: Done<'restoreState'>): void {
    const { state } = this.#log;
    const agent = state.agents.get(part.agent);
    if (agent?.origin?.id !== part.id) return this.#refuseUnknown(part, done);
    if (!awaitsState(state, agent)) return done({ ok: true, result: stored });
    const upload = this.#uploadOf(agent, piece.length);
    if (upload === undefined)
      return done(refusal(errors.backlogFull({ what: 'checkpoints on their way', max: this.#uploads.size })));
    this.#answer(upload);
    upload.askedMs = this.#context.nowMs;
    if (!this.#hasRows(upload) && isNext(piece, this.#nextOf(upload))) {
      const { self, profile } = this.#context;
      // The pieces so far stay, so the sender can go on once there is room.
      if (piece.length > this.#loads.roomBytes(self)) return done(refusal(errors.diskFull({ node: profile.name })));
      upload.piece = piece;
    }
    upload.waiting = done;
    this.#advance(upload);
  }

  /** Only a leader that a majority confirms knows that an agent is not being restored. */
  #refuseUnknown({ agent, id }: { agent: string; id: string }, done: Done<never>): void {
    this.#log.read((leads) => {
      const isUnknown = leads && this.#log.state.agents.get(agent)?.origin?.id !== id;
      const reason = `there is no agent ${agent} that is restored from ${id}`;
      done(refusal(isUnknown ? errors.restoreRefused({ reason }) : errors.notLeader({ leader: '' })));
    });
  }

  /** Undefined if there is no capacity for another one. */
  #uploadOf({ id: agent, created }: AgentRecord, pieceBytes: number): Upload | undefined {
    const known = this.#uploads.get(agent);
    if (known !== undefined && known.created !== created) this.#drop(known);
    const others = this.#uploads
      .values()
      .filter((other) => other.agent !== agent)
      .toArray();
    const bytes = others.reduce((sum, { piece }) => sum + (piece?.length ?? 0), pieceBytes);
    if (others.length >= restoreLimits.uploadsMax || bytes > restoreLimits.uploadsBytesMax) return undefined;
    return this.#uploads.getOrInsert(agent, { agent, created, askedMs: 0 });
  }

  /** Whether this node's replica has the agent's rows, from this attempt or an earlier one. */
  #hasRows({ agent, created }: Upload): boolean {
    const replica = this.#replicaStore.get(agent);
    return replica?.isComplete === true && replica.tip?.epoch === created;
  }

  /** The progress of a copy that this node began as a replica of an earlier leader, if that one still answers. */
  #pulledBytes({ agent, created }: Upload): number | undefined {
    const copy = this.#replicaStore.copyInto(agent);
    const isAlive = copy?.init.epoch === created && copy.silentMs < this.#context.settings.holderGraceMs;
    return isAlive ? copy.copiedBytes : undefined;
  }

  #nextOf(upload: Upload): RowKey {
    if (upload.intake !== undefined) return upload.intake.next;
    return upload.copy === undefined && this.#pulledBytes(upload) === undefined ? allKeys.from : allKeys.to;
  }

  #advance(upload: Upload): void {
    const { agent: id, created } = upload;
    const { state } = this.#log;
    const agent = state.agents.get(id);
    if (this.#uploads.get(id) !== upload) return;
    if (agent?.created !== created || !awaitsState(state, agent)) return this.#drop(upload);
    // The replicas of a replaced agent have to be fenced first, which they refuse once they have a later epoch.
    if (state.deletedAgents.has(id)) return;
    // This node is deposed without knowing it, and its replica may have the steps of a host by now.
    if (this.#replicaStore.refusedBelow(id, created) > created) return this.#drop(upload);
    // Rows that are here may count towards the arrival that an earlier leader proposed, so they are never overwritten.
    if (!this.#hasRows(upload)) this.#takePiece(upload, agent);
    if (this.#uploads.get(id) !== upload || !this.#hasRows(upload)) return;
    upload.piece = upload.intake = undefined;
    if (this.#log.mayLead()) this.#replicate(upload, agent);
    else this.#drop(upload);
  }

  #takePiece(upload: Upload, agent: AgentRecord): void {
    const { piece, copy } = upload;
    if (copy !== undefined || upload.intake?.isOver) return this.#drop(upload);
    if (upload.intake?.isBusy) return;
    if (piece !== undefined) {
      upload.piece = undefined;
      upload.intake ??= new RowIntake(this.#context, this.#replicaStore.open(agent.id), () => this.#advance(upload));
      const wrong = upload.intake.take(piece, agent);
      if (wrong !== undefined) return this.#refuse(upload, `the checkpoint of ${agent.id} ${wrong}`);
    }
    if (this.#nextOf(upload) !== allKeys.to) this.#answer(upload);
  }

  #refuse(upload: Upload, reason: string): void {
    const { waiting } = upload;
    upload.waiting = undefined;
    this.#drop(upload);
    waiting?.(refusal(errors.restoreRefused({ reason })));
  }

  /** Copies the rows, and proposes the arrival once a majority of the replicas has them. */
  #replicate(upload: Upload, agent: AgentRecord): void {
    const { agent: id, created, copy } = upload;
    if (copy !== undefined && this.#isCopied(copy)) {
      if (this.#log.isProposed('arrival', id)) return;
      // Removals and drains do not know of this copy, so the arrival must not name their nodes.
      if (copy.holders.some((node) => this.#manager.term.voters.beingRemoved.has(node))) return;
      const others = this.#insteadOfLeaving(agent, copy.holders);
      if (others !== undefined) return this.#beginCopy(upload, others);
      const draft = { kind: 'agentArrive', agent: id, created, holders: copy.holders } as const;
      return this.#log.proposeOnce('arrival', id, draft, (result) => {
        if (!isTransientRefusal(result)) this.#drop(upload);
      });
    }
    copy?.replication.pump();
    if (copy !== undefined && this.#context.nowMs < copy.reviewMs) return;
    const unfit = copy && this.#unfitReplicas(copy);
    const holders =
      copy && unfit?.size === 0 ? copy.holders : this.#manager.term.scheduler.replicasFor(agent, unfit ?? new Set());
    if (copy === undefined || areBetter(holders, copy.holders)) this.#beginCopy(upload, holders);
    else copy.reviewMs = this.#reviewMsSince(copy.sinceMs);
  }

  /**
   * Whether a majority has the rows, and no other replica is about to. The first host would make that one compare all rows
   * anew, or might be that one. The wait at most doubles the time of the copy.
   */
  #isCopied(copy: Copy): boolean {
    const { replication, sinceMs } = copy;
    const { nowMs, settings } = this.#context;
    if (replication.durableSequence() < 0) return false;
    copy.durableMs ??= nowMs;
    if (nowMs - copy.durableMs >= copy.durableMs - sinceMs) return true;
    const pulling = replication.replicaSteps().filter(({ known, ageMs }) => !known && ageMs < settings.holderGraceMs);
    return !pulling.some(({ node }) => 2 * replication.copiedBy(node) > replication.stateBytes);
  }

  /** Other replicas, if one of these has left, or is draining and can be replaced. */
  #insteadOfLeaving(agent: AgentRecord, holders: readonly NodeId[]): NodeId[] | undefined {
    const { state } = this.#log;
    const isDraining = (node: NodeId): boolean => state.isDraining(node);
    const hasLeft = holders.some((node) => (state.members.get(node)?.membership ?? 'left') === 'left');
    if (!hasLeft && !holders.some(isDraining)) return undefined;
    const others = this.#manager.term.scheduler.replicasFor(agent, new Set());
    return hasLeft || !others.some(isDraining) ? others : undefined;
  }

  #beginCopy(upload: Upload, holders: NodeId[]): void {
    const { agent: id, created, copy } = upload;
    const { nowMs } = this.#context;
    const replica = this.#replicaStore.open(id);
    // The epoch has no other step, so the replicas may fold it at once and need not keep it in memory.
    replica.commit(replica.tip);
    copy?.replication.end();
    const replication = new Replication({
      context: this.#context,
      replicaStore: this.#replicaStore,
      agent: id,
      epoch: created,
      created,
      holders,
      onProgress: () => this.#advance(upload),
      onDeposed: () => this.#drop(upload),
    });
    upload.copy = { replication, holders, sinceMs: nowMs, reviewMs: this.#reviewMsSince(nowMs), isFirst: !copy };
    replication.begin();
  }

  /** The backoff grows with the wait: each change of the replicas begins their copies again. */
  #reviewMsSince(sinceMs: number): number {
    const { nowMs, settings } = this.#context;
    return nowMs + Math.min(2 * settings.holderRetryMs + nowMs - sinceMs, settings.copyIdleMs / 2);
  }

  /**
   * The replicas that have taken nothing for long, or have not even answered a heartbeat since the first copy began. Later
   * copies get the whole grace period: on a slow connection, heartbeats wait behind the state, whichever replica is chosen.
   */
  #unfitReplicas({ replication, sinceMs, isFirst }: Copy): Set<NodeId> {
    const { self, nowMs, settings } = this.#context;
    const progress = this.#log.raft.progress();
    const isSilent = (node: NodeId): boolean =>
      isFirst && node !== self && (progress.get(node)?.lastAckMs ?? nowMs) <= sinceMs;
    const isLate = nowMs - sinceMs >= settings.holderGraceMs;
    const steps = replication.replicaSteps();
    const isPulling = (node: NodeId): boolean => nowMs - replication.movedMs(node) < settings.holderGraceMs;
    const unfit = steps.filter(
      ({ node, known, isFull, ageMs }) =>
        !known && !isPulling(node) && (isSilent(node) || (isLate && (isFull || ageMs >= settings.holderGraceMs))),
    );
    // A replica that is still fetching a large state may complete the majority.
    const isHopeless = 2 * unfit.length >= steps.length;
    return new Set(isHopeless ? unfit.map(({ node }) => node) : []);
  }

  #answer(upload: Upload): void {
    const { agent: id, created, copy, waiting } = upload;
    if (waiting === undefined) return;
    upload.waiting = undefined;
    const { state } = this.#log;
    const agent = state.agents.get(id);
    if (agent?.created === created && !awaitsState(state, agent)) return waiting({ ok: true, result: stored });
    // The next leader may have more than this node.
    if (!this.#log.mayLead()) return waiting(refusal(errors.notLeader({ leader: '' })));
    const next = this.#uploads.get(id) === upload ? this.#nextOf(upload) : allKeys.from;
    const copiedBytes =
      copy?.holders.reduce((sum, node) => sum + copy.replication.copiedBy(node), 0) ?? this.#pulledBytes(upload) ?? 0;
    waiting({ ok: true, result: { next, copiedBytes, isStored: false } });
  }

  #drop(upload: Upload): void {
    if (this.#uploads.get(upload.agent) === upload) {
      this.#uploads.delete(upload.agent);
      upload.copy?.replication.end();
      upload.intake?.end();
      this.#discardSpare(upload);
    }
    this.#answer(upload);
  }

  /**
   * `ReplicaCollector` deletes a spare replica only once its agent is placed, and until the end of a restore this node
   * would have the rows of the whole cluster. Few rows are not worth a write of their own.
   */
  #discardSpare(upload: Upload): void {
    const { self, settings } = this.#context;
    const agent = this.#log.state.agents.get(upload.agent);
    const replica = this.#replicaStore.get(upload.agent);
    if (agent?.created !== upload.created || agent.placement !== undefined || awaitsState(this.#log.state, agent))
      return;
    const isSpare = agent.active?.holders.includes(self) === false && replica?.sealedEpoch === upload.created;
    if (isSpare && this.#log.mayLead() && replica.bytes >= settings.stateChunkBytes) replica.discard();
  }

  replicationOf(agent: string): Replication | undefined {
    return this.#uploads.get(agent)?.copy?.replication;
  }

  tick(): void {
    for (const upload of this.#uploads.values()) {
      const idleMs = this.#context.nowMs - upload.askedMs;
      // A deposed leader keeps its pieces. It may lead again, and as a replica it has less to copy.
      if (upload.intake ? idleMs >= resumableMsMax : idleMs >= idleMsMax || !this.#log.mayLead()) this.#drop(upload);
      else this.#advance(upload);
      if (idleMs >= answerWithinMs) this.#answer(upload);
    }
  }
}

/** Whether to restart a copy with the chosen replicas. A subset helps only if it is no majority of the present ones. */
const areBetter = (chosen: readonly NodeId[], present: readonly NodeId[]): boolean =>
  chosen.some((node) => !present.includes(node)) || chosen.length < majorityOf(present.length);
