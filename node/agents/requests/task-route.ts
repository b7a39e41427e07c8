import { isId, isIndex, taskPattern } from '../../kernel/interface/checks.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type {
  Done,
  Operation,
  OperationOf,
  Outcome,
  Results,
  TaskOperation,
} from '../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { Peers } from '../../kernel/membership/peers.ts';
import { type ConclaveError, type ErrorBody, errors, refusal } from '../../kernel/model/errors.ts';
import { limits, type Quotas, taskPriorityDefault } from '../../kernel/model/settings.ts';
import { traceField } from '../../kernel/model/trace-context.ts';
import { type Caller, Pending, type Route } from '../../kernel/rpc/route.ts';
import { type Rpc, unknownOutcome } from '../../kernel/rpc/rpc.ts';
import type { MessageOf, NodeId, TraceContext } from '../../kernel/wire/message.ts';
import { delayAfter } from '../../lib/backoff.ts';
import { FairQuota } from '../../lib/fair-quota.ts';
import { isWhole } from '../../lib/json.ts';
import { KeyOrder } from '../../lib/key-order.ts';
import { noBytes, textHash, whyIn } from '../../lib/text.ts';
import { withEarlierResult } from '../../migrations/large-results.ts';
import type { Autonomy } from '../branches/autonomy.ts';
import { isOtherContent } from '../model/duplicate-requests.ts';
import { agentErrors } from '../model/errors.ts';
import { identityOf, isNamesake } from '../model/restored-agent.ts';
import { kindOf } from '../model/task.ts';
import { lacksFirstNode } from '../placement/explanation.ts';
import type { AgentRecord } from '../registry/agent-table.ts';
import { isPending, whyPaused } from '../registry/availability.ts';
import { waitingTasksOf } from './entry-nodes.ts';

export interface TaskRouteInit {
  context: Context;
  log: ReplicatedLog;
  peers: Peers;
  autonomy: Pick<Autonomy, 'hostOf'>;
  /** Gives a task to the agent's instance on this node. */
  submitHere(ask: MessageOf<'taskAsk'>): void;
  /** Called when a task that this node sent to its host is over. */
  onAnswered(): void;
  /** Why an agent has no node. */
  reasonOf(agent: AgentRecord): string;
}

/** Maximum number of requests that wait for the same task. */
const callersMax = 16;

/** How long a task waits for an agent that is paused or has never had a node: this node's log may lag. */
const startsWithinMs = 2_000;

export class PendingTask extends Pending<TaskOperation> {
  /** Tells this operation from earlier ones of this node for a task of the same id. */
  number = 0;
  enteredMs = 0;
  /** The host that was sent the payload, if that is large, and has not refused the task since. */
  payloadAt: NodeId | undefined;
  /** Agent and key by which the task is kept in order. */
  key: string | undefined;
  /**
   * What waits until this task has ended, by request id: other retries of it, and different tasks with its id. The latter
   * are refused if it has a result.
   */
  successors: Map<string, { operation: TaskOperation; caller: Caller }> | undefined;

  override operationAt(nowMs: number): TaskOperation {
    const operation = super.operationAt(nowMs);
    if (this.firstSentMs === undefined) return operation;
    return {
      ...operation,
      sentBeforeMs: Math.min(Math.max(1, Math.ceil(nowMs - this.firstSentMs)), limits.taskTtlMsMax),
    };
  }
}

/**
 * Whether the operation is an agent's message. If that meets a full backlog, its sender repeats it: the receiver may be
 * waiting for a newer `settledBelow` than this request has.
 */
const isMessage = (operation: Operation): boolean => operation.type === 'task' && operation.settledBelow !== undefined;

/** Whether the operation is a user's task that no node has sent yet. A message waits for its receiver to the end. */
export const isUnsentTask = ({ operation, firstSentMs }: Pending): boolean =>
  operation.type === 'task' && !isMessage(operation) && firstSentMs === undefined;

export const unknownTask = ({ agent, task }: { agent: string; task: string }): ConclaveError =>
  errors.outcomeUnknown({ what: `task "${task}" of agent "${agent}"` });

/** A refusal of the latest attempt, which says whether an earlier one may have taken effect. */
const attemptRefused = (error: ErrorBody, mayHaveHappened: boolean): Outcome => ({
  ok: false,
  error: mayHaveHappened ? { ...error, details: { ...error.details, mayHaveHappened } } : error,
});

