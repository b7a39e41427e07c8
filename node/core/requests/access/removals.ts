import type { Serial } from '../../../../consensus/sessions.ts';
import type { Manager } from '../../../agents/controllers/manager.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../../kernel/interface/operation.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import type { Fitness } from '../../../kernel/membership/fitness.ts';
import { type ConclaveError, errors, refusal, toErrorBody } from '../../../kernel/model/errors.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import { nameOf } from '../../../kernel/state/member-name.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import type { RemovalCommand, RemovalOrder } from '../../model/access/removal.ts';
import { formerIdsOf, whyNotRemove } from '../../state-machine/access/removal-apply.ts';

/** A removal that this leader has been asked for and has not answered. */
interface Asked {
  order: RemovalOrder;
  by: Serial;
  done: Done<'removeNode'>;
  deadlineMs: number;
  isProposed: boolean;
  /** Set when the holders that have to stay have answered; the node keeps its vote until then. */
  isBegun?: boolean;
  /** Set when the node itself is removed. The answer waits a moment for its former ids. */
  outcome?: Outcome<'removeNode'>;
}

/** Time for holders to answer, and again for the node to lose its vote, ms. A late answer causes no refusal. */
const stepWithinMs = 3_000;
const askedMax = 64;

/**
 * Removes nodes on the leader. A voter becomes a learner first, and a leader transfers the leadership before that; the
 * entry node then repeats the request at the next leader. No step waits for a follower that is being removed
 * (docs/adr/0055).
 */
export class Removals {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #manager: Manager;
  readonly #fitness: Fitness;
  readonly #asked = new Set<Asked>();

  constructor(context: Context, decisions: Decisions, manager: Manager, fitness: Fitness) {
    this.#context = context;
    this.#decisions = decisions;
    this.#manager = manager;
    this.#fitness = fitness;
  }

