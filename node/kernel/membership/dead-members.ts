import { defaultOptions } from '../../../consensus/options.ts';
import type { Changes } from '../../lib/change-feed.ts';
import type { Context } from '../interface/context.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { silenceFactor } from '../log/timeouts.ts';
import { type ExitReason, exitReasonLengthMax } from '../model/node-status.ts';
import { isCurrent, isKnown } from '../state/member-apply.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';
import type { Detector } from './detector.ts';
import type { Peers } from './peers.ts';

/** Three heartbeats, ms: a relay reports the answers to the one before. */
const answeredWithinMs = 600;

/**
 * Decides on the leader which members are dead or silent. A member that enough observers suspect is dead; a member that
 * does not answer the leader is silent.
 */
export class DeadMembers {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #detector: Detector;
  readonly #onDecided: () => void;
  readonly #deadSinceMs = new Map<NodeId, number>();
  readonly #changes: Changes;
  #ledSinceMs: number | undefined;

  /** `onDecided`: called when a proposal to declare a member dead was applied or refused. */
  constructor(context: Context, log: ReplicatedLog, detector: Detector, onDecided: () => void) {
    this.#context = context;
    this.#log = log;
    this.#detector = detector;
    this.#onDecided = onDecided;
    this.#changes = log.state.members.watch();
  }