/** `Rpc.settle` for a forwarded call about an agent, in this cluster or another one. */
export function settleAtAgent(rpc: Rpc, pending: Pending, outcome: Outcome): void {
  const { operation, declared, attempts, dropped, refused } = pending;
  if (outcome.ok) return rpc.end(pending, outcome);
  const { code } = outcome.error;
  if (operation.type === 'task') {
    if (code === 'outcomeUnknown') return rpc.end(pending, outcome);
    if (code === 'agentUnknown' && pending.hasLeftCluster) return rpc.end(pending, refusal(unknownTask(operation)));
    // An unknown agent may have run an earlier attempt before it moved to another cluster.
    if (code === 'idExpired' || (isMessage(operation) && (code === 'backlogFull' || code === 'agentUnknown')))
      return rpc.end(pending, attemptRefused(outcome.error, pending.wasSentBefore));
  }
  // "There is no such agent or task" holds only for the latest attempt. An earlier one that was not refused may have taken
  // effect, or may arrive when the agent or task exists.
  const isCancel = operation.type === 'taskCancel' && pending.cluster === undefined;
  const isUnknown = code === 'agentUnknown' || (code === 'taskUnknown' && isCancel);
  if (isUnknown && declared.changesAgent && attempts - dropped - refused > 1)
    rpc.end(pending, refusal(errors.outcomeUnknown({ what: 'request' })));
  else rpc.settle(pending, outcome);
}

/**
 * The tasks at their entry node, and their route to the agent's host. Requests for the same task share one
 * `PendingTask`, and a task with a key is held until the earlier ones of that key have their outcome, so that none can
 * overtake another. The attempts are `taskAsk` messages, which carry the payload without JSON.
 */
export class TaskRoute implements Route {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #init: TaskRouteInit;
  readonly #rpc: Rpc;
  /** By agent and task id. */
  readonly #tasks = new Map<string, PendingTask>();
  readonly #withSuccessors = new Set<PendingTask>();
  readonly #quota: TaskQuota;
  readonly #keyOrder = new KeyOrder<PendingTask>();
  /** Tasks that are next for their key, while the one before each ends. */
  #next: PendingTask[] = [];
  /** Begins at a hash of this process's id, since a host may still answer a task of this node's earlier process. */
  #lastNumber: number;

  constructor(init: TaskRouteInit, rpc: Rpc) {
    this.#context = init.context;
    this.#log = init.log;
    this.#init = init;
    this.#rpc = rpc;
    this.#quota = new TaskQuota(init.context.settings.agentEntryMax, init.context.settings.quotas);
    this.#lastNumber = textHash(init.context.start);
  }

  pending(): Iterable<PendingTask> {
    return this.#tasks.values();
  }

  /** Number of tasks for an agent that arrived at this node and have no answer yet. */
  countOf(agent: string): number {
    return this.#quota.countOf(agent);
  }

  // ---- from arrival to outcome ----

  /** Takes a task that another node passed on to this one. `request` is unique: a known one is a repetition. */
  relay(request: string, operation: TaskOperation, done: Done<'task'>, trace: TraceContext | undefined): void {
    const { ttlMs } = operation;
    const deadlineMs = this.#context.nowMs + ttlMs;
    this.enter(request, operation, { done: done as Done, ttlMs, deadlineMs, isRelayed: true, trace });
  }

  enter(request: string, operation: TaskOperation, caller: Caller): void {
    const { agent, task, retry = '', contentHash } = operation;
    const known = this.#tasks.get(`${agent}/${task}`);
    if (known === undefined) return this.#open(request, operation, caller);
    const isOther = isOtherContent(known.operation.contentHash, contentHash) || (known.operation.retry ?? '') !== retry;
    const waiting = isOther ? (known.successors ??= new Map()) : known.callers;
    if (waiting.size >= callersMax && !waiting.has(request))
      return caller.done(refusal(errors.backlogFull({ what: `requests for task "${task}"`, max: callersMax })));
    if (!isOther) return this.#join(known, request, operation, caller);
    if (!waiting.has(request) && !this.#admits(operation, caller)) return;
    known.successors?.set(request, { operation, caller });
    this.#withSuccessors.add(known);
  }

  #admits(operation: TaskOperation, caller: Caller): boolean {
    const full = this.#quota.whatIsFull(operation);
    if (full === undefined) this.#quota.add(operation, 1);
    else caller.done(refusal(errors.backlogFull(full)));
    return full === undefined;
  }

