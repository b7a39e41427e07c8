import type { Autonomy } from '../../agents/branches/autonomy.ts';
import type { Hosting } from '../../agents/hosting/hosting.ts';
import type { Instance } from '../../agents/hosting/instance.ts';
import { stateOutcome } from '../../agents/hosting/state-reads.ts';
import { encodeMailbox } from '../../agents/model/mailbox.ts';
import type { Kept } from '../../agents/replication/holder.ts';
import type { Cancelled } from '../../agents/tasks/task-queue.ts';
import { fromBytes } from '../../lib/text.ts';
import type { Context } from '../interface/context.ts';
import type { Done, FromHost, OperationOf, Results } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { errors, refusal } from '../model/errors.ts';
import { nameOf } from '../state/member-name.ts';
import type { NodeId } from '../wire/message.ts';
import { type EntryNodeAnswers, type EntryNodes, withEntryNodes } from './entry-nodes.ts';

interface HostAsksInit {
  context: Pick<Context, 'self'>;
  hosting: Pick<Hosting, 'get' | 'output'>;
  autonomy: Pick<Autonomy, 'instance'>;
  decisions: Pick<Decisions, 'state'>;
}

/** The outcome of a cancellation, and the branch that decided it, if one did. */
type CancelledBy = Cancelled & { branch?: string | undefined };

/** A sealed copy answers no user: the other copy may have taken steps that this host has not heard of. */
const unsealed = (instance: Instance | undefined): Instance | undefined =>
  instance?.seal.sealedFor === undefined ? instance : undefined;

/**
 * Operations that only the agent's host can carry out: read the agent's state, history, output or mailbox, list its
 * tasks, cancel a task.
 */
export class HostAsks {
  readonly #self: NodeId;
  readonly #hosting: Pick<Hosting, 'get' | 'output'>;
  readonly #autonomy: Pick<Autonomy, 'instance'>;
  readonly #decisions: Pick<Decisions, 'state'>;
  readonly #entryNodes: EntryNodes;

  constructor({ context, hosting, autonomy, decisions }: HostAsksInit, entryNodes: EntryNodes) {
    this.#self = context.self;
    this.#hosting = hosting;
    this.#autonomy = autonomy;
    this.#decisions = decisions;
    this.#entryNodes = entryNodes;
  }

  readState(agent: string, done: Done<'state'>): void {
    const instance = this.#instance(agent);
    const { id = '', base } = instance?.assignment.branch ?? {};
    const provisional = base && { epoch: base.epoch, provisional: true as const, branch: id };
    const notReady = () => refusal(errors.agentNotReady({ agent }));
    const began = unsealed(instance)?.read((read) => done(read ? stateOutcome(agent, read, provisional) : notReady()));
    if (began !== true) done(notReady());
  }

  readHistory(agent: string, done: Done<'history'>): void {
    this.#readAcknowledged<'history'>(agent, done, (instance) => {
      const history = instance.states.snapshot();
      return () => ({ ...this.#origin(agent, instance), ...history() });
    });
  }

  readMailbox(agent: string, done: Done<'mailbox'>): void {
    this.#readAcknowledged<'mailbox'>(agent, done, (instance) => {
      const { mailbox } = instance;
      const deliveries = instance.deliveries();
      return () => ({ ...this.#origin(agent, instance), mailbox: encodeMailbox(mailbox), deliveries });
    });
  }