  tick(): void {
    this.#ledSinceMs ??= this.#context.nowMs;
    this.#detector.standIn(new Set(this.silent()));
    this.#declareDead();
    const { members } = this.#log.state;
    for (const node of this.#changes.take(this.#deadSinceMs)) {
      if ((members.get(node)?.membership ?? 'alive') === 'alive') this.#deadSinceMs.delete(node);
      else if (!this.#deadSinceMs.has(node)) this.#deadSinceMs.set(node, this.#context.nowMs);
    }
  }

  /**
   * Proposes to declare those members dead that enough living members suspect. A member that has answered this leader
   * since the suspicion is alive: on a machine that is too busy, nodes suspect each other wrongly, and each death makes
   * more work.
   */
  #declareDead(): void {
    const { self, settings } = this.#context;
    const { state, raft } = this.#log;
    const suspected = new Set(this.#detector.suspected().filter((node) => this.#detector.accusers(node).length > 0));
    for (const node of suspected) {
      const { boot = 0, membership } = state.members.get(node) ?? {};
      if (node === self || membership !== 'alive') continue;
      if (this.#detector.watches(node) && !this.#detector.isSuspect(node)) continue;
      if (this.#answersLeader(node)) continue;
      const answeredMs = raft.progress().get(node)?.lastAckMs;
      const accusers = this.#detector.accusers(node, answeredMs).filter((accuser) => state.isAlive(accuser));
      const observers = this.#observersOf(node, suspected).filter((observer) => !this.isSilent(observer)).length;
      const needed = Math.min(settings.accusersMin, settings.watchersMax, observers);
      if (accusers.length < Math.max(1, needed)) continue;
      this.#log.proposeOnce('memberDead', node, { kind: 'memberDead', node, boot, accusers }, this.#onDecided);
    }
  }

  /**
   * Whether a member of a large cluster has answered one of the last heartbeats. Its watchers alert each other, so their
   * suspicions come together. If its connection to this leader has closed, the leader does not wait for a heartbeat.
   */
  #answersLeader(node: NodeId): boolean {
    const { sharedTimeoutScale, learnerReplyDelayMs } = this.#log.raft;
    if (this.#detector.watchersOf(node).length === 0) return false;
    // A timeout scale above its usual limit means that processes pause for seconds, and then connections fail, too.
    const stallsMs = answeredWithinMs * Math.max(0, sharedTimeoutScale - defaultOptions.timeoutScaleMax);
    if (this.#detector.hasClosed(node)) return this.silentForMs(node) < stallsMs;
    return this.silentForMs(node) < answeredWithinMs + 2 * learnerReplyDelayMs + stallsMs;
  }

  /**
   * The members that can tell whether a node is dead: in a large cluster those that watch it, in a small one all others that
   * this leader does not suspect. The ends of a broken link suspect each other for good, and can still tell.
   */
  #observersOf(node: NodeId, suspected: ReadonlySet<NodeId>): NodeId[] {
    const watchers = this.#detector.watchersOf(node);
    const { self } = this.#context;
    if (watchers.length > 0) return this.#detector.watches(node) ? [...new Set([...watchers, self])] : watchers;
    const alive = this.#log.state.alive().map((member) => member.node);
    return alive.filter((other) => other !== node && !(suspected.has(other) && this.#detector.isSuspect(other)));
  }

  /** How long this leader has known that a node is not alive, ms. */
  deadForMs(node: NodeId): number {
    const { nowMs } = this.#context;
    return nowMs - (this.#deadSinceMs.get(node) ?? nowMs);
  }

  /**
   * Whether a member does not answer this leader, even if others reach it: its link may be cut. Such a host knows of no
   * majority and acknowledges nothing, so its agents continue elsewhere.
   */
  isSilent(node: NodeId): boolean {
    return this.silentForMs(node) >= this.silentAfterMs;
  }

  /** Whether a member is silent, or has not answered this leader at all: it may have been silent under the last one. */
  mayBeSilent(node: NodeId): boolean {
    const ledMs = this.#context.nowMs - (this.#ledSinceMs ?? this.#context.nowMs);
    return node !== this.#context.self && this.silentForMs(node) >= Math.min(ledMs, this.silentAfterMs);
  }

  /** Whether a node is another living member that has answered this leader recently. */
  isAnswering(node: NodeId): boolean {
    const { self, settings } = this.#context;
    if (node === self || !this.#log.state.isAlive(node)) return false;
    return !this.#detector.isSuspect(node) && this.silentForMs(node) < settings.rumorRepeatMs;
  }

  /** The recent suspicions between two other members that both answer this leader, each as accuser and subject. */
  *wrongSuspicions(): Generator<[NodeId, NodeId]> {
    const { nowMs, settings } = this.#context;
    for (const node of this.#detector.suspected().filter((each) => this.isAnswering(each)))
      for (const accuser of this.#detector.accusers(node, nowMs - settings.rumorRepeatMs))
        if (this.isAnswering(accuser)) yield [accuser, node];
  }

  get silentAfterMs(): number {
    return this.#context.settings.hostSilentMs * silenceFactor(this.#log.raft);
  }

  /** The living members that have not answered this leader for a time, ms; by default, those that are silent. */
  silent(forMs = this.silentAfterMs): NodeId[] {
    const { state, raft } = this.#log;
    const inDoubt = raft.followersInDoubt(forMs, this.#context.nowMs);
    return inDoubt.filter((node) => state.isAlive(node) && this.silentForMs(node) >= forMs);
  }

  /** For how long a member has not answered this leader, ms. */
  silentForMs(node: NodeId): number {
    const { raft } = this.#log;
    const { self, nowMs } = this.#context;
    if (node === self) return 0;
    return nowMs - Math.max(raft.progress().get(node)?.lastAckMs ?? nowMs, this.#ledSinceMs ?? nowMs);
  }

  /** Whether a member has been dead or silent for longer than a host acknowledges tasks without contact to a leader. */
  hasStopped(node: NodeId): boolean {
    const { nowMs, settings } = this.#context;
    if (this.#log.state.isAlive(node)) return this.isSilent(node);
    const deadSinceMs = this.#deadSinceMs.get(node);
    return deadSinceMs !== undefined && nowMs - deadSinceMs >= settings.hostSilentMs;
  }
}

/**
 * After the end of a start that was never admitted, the log may take this long to list the start before it as dead, ms.
 */
const deathWithinMs = 10_000;

interface ReportedExit {
  body: MessageOf<'ended'>;
  /** The node's highest known boot number when the message arrived. The reason does not apply to a later start. */
  boot: number;
  /** When the message arrived, or when this node last lacked a leader or a current state. */
  sinceMs: number;
  sentMs: number;
}

/**
 * The reasons that nodes gave before their processes ended. A node that receives one tells the leader, which writes it
 * to the log; the leader itself may be the node that ended. Until then, and while there is no leader, this node shows
 * the reason. A reason that is not in the log yet is dropped when its node is admitted again.
 */
export class ExitReasons {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #peers: Peers;
  /** At most one entry for each member. */
  readonly #reportedExits = new Map<NodeId, ReportedExit>();

  constructor(context: Context, log: ReplicatedLog, peers: Peers) {
    this.#context = context;
    this.#log = log;
    this.#peers = peers;
  }

  /** Handles an exit reason, which comes from the node that ends or is passed on by another member. */
  onEnded(from: NodeId, body: MessageOf<'ended'>): void {
    if (body.node === this.#context.self || !this.#isMember(from) || !this.#isMember(body.node)) return;
    if (body.reason.length > exitReasonLengthMax) return;
    const { nowMs } = this.#context;
    const boot = Math.max(this.#peers.bootOf(body.node), this.#log.state.members.get(body.node)?.boot ?? 0);
    this.#reportedExits.set(body.node, { body, boot, sinceMs: nowMs, sentMs: Number.NEGATIVE_INFINITY });
    this.tick();
  }

  /** Why a node is gone; undefined when it gave no reason or is back. */
  of(node: NodeId): ExitReason | undefined {
    const member = this.#log.state.members.get(node);
    const reported = this.#reportedExits.get(node)?.body;
    return member?.exit ?? (reported !== undefined && isCurrent(member, reported.start) ? reported : undefined);
  }

  tick(): void {
    const { nowMs, settings, out, self, start } = this.#context;
    const { state, leader } = this.#log;
    for (const [node, reported] of this.#reportedExits) {
      // A node that has applied its own admission has applied everything from before its start.
      const isBehind = state.sessionOf(self, start) === undefined;
      if (isBehind || leader === '') reported.sinceMs = nowMs;
      const { body, boot, sinceMs, sentMs } = reported;
      const member = state.members.get(node);
      const isBack = member !== undefined && member.boot > boot;
      if (isBehind && !isBack) continue;
      const isOver = member === undefined || isBack || isKnown(member, body);
      // The log may not list the node's previous start as dead yet.
      const mayFit = body.start === '' && nowMs - sinceMs < deathWithinMs;
      if (isOver || !(isCurrent(member, body.start) || mayFit)) this.#reportedExits.delete(node);
      else if (!isCurrent(member, body.start)) continue;
      else if (nowMs - sentMs >= settings.retryIntervalMs) {
        if (this.#log.isReady()) this.#log.propose({ kind: 'nodeEnded', ...body });
        else if (leader !== '' && leader !== node && this.#peers.canReach(leader))
          out.sendUrgent(leader, { type: 'ended', body });
        else continue;
        reported.sentMs = nowMs;
      }
    }
  }

  /** After a start without a leader, the members may be known only from the configuration of Raft. */
  #isMember(node: NodeId): boolean {
    const { voters, learners } = this.#log.raft.configuration();
    return this.#log.state.members.has(node) || voters.includes(node) || learners.includes(node);
  }
}