  #open(request: string, operation: TaskOperation, caller: Caller): void {
    if (!this.#admits(operation, caller)) return;
    const { nowMs } = this.#context;
    const id = caller.isRelayed ? this.#rpc.newId() : request;
    const declared = this.#log.state.modules.declarationOf(operation);
    const pending = new PendingTask(id, operation, declared, request, caller);
    pending.number = ++this.#lastNumber;
    pending.enteredMs = nowMs;
    pending.release = () => this.#release(pending);
    if (operation.sentBeforeMs !== undefined) pending.firstSentMs = nowMs - operation.sentBeforeMs;
    this.#tasks.set(`${operation.agent}/${operation.task}`, pending);
    if (!caller.isRelayed) this.#keepInOrder(pending, operation);
    this.#rpc.open(pending);
  }

  /** The `identityOf` the agent that has a name. The node's own agents come and go under their names, and have none. */
  identityOf(name: string): number | undefined {
    const { agents, modules } = this.#log.state;
    const record = agents.get(name);
    return record === undefined || modules.systemTypeOf(name) !== undefined ? undefined : identityOf(record);
  }

  /**
   * Binds the clients' tasks that wait here to the agents that have their names. That has to wait until this node's log
   * has caught up with a task's arrival, since the agent that it knows may have been replaced before.
   */
  #bindWaiting(): void {
    for (const pending of this.#tasks.values()) {
      const { operation, enteredMs, callers } = pending;
      if (!this.#log.freshness.covers(enteredMs)) return;
      if (operation.created !== undefined || isMessage(operation)) continue;
      const created = this.identityOf(operation.agent);
      if (created !== undefined && callers.values().some(({ isRelayed }) => !isRelayed))
        pending.operation = { ...operation, created };
    }
  }

