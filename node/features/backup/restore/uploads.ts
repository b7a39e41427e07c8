import { majorityOf } from '../../../../consensus/quorum.ts';
import type { Manager } from '../../../agents/controllers/manager.ts';
import { originOf } from '../../../agents/model/federation.ts';
import { decodeMailbox, encodeMailbox } from '../../../agents/model/mailbox.ts';
import { foreignVersion } from '../../../agents/model/rollout.ts';
import { versionOf } from '../../../agents/registry/type-version.ts';
import type { ReplicaStore } from '../../../agents/replication/replica-store.ts';
import { Replication, type Source } from '../../../agents/replication/replication.ts';
import { StateBytes } from '../../../agents/replication/state-bytes.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done } from '../../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import { replicatedBytesMax, type Settings } from '../../../kernel/model/settings.ts';
import type { Kernel } from '../../../kernel/module.ts';
import { isTransientRefusal } from '../../../kernel/state/applied.ts';
import type { AgentRecord } from '../../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { Checkpoint } from '../../../kernel/wire/messages.ts';
import { joined } from '../../../lib/text.ts';
import { restoreLimits } from '../limits.ts';
import type { Input } from '../operations.ts';
import { awaitsState } from './restore-apply.ts';

/**
 * Reads the checkpoint that an agent waits for. A string says what is wrong with it. The version in the state is a number of
 * the other cluster, and is translated here: into this cluster's number for the same code, if that code came with the agent.
 */
export function readCheckpoint(
  bytes: Uint8Array,
  agent: Pick<AgentRecord, 'arrival' | 'version' | 'origin' | 'sealedFor'>,
  { statePartBytes }: Pick<Settings, 'statePartBytes'>,
): Source | string {
  const { step, renumbered } = agent.arrival ?? {};
  const isMove = agent.sealedFor !== undefined && agent.origin?.id === originOf(agent.sealedFor);
  try {
    const { epoch, sequence, state: whole, results } = Checkpoint.decode(bytes);
    if (epoch !== step?.epoch || sequence !== step.sequence) return `is of another step, ${epoch}:${sequence}`;
    if (whole.byteLength > replicatedBytesMax) return 'is too large';
    const { length, mailbox, version } = decodeMailbox(whole);
    const isOfItsCode = version === (renumbered?.from ?? versionOf(agent));
    // The agent stays where the writer of its state is known. A backup has no such alternative.
    if (!isOfItsCode && isMove) return 'is not converted to its code yet; move the agent once it answers again';
    const restored = isOfItsCode ? versionOf(agent) : foreignVersion(version);
    const own = restored === version ? whole : joined([whole.subarray(0, length), encodeMailbox(mailbox, restored)]);
    const state = StateBytes.of(own, statePartBytes);
    // Decoded bytes are views, which would keep the whole checkpoint in the memory of this node's replica.
    const kept = results.map(({ value, aside, ...result }) => ({
      ...result,
      value: value.slice(),
      ...(aside && { aside: { ...aside, payload: aside.payload.slice() } }),
    }));
    return { newest: () => ({ sequence, state }), all: () => kept, resultsFrom: () => 0, after: () => undefined };
  } catch (error) {
    return `cannot be read: ${(error as Error).message}`;
  }
}

/** A checkpoint of which nobody has sent a part or asked for this long is dropped, ms. */
const idleMsMax = 30_000;
/** The answer to a last part waits this long for the replicas, ms. */
const answerWithinMs = 1_000;

interface Upload {
  readonly agent: string;
  readonly created: number;
  readonly total: number;
  /** The bytes so far, and then what they say. */
  content: Uint8Array | Source;
  next: number;
  askedMs: number;
  /** `retryMs`: when the replicas that have not answered get the state again. */
  copy?: { replication: Replication; holders: NodeId[]; sinceMs: number; retryMs: number; isFirst: boolean };
  waiting?: Done<'restoreState'> | undefined;
}

