import type { Serial } from '../../../consensus/sessions.ts';
import type { Context } from '../interface/context.ts';
import type { Consistency, Done, Operation, Outcome } from '../interface/operation.ts';
import { errorCodeOf } from '../interface/span.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { type ConclaveError, errors, refusal } from '../model/errors.ts';
import { type Attributed, attributed, type RequesterLine } from '../model/requester.ts';
import { limits } from '../model/settings.ts';
import type { OperationKind } from '../registry.ts';
import { subjects } from '../wire/large-messages.ts';
import type { MessageOf, NodeId, TraceContext } from '../wire/message.ts';
import { encodeOutcome, readOperation, tooLargeToTell } from './codec.ts';
import { refuseInLog } from './conclusion.ts';
import { routedMessage } from './route.ts';

/** What the node that runs an operation knows of the request. */
export interface RequestInfo {
  /** Unique in the cluster, and the same for every attempt. */
  id: string;
  /** Serial number of a command, by which it takes effect once. */
  by: Serial | undefined;
  requester: RequesterLine | undefined;
  trace: TraceContext | undefined;
}

/** The handlers of all operations: `RunningModules`. */
export interface Service {
  query(operation: Operation): Outcome;
  command(operation: Operation, by: Attributed, done: Done): void;
  call(operation: Operation, call: Omit<RequestInfo, 'by'>, done: Done): void;
  authorize(requester: RequesterLine): ConclaveError | undefined;
}

/** Stands before the handlers of operations that `runsOn` a `host`. */
export interface HostGuard {
  /** Sees each attempt of another node. Returns what takes its outcome, or undefined to drop it. */
  receive(operation: Operation, request: string, reply: Done): Done | undefined;
  /** Whether the handler may run. If not, the guard answers. */
  admits(operation: Operation, done: Done): boolean;
}

export const consistencyOf = (operation: Operation): Consistency | undefined =>
  (operation as { consistency?: Consistency }).consistency;

/** Whether only a leader that has applied its whole log may run the operation. */
export function needsLeader(operation: Operation, { kind, runsOn = 'leader' }: OperationKind): boolean {
  if (kind !== 'query') return kind === 'command' || runsOn === 'leader';
  return (consistencyOf(operation) ?? 'stale') !== 'stale';
}

/** Runs the attempts that reach this node, from other nodes or from its own `Rpc`, or answers why it cannot. */
export class RpcServer {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #service: Service;
  readonly #guard: HostGuard;
  /** Attempts that reached this leader before it was ready; empty again once it is ready, or leads no longer. */
  #held: (() => void)[] = [];

  constructor(context: Context, log: ReplicatedLog, service: Service, guard: HostGuard) {
    this.#context = context;
    this.#log = log;
    this.#service = service;
    this.#guard = guard;
  }