  /**
   * Takes a snapshot of the instance now, and answers with it when a read of the state would: once all steps so far are
   * durable and the holders have confirmed the epoch. So the answer shows no step that may still be lost.
   */
  #readAcknowledged<T extends 'history' | 'mailbox'>(
    agent: string,
    done: Done<T>,
    snapshotOf: (instance: Instance) => () => Results[T],
  ): void {
    const instance = unsealed(this.#instance(agent));
    const refuse = (): void => done(refusal(errors.agentNotReady({ agent })));
    if (instance === undefined) return refuse();
    const result = snapshotOf(instance);
    if (!instance.read((read) => (read ? done({ ok: true, result: result() }) : refuse()))) refuse();
  }

  readSealedStep(asked: OperationOf<'sealedStep'>, done: Done<'sealedStep'>): void {
    const read = (): void =>
      this.#readSealed<'sealedStep'>(asked, done, ({ epoch, sequence }, { mailbox }) => {
        return { epoch, sequence, receivers: [...new Set(mailbox.letters.map(({ to }) => to))] };
      });
    if (this.#hosting.get(asked.agent)?.seal.awaitDrain(asked.move, read) !== true) read();
  }

  readSealedPiece(asked: OperationOf<'sealedPiece'>, done: Done<'sealedPiece'>): void {
    const { epoch, offset } = asked;
    this.#readSealed<'sealedPiece'>(asked, done, (step, { seal }) => seal.piece({ ...step, epoch }, offset));
  }

  /** The holders confirm the epoch, and every later epoch is sealed from its begin. So the step is the last one. */
  #readSealed<T extends 'sealedStep' | 'sealedPiece'>(
    { agent, move }: OperationOf<'sealedStep' | 'sealedPiece'>,
    done: Done<T>,
    resultOf: (step: Kept, instance: Instance) => Results[T],
  ): void {
    const instance = this.#hosting.get(agent);
    const refuse = (): void => done(refusal(errors.agentNotReady({ agent })));
    if (instance?.seal.sealedFor !== move) return refuse();
    const answer = (step: Kept | undefined): void =>
      step && instance.seal.sealedFor === move ? done({ ok: true, result: resultOf(step, instance) }) : refuse();
    if (!instance.readCheckpoint(answer)) refuse();
  }

  /** Needs neither a running instance nor its holders: output matters most when the agent does not answer. */
  readOutput(agent: string, done: Done<'output'>): void {
    const instance = this.#instance(agent);
    const isHost = instance !== undefined || this.#decisions.state.agents.get(agent)?.placement?.host === this.#self;
    if (!isHost) return done(refusal(errors.agentNotReady({ agent })));
    const { output } = this.#hosting;
    const name = instance?.name ?? agent;
    const lines = output.of(name).map(({ atMs, text }) => ({ atMs, text: fromBytes(text) }));
    const start = instance?.states.isFromCreation === true ? 'creation' : 'arrival';
    const begins = output.isCut(name) ? 'limit' : start;
    done({ ok: true, result: { ...this.#origin(agent, instance), begins, lines } });
  }

  #origin(agent: string, instance: Instance | undefined): FromHost {
    const branch = instance?.assignment.branch?.id;
    return { agent, hostName: nameOf(this.#decisions.state, this.#self), ...(branch !== undefined && { branch }) };
  }

  #instance(agent: string): Instance | undefined {
    return this.#autonomy.instance(agent) ?? this.#hosting.get(agent);
  }

  listTasks(agent: string, done: Done<'tasks'>): void {
    if (this.#instance(agent) === undefined) return done(refusal(errors.agentNotReady({ agent })));
    this.#entryNodes.ask(agent, '', (answers) => {
      // Read after the entry nodes have answered: a task that left one of them meanwhile has arrived here.
      const view = this.#instance(agent)?.tasks();
      if (view === undefined) done(refusal(errors.agentNotReady({ agent })));
      else done({ ok: true, result: { agent, ...withEntryNodes(this.#decisions.state, view, answers) } });
    });
  }

  cancelTask({ agent, task, waitsAtHome }: OperationOf<'taskCancel'>, done: Done<'taskCancel'>): void {
    const answer = (was: CancelledBy): void => {
      // The majority's side may still do a task that a branch has cancelled.
      const mark = was.branch !== undefined && { provisional: true as const, branch: was.branch };
      done(was.ok ? { ok: true, result: { agent, task, was: was.was, ...mark } } : refusal(was.error));
    };
    const began = this.#cancel(agent, task, (was) => {
      if (!was.ok && was.error.code === 'taskUnknown')
        this.#cancelAtEntryNodes(agent, task, waitsAtHome === true, answer);
      // An earlier attempt may have failed to end the task at the entry nodes, so they are told again.
      else if (was.ok && was.was === 'cancelled') this.#endAtEntryNodes({ agent, task, was }, undefined, answer);
      else answer(was);
    });
    if (!began) done(refusal(errors.agentNotReady({ agent })));
  }

  /** Cancels a task at the instance that answers here. Returns false if none is active. */
  #cancel(agent: string, task: string, done: (was: CancelledBy) => void, waitsElsewhere = false): boolean {
    const instance = this.#instance(agent);
    const branch = instance?.assignment.branch?.id;
    return instance?.cancel(task, (was) => done({ ...was, branch }), waitsElsewhere) === true;
  }

  /** Marks a task as cancelled at this host before it arrives here. */
  #cancelAtEntryNodes(agent: string, task: string, waitsAtHome: boolean, answer: (was: CancelledBy) => void): void {
    this.#entryNodes.ask(agent, task, ({ tasks, silent }) => {
      const entryNodes = tasks.map(({ node }) => node);
      const ended = (was: CancelledBy): void => {
        if (was.ok) this.#endAtEntryNodes({ agent, task, was }, entryNodes, answer);
        else answer(was);
      };
      const notReady = errors.agentNotReady({ agent });
      // The task may wait at a node that did not answer.
      if (tasks.length === 0 && !waitsAtHome)
        answer({ ok: false, error: silent > 0 ? notReady : errors.taskUnknown({ agent, task }) });
      else if (!this.#cancel(agent, task, ended, true)) answer({ ok: false, error: notReady });
    });
  }

  /**
   * Ends the task at entry nodes. The cancellation is final only when the task waits at none of them any more, since
   * the agent's host will forget it. Otherwise the user has to repeat the request.
   */
  #endAtEntryNodes(
    { agent, task, was }: { agent: string; task: string; was: CancelledBy },
    entryNodes: readonly NodeId[] | undefined,
    answer: (was: CancelledBy) => void,
  ): void {
    const ended = ({ silent }: EntryNodeAnswers): void =>
      answer(silent === 0 ? was : { ok: false, error: errors.agentNotReady({ agent }) });
    this.#entryNodes.end(agent, task, entryNodes, ended, was.branch);
  }
}