  /** Whether a task's agent was deleted, and another has its name. The log of a relay may lag behind the entry node's. */
  #isForDeleted({ operation: { agent, created }, callers }: PendingTask): boolean {
    const record = this.#log.state.agents.get(agent);
    if (created === undefined || record === undefined || !isNamesake(record, created)) return false;
    return record.created > created || callers.values().some(({ isRelayed }) => !isRelayed);
  }

  /** Adds a request to a pending task. Each request has its own deadline, and the task has the latest of them. */
  #join(pending: PendingTask, request: string, operation: TaskOperation, caller: Caller): void {
    // The pauses between the attempts have grown while the host was out of reach, which may be over.
    if (!pending.callers.has(request)) pending.backoffFrom = Math.max(0, pending.attempts - 1);
    // A repeated request has only the rest of its time, but an error names the whole time limit.
    const ttlMs = pending.callers.get(request)?.ttlMs ?? caller.ttlMs;
    pending.callers.set(request, { ...caller, ttlMs });
    pending.deadlineMs = Math.max(pending.deadlineMs, caller.deadlineMs);
    if (!caller.isRelayed && pending.key === undefined) this.#keepInOrder(pending, operation);
    if (operation.progress !== true || pending.operation.progress === true) return;
    pending.operation = { ...pending.operation, progress: true };
    this.#rpc.dispatch(pending);
  }

  /** Only the node that a user asked keeps tasks of one key in order. The host does so for one that `follows` another. */
  #keepInOrder(pending: PendingTask, { agent, key, follows }: TaskOperation): void {
    if (key === undefined || follows !== undefined) return;
    // The agent of another cluster may have got its plain name since earlier tasks came.
    const qualified = `${this.#rpc.modules.detour?.qualifiedName(agent) ?? agent} ${key}`;
    pending.key = this.#keyOrder.has(qualified) ? qualified : `${this.#log.state.federation.receiverOf(agent)} ${key}`;
    this.#keyOrder.enter(pending.key, pending);
    pending.isHeld = !this.#keyOrder.isFirst(pending.key, pending);
  }

  #release(pending: PendingTask): (() => void) | undefined {
    const { operation, key, successors } = pending;
    this.#quota.add(operation, -1);
    this.#tasks.delete(`${operation.agent}/${operation.task}`);
    if (pending.route === this) this.#init.onAnswered();
    const next = key === undefined ? undefined : this.#keyOrder.leave(key, pending);
    if (next !== undefined) next.isHeld = false;
    if (successors !== undefined) {
      this.#withSuccessors.delete(pending);
      for (const [request, successor] of successors) {
        this.#quota.add(successor.operation, -1);
        this.enter(request, successor.operation, successor.caller);
      }
    }
    return next && (() => this.#sendNext(next));
  }

  /** Loops instead of recursing: a task that is answered at once ends here again, and a key may have thousands. */
  #sendNext(next: PendingTask): void {
    if (this.#next.push(next) > 1) return;
    for (const each of this.#next) if (this.#rpc.isOpen(each)) this.#rpc.dispatch(each);
    this.#next = [];
  }

  /** Answers `doorTasks`. */
  waitingHere({ agent, task, cancelled, branch }: Omit<OperationOf<'doorTasks'>, 'type'>): Results['doorTasks'] {
    if (task === '') {
      const held = [...this.#keyOrder.behind()].map(({ operation }) => operation);
      return waitingTasksOf(
        agent,
        held.filter((each) => each.agent === agent),
      );
    }
    const known = this.#tasks.get(`${agent}/${task}`);
    if (cancelled && known !== undefined)
      this.#rpc.end(known, markedBy(branch, refusal(agentErrors.taskCancelled({ agent, task }))));
    return waitingTasksOf(agent, known === undefined ? [] : [known.operation]);
  }

  /** Binds waiting tasks, and ends the successors whose time is up. */
  tick(): void {
    this.#bindWaiting();
    for (const pending of this.#withSuccessors) {
      for (const [request, { operation, caller }] of pending.successors ?? []) {
        if (this.#context.nowMs < caller.deadlineMs) continue;
        pending.successors?.delete(request);
        this.#quota.add(operation, -1);
        caller.done(refusal(unknownOutcome(pending, caller.ttlMs)));
      }
    }
  }

  // ---- the route ----

  /** The node that has to run a task; undefined while the agent has no node. */
  hostOf(operation: TaskOperation): NodeId | undefined {
    return this.#branchHostOf(operation) ?? this.placedHostOf(operation.agent);
  }

  /** Messages between agents, and timers, are only for the history of the majority. */
  #branchHostOf({ agent, task }: TaskOperation): NodeId | undefined {
    return kindOf(task).type === 'client' ? this.#init.autonomy.hostOf(agent) : undefined;
  }

  /** A task for a pending agent stays at its entry node, which then knows that the task has had no effect. */
  placedHostOf(id: string): NodeId | undefined {
    const { state } = this.#log;
    const agent = state.agents.get(id);
    return agent === undefined || isPending(state, agent) ? undefined : agent.placement?.host;
  }

  send(pending: PendingTask): void {
    const { nowMs, self, out, settings } = this.#context;
    const { operation, firstSentMs, deadlineMs } = pending;
    if (this.#isForDeleted(pending)) {
      const error =
        firstSentMs === undefined ? agentErrors.agentUnknown({ agent: operation.agent }) : unknownTask(operation);
      return this.#rpc.end(pending, refusal(error));
    }
    const branchHost = this.#branchHostOf(operation);
    const host = branchHost ?? this.placedHostOf(operation.agent);
    if (host === undefined || (host !== self && !this.#init.peers.canReach(host))) return;
    const { state } = this.#log;
    const record = state.agents.get(operation.agent);
    // The task waits here until the move or the pause has ended, so its refusal can say that nothing was changed.
    if (record !== undefined && (record.sealedFor ?? whyPaused(state, record)) !== undefined) return;
    const { agent, task, priority = taskPriorityDefault, key = '' } = operation;
    const isReminder = pending.payloadAt === host;
    const payload = isReminder ? noBytes : operation.payload;
    if (!isReminder) pending.payloadAt = host !== self && payload.length > settings.eagerBytesMax ? host : undefined;
    const { retry = '', progress = false, settledBelow, answerTo, follows, contentHash, created } = operation;
    const ask: MessageOf<'taskAsk'> = {
      agent,
      task,
      payload,
      priority,
      key,
      retry,
      progress,
      ...(isReminder && { isReminder }),
      ...(settledBelow !== undefined && { settledBelow }),
      ...(answerTo !== undefined && { answerTo }),
      ...(follows !== undefined && { follows }),
      ...(created !== undefined && isMessage(operation) && { created }),
      ...(contentHash !== undefined && { contentHash, request: pending.number }),
      ...traceField(pending.trace),
      ttlMs: Math.max(1, Math.floor(deadlineMs - nowMs)),
      ...(branchHost !== undefined && { provisional: true }),
    };
    this.#rpc.noteSent(pending, host);
    pending.sentBytes = payload.byteLength;
    if (host === self) this.#init.submitHere(ask);
    else out.sendUrgent(host, { type: 'taskAsk', body: ask });
  }

  /** The late answer to an attempt that went through the leader. */
  onOutcome(pending: PendingTask, answer: Outcome): void {
    settleAtAgent(this.#rpc, pending, answer);
  }

  onAnswer(from: NodeId, answer: MessageOf<'taskAnswer'>): void {
    const { agent, task } = answer;
    const pending = this.#tasks.get(`${agent}/${task}`);
    if (pending === undefined) return;
    // An answer to an earlier request may come from a deleted agent of the same name.
    if (answer.request !== undefined && answer.request !== pending.number) return;
    // That an earlier run has failed says nothing about this retry.
    if (answer.retry !== undefined && answer.retry !== (pending.operation.retry ?? '')) return;
    if (pending.sentTo === from) this.#rpc.noteAnswered(pending, from, answer.value.byteLength);
    const final = finalOutcomeOf(answer);
    if (final === undefined) {
      if (pending.sentTo === from && pending.route === this) this.#onRefused(pending, answer);
    } else if (isOtherContent(pending.operation.contentHash, answer.contentHash)) {
      // The result belongs to a different task with the same id, which arrived at another node.
      const reused = agentErrors.idReused({ id: task, what: `another task of agent "${agent}"` });
      this.#rpc.end(pending, markedBy(answer.branch, refusal(reused)));
    } else {
      const rpc = this.#rpc;
      withEarlierResult(
        final,
        (...read) => rpc.ask(...read),
        (outcome) => rpc.isOpen(pending) && rpc.end(pending, outcome),
      );
    }
  }

  /** The host has refused the latest attempt, which says nothing about earlier ones. */
  #onRefused(pending: PendingTask, answer: MessageOf<'taskAnswer'>): void {
    const rpc = this.#rpc;
    const { agent, task, refusal: code, retryAfterMs } = answer;
    pending.payloadAt = undefined;
    // The task was sent before, by this node or by the one that forwarded it.
    const mayBeDone = pending.wasSentBefore || (pending.firstSentMs ?? 0) < pending.sentMs;
    if (code === 'backlogFull') {
      if (mayBeDone && !isMessage(pending.operation)) return this.#awaitCapacity(pending, retryAfterMs);
      // The refusal of the only attempt is final: the host keeps no record of it, but the transport delivers no frame twice.
      const { full: what = `tasks of agent ${agent}`, fullMax: max = this.#context.settings.agentQueueMax } = answer;
      const full = errors.backlogFull({ what, max, ...(retryAfterMs !== undefined && { retryAfterMs }) });
      rpc.end(pending, attemptRefused(refusal(full).error, mayBeDone));
    } else if (code === 'agentUnknown') {
      rpc.end(pending, refusal(mayBeDone ? unknownTask(answer) : agentErrors.agentUnknown({ agent })));
    } else if (code === 'diskFull') {
      const full = refusal(errors.diskFull({ node: answer.full ?? '' }));
      rpc.end(pending, mayBeDone ? refusal(unknownTask(answer)) : full);
    } else if (code === 'idExpired') {
      rpc.end(pending, attemptRefused(refusal(agentErrors.idExpired({ agent, task })).error, mayBeDone));
    } else if (code === 'taskUnknown') {
      rpc.end(pending, refusal(agentErrors.taskUnknown({ agent, task })));
    } else {
      // The agent is not ready. Where agents move between clusters, the task may have overtaken the end of a seal.
      rpc.retry(pending, rpc.modules.detour?.isInUse() === true);
    }
  }

  /** Plans the next attempt by the host's estimate. That is too low if the agent hangs, so the shortest pause doubles. */
  #awaitCapacity(pending: PendingTask, retryAfterMs: number | undefined): void {
    if (retryAfterMs === undefined) return;
    const { nowMs, settings } = this.#context;
    const retries = pending.attempts - pending.backoffFrom - 1;
    const leastMs = delayAfter(retries, { msMin: settings.retryIntervalMs, msMax: Number.POSITIVE_INFINITY });
    pending.retryAtMs = nowMs + Math.max(retryAfterMs, leastMs);
  }

  onProgress(from: NodeId, { agent, task, number, value, contentHash }: MessageOf<'taskProgress'>): void {
    const pending = this.#tasks.get(`${agent}/${task}`);
    // The host may be running a different task with the same id, and then this one will be refused.
    if (pending?.sentTo !== from || isOtherContent(pending.operation.contentHash, contentHash)) return;
    for (const { progress } of pending.callers.values()) progress?.(number, value.slice());
  }

  timeoutMs({ attempts, backoffFrom }: PendingTask): number {
    const { taskRetryMs } = this.#context.settings;
    return delayAfter(attempts - backoffFrom, { msMin: taskRetryMs, msMax: 4 * taskRetryMs });
  }

  isDue({ sentTo, operation }: PendingTask): boolean {
    return sentTo === undefined || sentTo !== this.hostOf(operation);
  }

  /** A pause, or the lack of a first node, lasts until an operator or an autoscaler acts. */
  whyFutile(pending: PendingTask): ConclaveError | undefined {
    if (!isUnsentTask(pending) || this.#context.nowMs - pending.enteredMs < startsWithinMs) return undefined;
    const { state } = this.#log;
    const agent = state.agents.get(pending.operation.agent);
    if (agent === undefined) return undefined;
    const paused = whyPaused(state, agent);
    if (paused !== undefined) return agentErrors.agentPaused({ agent: agent.id, reason: paused });
    if (!lacksFirstNode(state, agent)) return undefined;
    return agentErrors.agentPending({ agent: agent.id, reason: this.#init.reasonOf(agent) });
  }
}

/** Limits the tasks at this node by number and total size, with a fair share for each agent. */
export class TaskQuota {
  readonly #count: FairQuota;
  readonly #bytes: FairQuota;

  constructor(agentEntryMax: number, quotas: Quotas = limits) {
    this.#count = new FairQuota(agentEntryMax, quotas.tasksPendingMax);
    this.#bytes = new FairQuota(quotas.agentEntryBytesMax, quotas.tasksPendingBytesMax);
  }

  /** The limit that one more task would exceed. */
  whatIsFull({ agent, payload }: TaskOperation): { what: string; max: number } | undefined {
    if (!this.#count.hasCapacity(agent, 1))
      return { what: `tasks of agent ${agent} at this node`, max: this.#count.max };
    if (this.#bytes.hasCapacity(agent, payload.byteLength)) return undefined;
    return { what: `bytes of tasks of agent ${agent} at this node`, max: this.#bytes.max };
  }

  countOf(agent: string): number {
    return this.#count.of(agent);
  }

  add({ agent, payload }: TaskOperation, sign: 1 | -1): void {
    this.#count.add(agent, sign);
    this.#bytes.add(agent, sign * payload.byteLength);
  }
}

/** The outcome in a host's answer; undefined if the answer is only about the present moment. */
export function finalOutcomeOf(answer: MessageOf<'taskAnswer'>): Outcome<'task'> | undefined {
  const outcome = unmarkedOutcomeOf(answer);
  return outcome && markedBy(answer.branch, outcome);
}

/** Marks the outcome of a branch. A refusal is as provisional as a result: the majority's side may do the same task. */
function markedBy(branch: string | undefined, outcome: Outcome<'task'>): Outcome<'task'> {
  if (branch === undefined) return outcome;
  const mark = { provisional: true as const, branch };
  if (outcome.ok) return { ok: true, result: { ...outcome.result, ...mark } };
  return { ok: false, error: { ...outcome.error, details: { ...outcome.error.details, ...mark } } };
}

function unmarkedOutcomeOf({
  agent,
  task,
  ok,
  value,
  refusal: code,
}: MessageOf<'taskAnswer'>): Outcome<'task'> | undefined {
  switch (code) {
    case '': {
      if (ok) return { ok: true, result: { agent, task, value: value.slice() } };
      return refusal(agentErrors.taskFailed({ agent, task, reason: whyIn(value).reason }));
    }
    case 'resultDropped':
      return refusal(agentErrors.resultDropped({ agent, task }));
    case 'outcomeUnknown':
      return refusal(unknownTask({ agent, task }));
    case 'taskCancelled':
      return refusal(agentErrors.taskCancelled({ agent, task }));
    case 'taskSetAside':
      return refusal(agentErrors.taskSetAside({ agent, task, ...whyIn(value) }));
    default:
      return undefined;
  }
}

/** The check at the host, for a task that enters it from another node. */
export function isTaskAsk(ask: MessageOf<'taskAsk'>): boolean {
  const { task, agent, payload, priority, key, retry, settledBelow, answerTo, follows } = ask;
  if (follows !== undefined && !taskPattern.test(follows)) return false;
  if (answerTo !== undefined && !isId(answerTo)) return false;
  if (settledBelow !== undefined && !isIndex(settledBelow)) return false;
  if (!taskPattern.test(task) || !isId(agent) || payload.byteLength > limits.wrappedPayloadBytesMax) return false;
  return isWhole(priority, 0, limits.taskPriorityMax) && (key === '' || isId(key)) && (retry === '' || isId(retry));
}
