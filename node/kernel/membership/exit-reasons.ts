import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import { type ExitReason, exitReasonLengthMax } from '../model/exit-reason.ts';
import { isCurrent, isKnown } from '../state/exit-reason-apply.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';
import type { Peers } from './peers.ts';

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
  readonly #decisions: Decisions;
  readonly #peers: Peers;
  /** At most one entry for each member. */
  readonly #reportedExits = new Map<NodeId, ReportedExit>();

  constructor(context: Context, decisions: Decisions, peers: Peers) {
    this.#context = context;
    this.#decisions = decisions;
    this.#peers = peers;
  }

  /** Handles an exit reason, which comes from the node that ends or is passed on by another member. */
  onEnded(from: NodeId, body: MessageOf<'ended'>): void {
    if (body.node === this.#context.self || !this.#isMember(from) || !this.#isMember(body.node)) return;
    if (body.reason.length > exitReasonLengthMax) return;
    const { nowMs } = this.#context;
    const boot = Math.max(this.#peers.bootOf(body.node), this.#decisions.state.members.get(body.node)?.boot ?? 0);
    this.#reportedExits.set(body.node, { body, boot, sinceMs: nowMs, sentMs: Number.NEGATIVE_INFINITY });
    this.tick();
  }

  /** Why a node is gone; undefined when it gave no reason or is back. */
  of(node: NodeId): ExitReason | undefined {
    const member = this.#decisions.state.members.get(node);
    const reported = this.#reportedExits.get(node)?.body;
    return member?.exit ?? (reported !== undefined && isCurrent(member, reported.start) ? reported : undefined);
  }

  tick(): void {
    const { nowMs, settings, out, self, start } = this.#context;
    const { state, leader } = this.#decisions;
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
        if (this.#decisions.isReady()) this.#decisions.propose({ kind: 'nodeEnded', ...body });
        else if (leader !== '' && leader !== node && this.#peers.canReach(leader))
          out.sendUrgent(leader, { type: 'ended', body });
        else continue;
        reported.sentMs = nowMs;
      }
    }
  }

  /** After a start without a leader, the members may be known only from the configuration of Raft. */
  #isMember(node: NodeId): boolean {
    const { voters, learners } = this.#decisions.raft.configuration();
    return this.#decisions.state.members.has(node) || voters.includes(node) || learners.includes(node);
  }
}