  /** `hop`: the node that the request came through. Its answer takes the same way back. */
  onForward(from: NodeId, forward: MessageOf<'forward'>, hop = from): void {
    const { request, session, serial, lowest, trace, requester } = forward;
    const { transfers } = this.#context.out;
    const subject = subjects.call(request);
    if (transfers.isSending(hop, subject)) return;
    const answer = (outcome: Outcome, declared?: OperationKind): void => {
      const body = encodeOutcome(outcome);
      if (typeof operation !== 'string' && declared !== undefined && body.byteLength > limits.answerBytesMax)
        return answer(tooLargeToTell(operation, declared), declared);
      // A small request takes less memory than its answer, and may be repeated.
      const isRepeatable =
        declared?.isSentOnce !== true && forward.operation.length <= this.#context.settings.eagerBytesMax;
      if (isRepeatable && transfers.defer(hop, subject, body.length, () => this.onForward(from, forward, hop))) return;
      const message = routedMessage({ type: 'answer', body: { request, ok: outcome.ok, body } }, from, hop);
      if (declared?.isUrgent) this.#context.out.sendUrgent(hop, message);
      else this.#context.out.send(hop, message);
    };
    const operation = readOperation(forward.operation, this.#log.state.modules);
    if (typeof operation === 'string') return answer(refusal(errors.bodyMalformed({ reason: operation })));
    const declared = this.#log.state.modules.declarationOf(operation);
    const id = `${from}/${request}`;
    const by = serial > 0 ? { session, serial, lowest } : undefined;
    const done = this.#guard.receive(operation, id, (outcome) => answer(outcome, declared));
    if (done !== undefined) this.perform(operation, declared, { id, by, trace, requester }, done);
  }

  perform(operation: Operation, declared: OperationKind, info: RequestInfo, answer: Done): void {
    const { out } = this.#context;
    const span = info.trace && out.startSpan(info.trace, { kind: 'operation', operation: operation.type });
    const done: Done =
      span === undefined
        ? answer
        : (outcome) => {
            out.endSpan(span, errorCodeOf(outcome));
            answer(outcome);
          };
    if (!needsLeader(operation, declared)) return this.#handle(operation, declared, info, done);
    const run = (): void => this.#log.within(span, () => this.#handleAsLeader(operation, declared, info, done));
    this.#lead(consistencyOf(operation) === 'linearizable', run, done);
  }

  /** A new leader that has not applied its whole log keeps operations until it has. */
  #lead(isLinearizable: boolean, run: () => void, done: Done): void {
    const { leader } = this.#log;
    if (this.#log.mayLead()) {
      if (!isLinearizable) return run();
      // The other nodes may have elected another leader, whose log is newer.
      this.#log.read((leads) => (leads ? run() : done(refusal(errors.notLeader({ leader: '' })))));
    } else if (leader === this.#context.self && this.#held.length < pendingMaxOf(this.#context)) {
      this.#held.push(() => this.#lead(isLinearizable, run, done));
    } else done(refusal(errors.notLeader({ leader })));
  }

  onLeadershipChanged(): void {
    const held = this.#held;
    this.#held = [];
    for (const lead of held) lead();
  }

  /** Asked at the entry node, and again at the leader. */
  whyUnauthorized({ isNotice }: OperationKind, requester: RequesterLine | undefined): ConclaveError | undefined {
    return requester === undefined || isNotice ? undefined : this.#service.authorize(requester);
  }

  /** A command that was decided before its requester lost the right to it keeps its result. */
  #handleAsLeader(operation: Operation, declared: OperationKind, info: RequestInfo, done: Done): void {
    const { by, requester } = info;
    const error = this.whyUnauthorized(declared, requester);
    if (error === undefined || (by !== undefined && this.#log.state.isDecided({ ...by, requester })))
      this.#handle(operation, declared, info, done);
    else if (by === undefined) done(refusal(error));
    else refuseInLog(this.#log, error, by, done);
  }

  #handle(operation: Operation, { kind, runsOn }: OperationKind, info: RequestInfo, done: Done): void {
    if (runsOn === 'host' && !this.#guard.admits(operation, done)) return;
    if (kind === 'call') this.#service.call(operation, info, done);
    else if (kind === 'query') done(this.#withAge(this.#service.query(operation), consistencyOf(operation)));
    else if (info.by !== undefined) this.#service.command(operation, attributed(info.by, info.requester), done);
    else done(refusal(errors.bodyMalformed({ reason: `a ${operation.type} without a serial number` })));
  }

  /** Adds to an answer the log index of the state that it was read from, and for how long no leader was heard. */
  #withAge(outcome: Outcome, consistency: Consistency | undefined): Outcome {
    if (!outcome.ok) return outcome;
    const { raft, state } = this.#log;
    // A round of heartbeats has confirmed the leader since a linearizable request came.
    const ageMs = consistency === 'linearizable' ? 0 : raft.ageMs(this.#context.nowMs);
    // A node that has never heard of a leader does not know the age.
    return { ...outcome, asOf: { index: state.index, ...(Number.isFinite(ageMs) && { ageMs: Math.ceil(ageMs) }) } };
  }
}

/** Maximum number of pending operations other than tasks. */
export const pendingMaxOf = ({ settings }: Context): number =>
  settings.quotas?.forwardsPendingMax ?? limits.forwardsPendingMax;