  remove({ node, removedBy, force }: OperationOf<'removeNode'>, by: Serial, done: Done<'removeNode'>): void {
    const earlier = this.#outcomeOf(node);
    if (earlier !== undefined && this.#decisions.state.admissions.ousted.size === 0) return done(earlier);
    if (this.#asked.size >= askedMax) return done(refusal(errors.backlogFull({ what: 'removals', max: askedMax })));
    const order = { node, removedBy, force };
    // A repetition with a later deadline could begin the removal after the first attempt was refused.
    const first = this.#asked.values().find((one) => one.by.session === by.session && one.by.serial === by.serial);
    const deadlineMs = first?.deadlineMs ?? this.#context.nowMs + stepWithinMs;
    const asked = { order, by, done, deadlineMs, isProposed: false };
    if (earlier !== undefined) return this.#awaitOusted(asked, earlier);
    // The log has refused an earlier copy, and answers this one the same way.
    if (this.#decisions.state.isDecided(by)) return this.#refuse(asked, errors.outcomeUnknown({ what: 'removal' }));
    // A removal that cannot follow must not cost the node its vote.
    const isSilent = (other: NodeId): boolean => this.#manager.term.deadMembers.isSilent(other);
    const error = whyNotRemove(this.#decisions.state, this.#commandFor(order), isSilent);
    if (error !== undefined) return this.#refuse(asked, error);
    this.#asked.add(asked);
    this.#advance(asked);
  }

  tick(): void {
    this.#removeOusted();
    for (const asked of this.#asked) if (!asked.isProposed) this.#advance(asked);
  }

  #advance(asked: Asked): void {
    const { leader } = this.#decisions;
    if (!this.#decisions.mayLead()) return this.#end(asked, refusal(errors.notLeader({ leader })));
    if (asked.outcome !== undefined) {
      const isDone = this.#decisions.state.admissions.ousted.size === 0 || this.#context.nowMs >= asked.deadlineMs;
      return isDone ? this.#end(asked, asked.outcome) : undefined;
    }
    const obstacle = this.#begin(asked) ?? this.#prepare(asked.order.node);
    if (obstacle === undefined) this.#propose(asked, this.#commandFor(asked.order));
    else if (this.#context.nowMs >= asked.deadlineMs) this.#refuse(asked, obstacle());
  }

  /**
   * Begins a removal once no agent depends on a holder that may be silent, and returns what is in the way until then. A
   * new leader needs a heartbeat to hear even the holders that are well.
   */
  #begin(asked: Asked): (() => ConclaveError) | undefined {
    if (asked.isBegun) return undefined;
    const command = this.#commandFor(asked.order);
    const error = whyNotRemove(this.#decisions.state, command, (node) =>
      this.#manager.term.deadMembers.mayBeSilent(node),
    );
    if (error !== undefined) return () => error;
    asked.isBegun = true;
    asked.deadlineMs = this.#context.nowMs + stepWithinMs;
    this.#onChanged();
    return undefined;
  }

  /** Takes the next step towards a removal. Returns what is in its way; undefined when it can be proposed. */
  #prepare(node: NodeId): (() => ConclaveError) | undefined {
    const { state } = this.#decisions;
    const name = nameOf(state, node);
    if (!this.#votes(node)) return undefined;
    const silent = this.#manager.term.voters.silentWithout(node);
    if (silent !== undefined)
      return () => errors.removalLosesMajority({ node: name, silent: silent.map((voter) => nameOf(state, voter)) });
    if (node === this.#context.self) this.#fitness.stepAside('is being removed');
    return () => errors.commandInvalid({ reason: `${name} did not lose its vote in time` });
  }

  /** The refusal goes into the log, so that a delayed copy of the request cannot remove the node later. */
  #refuse(asked: Asked, error: ConclaveError): void {
    this.#propose(asked, { kind: 'outcome', error: toErrorBody(error) });
  }

  #propose(asked: Asked, draft: Draft): void {
    asked.isProposed = true;
    this.#decisions.propose({ ...draft, by: asked.by }, (result) => {
      const failure = result.ok ? refusal(errors.outcomeUnknown({ what: 'removal' })) : result;
      const removed = this.#outcomeOf(asked.order.node);
      if (removed === undefined) this.#end(asked, failure);
      else this.#awaitOusted(asked, removed);
    });
  }

  #awaitOusted(asked: Asked, outcome: Outcome<'removeNode'>): void {
    if (this.#decisions.state.admissions.ousted.size === 0) return this.#end(asked, outcome);
    asked.outcome = outcome;
    asked.isProposed = false;
    asked.deadlineMs = this.#context.nowMs + stepWithinMs;
    this.#asked.add(asked);
  }

  /** Removes the former ids of removed nodes once they have lost their votes. The log names them, so any leader goes on. */
  #removeOusted(): void {
    const decisions = this.#decisions;
    for (const [node, removedBy] of decisions.state.admissions.ousted) {
      if (!decisions.isReady() || this.#votes(node)) continue;
      // The entry that ousted the node has weighed the loss of its replicas.
      decisions.proposeOnce('ousted', node, { kind: 'memberRemove', node, removedBy, force: true });
    }
  }

  #commandFor(order: RemovalOrder): RemovalCommand {
    return { kind: 'memberRemove', ...order, formers: formerIdsOf(this.#decisions.state, order.node) };
  }

  #votes(node: NodeId): boolean {
    const { state, raft } = this.#decisions;
    return raft.configuration().voters.includes(node) || state.voters.has(node);
  }

  #end(asked: Asked, outcome: Outcome<'removeNode'>): void {
    if (this.#asked.delete(asked)) this.#onChanged();
    asked.done(outcome);
  }

  /** A node gets no vote until its removal is decided: a configuration after that entry must not have it as a voter. */
  #onChanged(): void {
    this.#manager.term.voters.beingRemoved = new Set(
      [...this.#asked].flatMap(({ order, isBegun }) => (isBegun ? order.node : [])),
    );
    this.#manager.touch();
  }

  #outcomeOf(node: NodeId): Outcome<'removeNode'> | undefined {
    const removal = this.#decisions.state.admissions.removals.get(node);
    return removal && { ok: true, result: { node, ...removal } };
  }
}