/**
 * The checkpoints that the leader receives for restored agents. It copies each to replicas, as a host would, in the epoch
 * of the agent's creation. Every attempt of any leader has the same content, so attempts need no fence between them.
 * Nothing here outlasts a leader: the sender then begins again.
 *
 * The checkpoints pass through the leader because an agent that no node can run has no host, and would block the
 * restore.
 */
export class Uploads {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #replicaStore: ReplicaStore;
  readonly #manager: Manager;
  readonly #uploads = new Map<string, Upload>();

  constructor({ context, log, agents }: Kernel<unknown>) {
    this.#context = context;
    this.#log = log;
    this.#replicaStore = agents.replicaStore;
    this.#manager = agents.manager;
  }

  receive(part: Input<'restoreState'>, done: Done<'restoreState'>): void {
    const { offset, total, bytes } = part;
    const { state } = this.#log;
    const agent = state.agents.get(part.agent);
    if (agent?.origin?.id !== part.id) return this.#refuseUnknown(part, done);
    if (!awaitsState(state, agent)) return done({ ok: true, result: { next: total, isStored: true } });
    const upload = this.#uploadOf(agent, total);
    if (upload === undefined)
      return done(refusal(errors.backlogFull({ what: 'checkpoints on their way', max: this.#uploads.size })));
    upload.askedMs = this.#context.nowMs;
    if (upload.content instanceof Uint8Array && offset === upload.next) {
      upload.content.set(bytes, offset);
      upload.next += bytes.byteLength;
    }
    if (upload.next < total) return done({ ok: true, result: { next: upload.next, isStored: false } });
    if (upload.content instanceof Uint8Array) {
      const source = readCheckpoint(upload.content, agent, this.#context.settings);
      if (typeof source === 'string') {
        this.#drop(upload);
        return done(refusal(errors.restoreRefused({ reason: `the checkpoint of ${agent.id} ${source}` })));
      }
      upload.content = source;
    }
    this.#answer(upload);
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
  #uploadOf({ id: agent, created }: AgentRecord, total: number): Upload | undefined {
    const known = this.#uploads.get(agent);
    if (known?.created === created && known.total === total) return known;
    if (known !== undefined) this.#drop(known);
    const bytes = this.#uploads.values().reduce((sum, other) => sum + other.total, total);
    if (this.#uploads.size >= restoreLimits.uploadsMax || bytes > restoreLimits.uploadsBytesMax) return undefined;
    const upload = { agent, created, total, content: new Uint8Array(total), next: 0, askedMs: 0 };
    this.#uploads.set(agent, upload);
    return upload;
  }

  /** Copies a complete checkpoint, and proposes the arrival once a majority of the replicas has it. */
  #advance(upload: Upload): void {
    const { agent: id, created, content: source, copy } = upload;
    const { state } = this.#log;
    const agent = state.agents.get(id);
    if (agent?.created !== created || !awaitsState(state, agent)) return this.#drop(upload);
    // The replicas of a replaced agent have to be fenced first, which they refuse once they have a later epoch.
    if (source instanceof Uint8Array || state.deletedAgents.has(id)) return;
    if (copy !== undefined && copy.replication.durableSequence() >= 0) {
      if (this.#log.isProposed('arrival', id)) return;
      // Removals and drains do not know of this copy, so the arrival must not name their nodes.
      if (copy.holders.some((node) => this.#manager.term.voters.beingRemoved.has(node))) return;
      const others = this.#insteadOfLeaving(agent, copy.holders);
      if (others !== undefined) return this.#beginCopy(upload, source, others);
      const draft = { kind: 'agentArrive', agent: id, created, holders: copy.holders } as const;
      return this.#log.proposeOnce('arrival', id, draft, (result) => {
        if (!isTransientRefusal(result)) this.#drop(upload);
      });
    }
    const { nowMs } = this.#context;
    if (copy !== undefined && nowMs < copy.retryMs) return;
    const unfit = copy && this.#unfitReplicas(copy);
    const holders =
      copy && unfit?.size === 0 ? copy.holders : this.#manager.term.scheduler.replicasFor(agent, unfit ?? new Set());
    if (copy !== undefined && !areBetter(holders, copy.holders)) {
      copy.retryMs = this.#retryMsSince(copy.sinceMs);
      return copy.replication.pump();
    }
    this.#beginCopy(upload, source, holders);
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

  #beginCopy(upload: Upload, source: Source, holders: NodeId[]): void {
    const { agent: id, created, copy } = upload;
    const { nowMs } = this.#context;
    copy?.replication.end();
    const replication = new Replication({
      context: this.#context,
      replicaStore: this.#replicaStore,
      agent: id,
      epoch: created,
      created,
      holders,
      source,
      onProgress: () => this.#advance(upload),
      onDeposed: () => this.#drop(upload),
    });
    upload.copy = { replication, holders, sinceMs: nowMs, retryMs: this.#retryMsSince(nowMs), isFirst: !copy };
    replication.pump();
  }

  /** The backoff grows with the wait: full states that are sent again would slow an overloaded replica down further. */
  #retryMsSince(sinceMs: number): number {
    const { nowMs, settings } = this.#context;
    return nowMs + Math.min(2 * settings.holderRetryMs + nowMs - sinceMs, settings.copyIdleMs / 2);
  }

  /**
   * The replicas that have taken nothing for long, or have not even answered a heartbeat since the first copy began. Later
   * copies get the whole grace period: on a slow connection, heartbeats wait behind the state, whichever replica is chosen.
   */
  #unfitReplicas({ replication, sinceMs, isFirst }: NonNullable<Upload['copy']>): Set<NodeId> {
    const { self, nowMs, settings } = this.#context;
    const progress = this.#log.raft.progress();
    const isSilent = (node: NodeId): boolean =>
      isFirst && node !== self && (progress.get(node)?.lastAckMs ?? nowMs) <= sinceMs;
    const isLate = nowMs - sinceMs >= settings.holderGraceMs;
    const steps = replication.replicaSteps();
    const unfit = steps.filter(
      ({ node, known, isFull, ageMs }) =>
        !known && (isSilent(node) || (isLate && (isFull || ageMs >= settings.holderGraceMs))),
    );
    // A replica that is still fetching a large state may complete the majority.
    const isHopeless = 2 * unfit.length >= steps.length;
    return new Set(isHopeless ? unfit.map(({ node }) => node) : []);
  }

  #answer(upload: Upload): void {
    const { agent: id, created, total, waiting } = upload;
    const { state } = this.#log;
    const agent = state.agents.get(id);
    const isStored = agent?.created === created && !awaitsState(state, agent);
    upload.waiting = undefined;
    waiting?.({ ok: true, result: { next: isStored || this.#uploads.get(id) === upload ? total : 0, isStored } });
  }

  #drop(upload: Upload): void {
    if (this.#uploads.get(upload.agent) === upload) this.#uploads.delete(upload.agent);
    upload.copy?.replication.end();
    this.#answer(upload);
  }

  replicationOf(agent: string): Replication | undefined {
    return this.#uploads.get(agent)?.copy?.replication;
  }

  tick(): void {
    for (const upload of this.#uploads.values()) {
      const idleMs = this.#context.nowMs - upload.askedMs;
      if (idleMs >= idleMsMax || !this.#log.mayLead()) this.#drop(upload);
      else this.#advance(upload);
      if (idleMs >= answerWithinMs) this.#answer(upload);
    }
  }
}

/** Whether to restart a copy with the chosen replicas. A subset helps only if it is no majority of the present ones. */
const areBetter = (chosen: readonly NodeId[], present: readonly NodeId[]): boolean =>
  chosen.some((node) => !present.includes(node)) || chosen.length < majorityOf(present.length);
