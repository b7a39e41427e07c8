import type { Serial } from '../../../consensus/sessions.ts';
import { isOtherContent } from '../../agents/model/asked-before.ts';
import { lacksFirstNode } from '../../agents/placement/explanation.ts';
import { whyPaused } from '../../agents/registry/availability.ts';
import { outcomeFromSite } from '../../features/sites/site-answers.ts';
import {
  type CrossingOperation,
  type LinkNotice,
  noticeIn,
  routeToSite,
  siteCallOf,
  whyNotAtSite,
} from '../../features/sites/site-route.ts';
import type { AtSite } from '../../features/sites/state.ts';
import { homeOf, sitesOf } from '../../features/sites/state.ts';
import { delayAfter } from '../../lib/backoff.ts';
import { KeyOrder } from '../../lib/key-order.ts';
import { textHash } from '../../lib/text.ts';
import type { Context } from '../interface/context.ts';
import type { Done, Operation, OperationOf, Outcome, Results, TaskOperation } from '../interface/operation.ts';
import { encodeOperation } from '../interface/operation-codec.ts';
import { errorCodeOf } from '../interface/span.ts';
import type { Decisions } from '../log/decisions.ts';
import type { Peers } from '../membership/peers.ts';
import { isStranger } from '../membership/strangers.ts';
import { type ConclaveError, type ErrorBody, type ErrorCode, errors, refusal } from '../model/errors.ts';
import type { RequesterLine } from '../model/requester.ts';
import { limits, taskPriorityDefault } from '../model/settings.ts';
import { traceField, withValidTrace } from '../model/trace-context.ts';
import type { RemovedNode } from '../state/admissions.ts';
import type { MessageOf, NodeId, TraceContext } from '../wire/message.ts';
import { CommandWindows } from './command-windows.ts';
import { refuseInLog } from './conclusion.ts';
import { EntryNodes, waitingTasksOf } from './entry-nodes.ts';
import { LineQueues } from './line-queues.ts';
import {
  branchHostOf,
  type Does,
  hostOf,
  isKnown,
  isThere,
  Operations,
  type Parts,
  type RequestInfo,
  taskHostOf,
} from './operation-table.ts';
import { decodeOutcome, encodeOutcome, markedBy, outcomeOf, tooLargeToTell, unknownTask } from './outcome-codec.ts';
import { outcomeUnknown, whyOverdue } from './overdue.ts';
import { RequestRoom } from './request-room.ts';
import { Routes, routedMessage } from './routes.ts';

type OnProgress = (number: number, value: Uint8Array) => void;

export interface TaskEvents {
  /** Gives a task to the agent's instance on this node. */
  submitHere(ask: MessageOf<'taskAsk'>): void;
  /** Called when a task that this node sent to its host is over. */
  answered(): void;
}

interface RequestsInit extends Omit<Parts, 'refuseUnknown'> {
  events: TaskEvents;
  /** One name for all names that may mean the same agent. */
  receiverOf(name: string): string;
}

/** A request that waits for an outcome. */
interface Asker {
  done: Done;
  /** Gets what a task reports before it is done, numbered from 1; a task that is started again begins at 1 again. */
  progress?: OnProgress | undefined;
  deadlineMs: number;
  ttlMs: number;
  /** Another node passed the task on to this one, because it does not know the agent or cannot reach its host. */
  isRelayed: boolean;
  trace: TraceContext | undefined;
  requester?: RequesterLine | undefined;
}

/** An operation without an outcome, and the requests that wait for it. */
interface PendingOperation {
  id: string;
  /** Tells this operation from earlier ones of this node for a task of the same id. */
  number: number;
  operation: Operation;
  does: Does;
  /** Context of the first request, if that is traced. It travels beside the operation, and is no part of its content. */
  trace: TraceContext | undefined;
  /** Who asked for a change; it travels beside the operation as well. */
  requester: RequesterLine | undefined;
  /** The requests by id; each is answered once. Only a task can have more than one. */
  askers: Map<string, Asker>;
  enteredMs: number;
  /** The latest deadline of all requests. */
  deadlineMs: number;
  /**
   * What waits until this operation has ended, by request id: other retries of the task, and different tasks with its
   * id. The latter are refused if it has a result.
   */
  others: Map<string, { operation: TaskOperation; asker: Asker }>;
  /** Agent and key by which the task is kept in order; undefined for everything else. */
  key: string | undefined;
  /** Session and serial number of a command that was sent to a leader; the same for every attempt. */
  by: Omit<Serial, 'lowest'> | undefined;
  sentTo: NodeId | undefined;
  /** The node that passed the last attempt on, because the link to `sentTo` is broken. */
  via?: NodeId | undefined;
  sentMs: number;
  /** Size of the last attempt's operation or payload. */
  sentBytes?: number;
  /** When a task was first sent, by whatever node. */
  firstSentMs: number | undefined;
  /** How often the operation was sent; before the first time it cannot have taken effect. */
  tries: number;
  /** So many attempts, from the first on, are known to have ended at a site's link without leaving home. */
  triesUnsent: number;
  /** So many forwarded attempts were answered with `agentNotReady`. */
  triesRefused: number;
  /** The attempts before the last client asked, except the latest: they do not count for the pauses between attempts. */
  triesBefore: number;
  /** How often it was repeated without a pause since the last decision about its agent or its site's link. */
  retriesAtOnce: number;
  /** When the host that had no room for the last attempt is asked again, unless the usual pause ends earlier. */
  retryAtMs?: number | undefined;
  /** This node sends the task to the agent's host, or waits until there is one; otherwise `sentTo` finds the host. */
  isToHost: boolean;
  /** The site to which the last attempt went, through `sentTo`. */
  site?: string | undefined;
  /** Whether any attempt went to a site. */
  wasAtSite?: true;
}

/** Maximum number of requests that wait for the same task. */
const askersMax = 16;

/** The first repetition may arrive in one batch with the commit that it needs, which is applied after the batch. */
const retriesAtOnceMax = 2;

/** How long a task waits for an agent that is paused or has never had a node: this node's log may lag. */
const startsWithinMs = 2_000;

const refusedTasksMax = 4_096;

/** The id of an attempt. That of a call names the site, so that its answer is not taken for another attempt's. */
const requestOf = ({ id, site }: PendingOperation): string => (site === undefined ? id : `${id}@${site}`);

/** Whether an attempt before the latest one may have arrived. */
const wasSentBefore = ({ tries, triesUnsent }: PendingOperation): boolean => tries - triesUnsent > 1;

/**
 * Whether "there is no such agent or task" holds only for the latest attempt. An earlier one that was not refused may
 * have taken effect, or may arrive when the agent or task exists.
 */
const hidesAttempt = (
  { operation, does, site, tries, triesUnsent, triesRefused }: PendingOperation,
  code: ErrorCode,
): boolean =>
  (code === 'agentUnknown' || (code === 'taskUnknown' && operation.type === 'taskCancel' && site === undefined)) &&
  does === 'changesAgent' &&
  tries - triesUnsent - triesRefused > 1;

/** Errors worth a retry: another node, or this one a moment later, may have a better answer. */
const retried: readonly ErrorCode[] = ['notLeader', 'leaderUnknown', 'agentNotReady', 'notMember'];

/**
 * Whether the operation is an agent's message. If that finds no room, its sender repeats it: the receiver may be waiting
 * for a newer `settledBelow` than this request has.
 */
const isMessage = (operation: Operation): boolean => operation.type === 'task' && operation.settledBelow !== undefined;

/** Whether the operation is a user's task that no node has sent yet. A message waits for its receiver to the end. */
const isUnsentTask = ({ operation, firstSentMs }: PendingOperation): boolean =>
  operation.type === 'task' && !isMessage(operation) && firstSentMs === undefined;

/** A refusal of the latest attempt, which says whether an earlier one may have taken effect. */
const attemptRefused = (error: ErrorBody, mayHaveHappened: boolean): Outcome => ({
  ok: false,
  error: mayHaveHappened ? { ...error, details: { ...error.details, mayHaveHappened } } : error,
});

/**
 * The requests of users, on whatever node they arrive. A request is answered here if this node can answer it, and is
 * sent to the node that can otherwise: a task to its agent's host, a command to the leader. It is sent again until its
 * deadline when that node changes, refuses it for now, or does not answer. That is safe because a command takes effect
 * once by its serial number, and a task by its id.
 */
export class Requests {
  readonly routes: Routes;
  readonly entryNodes: EntryNodes;
  readonly operations: Operations;
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #peers: Peers;
  readonly #events: TaskEvents;
  readonly #receiverOf: RequestsInit['receiverOf'];
  /** The parts that carry out operations on this node. */
  readonly #parts: Parts;
  readonly #pendingOperations = new Map<string, PendingOperation>();
  /** The pending tasks, by agent and task id. */
  readonly #tasks = new Map<string, PendingOperation>();
  readonly #room: RequestRoom;
  /** The latest forwarded tasks that this node has refused with `agentUnknown`: their `sentBeforeMs`, by request id. */
  readonly #refusedTasks = new Map<string, number>();
  readonly #lineQueues = new LineQueues();
  readonly #commandWindows: CommandWindows<PendingOperation>;
  /** Operations that reached this leader before it was ready; empty again once it is ready, or leads no longer. */
  #heldOperations: { operation: Operation; info: RequestInfo; done: Done }[] = [];
  /** Commands that have a serial number and no answer, by that number. Limited as all pending requests are. */
  readonly #operationsBySerial = new Map<number, PendingOperation>();
  /**
   * Tasks with a key wait here until the earlier ones of that key have their outcome, so that none can overtake
   * another.
   */
  readonly #keyOrder = new KeyOrder<PendingOperation>();
  /** Tasks that are next for their key, while the one before each ends. */
  #nextOperations: PendingOperation[] = [];
  #serial = 0;
  #count = 0;
  /** Begins at a hash of this process's id, since a host may still answer a task of this node's earlier process. */
  #lastNumber: number;

  constructor(init: RequestsInit) {
    this.#context = init.context;
    this.#decisions = init.decisions;
    this.#peers = init.peers;
    this.operations = new Operations(init.decisions.state.modules);
    this.#events = init.events;
    this.#receiverOf = init.receiverOf;
    this.#lastNumber = textHash(init.context.start);
    this.#room = new RequestRoom(init.context.settings.agentEntryMax, init.context.settings.quotas);
    this.routes = new Routes(init.context, init.decisions, init.peers);
    this.#commandWindows = new CommandWindows(
      init.context,
      (pending) => this.#dispatch(pending),
      init.decisions.state.modules,
    );
    const tasksHere = (question: OperationOf<'doorTasks'>) => this.tasksHere(question);
    const alive = () => init.decisions.state.alive().map(({ node }) => node);
    const peers = {
      reachable: (): NodeId[] => init.peers.reachable().filter((node) => !isStranger(init.decisions, node)),
      isConnected: (node: NodeId): boolean => init.peers.isConnected(node),
    };
    this.entryNodes = new EntryNodes(init.context, { peers, routes: this.routes, alive, here: tasksHere });
    this.#parts = {
      ...init,
      refuseUnknown: (agent, done) => this.#refuseUnknown(agent, done),
    };
  }

  /** `progress` gets what a task reports before it is done, unless another node sends the task to its host. */
  ask(operation: Operation, done: Done, progress?: OnProgress, trace?: TraceContext, requester?: RequesterLine): void {
    const ttlMs = this.#ttlOf(operation);
    const deadlineMs = this.#context.nowMs + ttlMs;
    const asker = { done, progress, ttlMs, deadlineMs, isRelayed: false, trace, requester };
    const request = this.#newId();
    if (operation.type === 'task') this.#enterTask(request, operation, asker);
    else this.#enter(request, operation, asker);
  }

  isKnown(agent: string): boolean {
    return isKnown(agent, this.#parts);
  }

  hostOf(agent: string): NodeId | undefined {
    return hostOf({ agent }, this.#parts);
  }

  /** Whether every request has its answer. */
  get isIdle(): boolean {
    return this.#pendingOperations.size === 0;
  }

  /** Number of tasks for an agent that arrived at this node and have no answer yet. */
  waitingFor(agent: string): number {
    return this.#room.tasksOf(agent);
  }

  /** Sends a task that another node passed on to this one. `request` is unique: a known one is a repetition. */
  relay(request: string, operation: TaskOperation, done: Done<'task'>, trace?: TraceContext): void {
    const { ttlMs } = operation;
    const deadlineMs = this.#context.nowMs + ttlMs;
    this.#enterTask(request, operation, { done: done as Done, ttlMs, deadlineMs, isRelayed: true, trace });
  }

  /** The time limit of an operation, ms. */
  #ttlOf(operation: Operation): number {
    return 'ttlMs' in operation ? operation.ttlMs : this.#context.settings.operationTimeoutMs;
  }

  /** The boot number is not used: it repeats if its record was lost in a power failure, or an older disk was restored. */
  #newId(): string {
    this.#count += 1;
    return `${this.#context.start}-${this.#count}`;
  }

  // ---- tasks that several requests name ----

  #enterTask(request: string, operation: TaskOperation, asker: Asker): void {
    const { agent, task, retry = '', contentHash } = operation;
    const known = this.#tasks.get(`${agent}/${task}`);
    if (known === undefined) return this.#enter(request, operation, asker);
    const before = known.operation as TaskOperation;
    const isOther = isOtherContent(before.contentHash, contentHash) || (before.retry ?? '') !== retry;
    const meant = isOther ? known.others : known.askers;
    if (meant.size >= askersMax && !meant.has(request))
      asker.done(refusal(errors.backlogFull({ what: `requests for task "${task}"`, max: askersMax })));
    else if (isOther) this.#putBehind(known, request, operation, asker);
    else this.#join(known, request, operation, asker);
  }

  /** Keeps a different task with the same id, or another retry of the task, until the known one has ended. */
  #putBehind({ others }: PendingOperation, request: string, operation: TaskOperation, asker: Asker): void {
    const full = others.has(request) ? undefined : this.#room.whatIsFull(operation);
    if (full !== undefined) return asker.done(refusal(errors.backlogFull(full)));
    if (!others.has(request)) this.#room.enter(operation);
    others.set(request, { operation, asker });
  }

  /** Adds a request to a pending task. Each request has its own deadline, and the task has the latest of them. */
  #join(pending: PendingOperation, request: string, operation: TaskOperation, asker: Asker): void {
    // The pauses between the attempts have grown while the host was out of reach, which may be over.
    if (!pending.askers.has(request)) pending.triesBefore = Math.max(0, pending.tries - 1);
    // A repeated request has only the rest of its time, but an error names the whole time limit.
    const ttlMs = pending.askers.get(request)?.ttlMs ?? asker.ttlMs;
    pending.askers.set(request, { ...asker, ttlMs });
    pending.deadlineMs = Math.max(pending.deadlineMs, asker.deadlineMs);
    if (!asker.isRelayed && pending.key === undefined) this.#keepInOrder(pending, operation);
    const before = pending.operation as TaskOperation;
    if (operation.progress !== true || before.progress === true) return;
    pending.operation = { ...before, progress: true };
    this.#dispatch(pending);
  }

  /** Only the node that a user asked keeps tasks of one key in order. */
  #keepInOrder(pending: PendingOperation, { agent, key }: TaskOperation): void {
    if (key === undefined) return;
    // A site's agent may have got its plain name since earlier tasks came.
    const away = routeToSite(this.#decisions.state, pending.operation);
    const qualified = `${away === undefined ? agent : `${away.site.name}:${away.agent.id}`} ${key}`;
    pending.key = this.#keyOrder.has(qualified) ? qualified : `${this.#receiverOf(agent)} ${key}`;
    this.#keyOrder.enter(pending.key, pending);
  }

  // ---- from arrival to outcome ----

  #enter(request: string, operation: Operation, asker: Asker): void {
    const full = this.#room.whatIsFull(operation);
    if (full !== undefined) return asker.done(refusal(errors.backlogFull(full)));
    this.#room.enter(operation);
    const sentBeforeMs = operation.type === 'task' ? operation.sentBeforeMs : undefined;
    const pending: PendingOperation = {
      id: asker.isRelayed ? this.#newId() : request,
      number: ++this.#lastNumber,
      operation,
      does: this.operations.whatDoes(operation) as Does,
      trace: asker.trace,
      requester: asker.requester,
      askers: new Map([[request, asker]]),
      enteredMs: this.#context.nowMs,
      deadlineMs: asker.deadlineMs,
      others: new Map(),
      key: undefined,
      by: undefined,
      sentTo: undefined,
      sentMs: Number.NEGATIVE_INFINITY,
      firstSentMs: sentBeforeMs === undefined ? undefined : this.#context.nowMs - sentBeforeMs,
      tries: 0,
      triesUnsent: 0,
      triesRefused: 0,
      triesBefore: 0,
      retriesAtOnce: 0,
      isToHost: false,
    };
    this.#pendingOperations.set(pending.id, pending);
    if (operation.type === 'task') {
      this.#tasks.set(`${operation.agent}/${operation.task}`, pending);
      if (!asker.isRelayed) this.#keepInOrder(pending, operation);
    }
    this.#dispatch(pending);
  }

  #dispatch(pending: PendingOperation): void {
    const { nowMs } = this.#context;
    const { operation } = pending;
    const { state } = this.#decisions;
    if (pending.tries > 0 && state.modules.operations.get(operation.type)?.isSentOnce) return this.#endIfLost(pending);
    pending.sentTo = undefined;
    // The tick ends a request whose time is up: it may have waited behind others of its key for all of that time.
    if (nowMs >= pending.deadlineMs || this.#isBehind(pending)) return;
    const away = routeToSite(state, operation);
    pending.site = away?.site.name;
    if (away !== undefined) return this.#sendToSite(pending, away);
    // An earlier attempt may have taken effect, so this node refuses only what it has never sent.
    if (pending.tries === 0) {
      const error = this.#whyUnauthorized(operation, pending.requester) ?? whyNotAtSite(state, operation);
      if (error !== undefined) return this.#end(pending, refusal(error));
    }
    const target = this.operations.targetOf(operation, this.#parts, pending.tries);
    pending.isToHost = operation.type === 'task' && this.#findsHost(pending, operation, target);
    if (pending.isToHost) return this.#sendToHost(pending, operation as TaskOperation);
    if (target === undefined || this.routes.hopTo(target) === undefined) return;
    const changesLog = pending.does === 'changesLog';
    if (changesLog && !this.#commandWindows.admits(pending, target)) return;
    const by = changesLog ? this.#numberOf(pending) : undefined;
    // Until this node is a member, a second attempt could not be told from the first.
    if (by === undefined && changesLog) return;
    this.#send(pending, target, this.#forThisTry(pending), by);
  }

  /** Sends an attempt to the node that holds the link of the agent's site. A cut line ends the request at once. */
  #sendToSite(pending: PendingOperation, away: AtSite): void {
    const { name: site, link, sinceMs } = away.site;
    pending.isToHost = false;
    if (link === undefined) {
      const mayHaveHappened = pending.does === 'changesAgent' && pending.firstSentMs !== undefined;
      return this.#end(pending, refusal(errors.siteUnreachable({ site, sinceMs, mayHaveHappened })));
    }
    if (this.routes.hopTo(link.node) === undefined) return;
    pending.wasAtSite = true;
    const call = siteCallOf(this.#forThisTry(pending) as CrossingOperation, away, pending.tries + 1);
    this.#send(pending, link.node, call, undefined);
  }

  /**
   * The node that holds a site's link has not sent an attempt. A task of which no attempt has left is as good as new,
   * unless it came from another node, which may send it as well.
   */
  #onNotice(pending: PendingOperation, notice: LinkNotice): void {
    if (notice.is === 'invited') return this.#dispatch(pending);
    if (notice.attempt === pending.triesUnsent + 1) pending.triesUnsent += 1;
    const isOwn =
      !('sentBeforeMs' in pending.operation) && pending.askers.values().every(({ isRelayed }) => !isRelayed);
    if (isOwn && pending.triesUnsent === pending.tries) pending.firstSentMs = undefined;
    if (notice.is === 'unlinked') this.#retry(pending, 'agentNotReady');
  }

  #send(pending: PendingOperation, target: NodeId, now: Operation, by: Serial | undefined): void {
    const { trace, requester, site } = pending;
    const request = requestOf(pending);
    const hop = this.routes.hopTo(target) ?? target;
    this.#noteSent(pending, target, hop);
    if (target === this.#context.self) {
      const done: Done = (outcome) => pending.site === site && this.#onOutcome(pending, outcome);
      return this.#perform(now, { request, by, trace, requester }, done);
    }
    const { session, serial, lowest } = by ?? { session: '', serial: 0, lowest: 0 };
    const body = {
      request,
      operation: encodeOperation(now, this.#decisions.state.modules),
      session,
      serial,
      lowest,
      ...traceField(trace),
      ...(requester !== undefined && { requester }),
    };
    pending.sentBytes = body.operation.byteLength;
    this.#context.out.sendUrgent(hop, routedMessage({ type: 'forward', body }, target, hop));
  }

  /** A call to another node's API is never sent again, because nothing there would recognise it after a restart. */
  #endIfLost(pending: PendingOperation): void {
    if (pending.sentTo === undefined) this.#end(pending, refusal(errors.outcomeUnknown({ what: 'proxied request' })));
  }

  /** Called before the operation is sent, since this node itself may answer at once. */
  #noteSent(pending: PendingOperation, node: NodeId, hop = node): void {
    const { nowMs } = this.#context;
    pending.sentTo = node;
    pending.via = hop === node ? undefined : hop;
    pending.sentMs = nowMs;
    pending.firstSentMs ??= nowMs;
    pending.retryAtMs = undefined;
    pending.tries += 1;
  }

  #noteAnswered({ sentMs, sentBytes = 0 }: PendingOperation, node: NodeId, answerBytes: number): void {
    this.#lineQueues.answered(node, sentBytes + answerBytes, sentMs, this.#context.nowMs);
  }

  /**
   * Whether this node itself sends a task to the agent's host. Where it cannot reach the host, the leader may. But a host
   * that was lost a moment ago will soon have a successor, and not all of its tasks should go to the leader meanwhile.
   */
  #findsHost(
    { askers, isToHost, sentMs }: PendingOperation,
    { agent }: TaskOperation,
    target: NodeId | undefined,
  ): boolean {
    const { self, nowMs } = this.#context;
    if (!isThere(agent, this.#parts)) return false;
    if (target === self || (isToHost && nowMs - sentMs < this.#answerWithinMsMax)) return true;
    return askers.values().every(({ isRelayed }) => isRelayed);
  }

  #sendToHost(pending: PendingOperation, operation: TaskOperation): void {
    const { nowMs, self, out } = this.#context;
    const host = taskHostOf(operation, this.#parts);
    if (host === undefined || (host !== self && !this.#peers.canReach(host))) return;
    const { state } = this.#decisions;
    const record = state.agents.get(operation.agent);
    // The task waits here until the move or the pause has ended, so its refusal can say that nothing was changed.
    if (record !== undefined && (record.sealedFor ?? whyPaused(state, record)) !== undefined) return;
    const { agent, task, payload, priority = taskPriorityDefault, key = '' } = operation;
    const { retry = '', progress = false, settledBelow, answerTo, contentHash } = operation;
    const { firstSentMs, deadlineMs } = pending;
    const ask: MessageOf<'taskAsk'> = {
      agent,
      task,
      payload,
      priority,
      key,
      retry,
      progress,
      ...(settledBelow !== undefined && { settledBelow }),
      ...(answerTo !== undefined && { answerTo }),
      ...(contentHash !== undefined && { contentHash, request: pending.number }),
      ...traceField(pending.trace),
      ttlMs: Math.max(1, Math.floor(deadlineMs - nowMs)),
      ...(firstSentMs !== undefined && { sentBeforeMs: Math.ceil(nowMs - firstSentMs) }),
      ...(branchHostOf(operation, this.#parts) !== undefined && { provisional: true }),
    };
    this.#noteSent(pending, host);
    pending.sentBytes = payload.byteLength;
    if (host === self) this.#events.submitHere(ask);
    else out.sendUrgent(host, { type: 'taskAsk', body: ask });
  }

  /**
   * Numbers a command when it is sent for the first time, in the session of that time. Undefined if this node has no
   * session.
   */
  #numberOf(pending: PendingOperation): Serial | undefined {
    if (pending.by === undefined) {
      const { self, start } = this.#context;
      const session = this.#decisions.state.sessionOf(self, start);
      if (session === undefined) return undefined;
      this.#serial += 1;
      pending.by = { session, serial: this.#serial };
      this.#operationsBySerial.set(this.#serial, pending);
    }
    const [lowest = pending.by.serial] = this.#operationsBySerial.keys();
    return { ...pending.by, lowest };
  }

  /** The operation for this attempt, with what is left of its original time limit. */
  #forThisTry({ operation, deadlineMs, firstSentMs }: PendingOperation): Operation {
    if (!('ttlMs' in operation)) return operation;
    const { nowMs } = this.#context;
    const ttlMs = Math.max(1, Math.floor(deadlineMs - nowMs));
    if (operation.type !== 'task' || firstSentMs === undefined) return { ...operation, ttlMs };
    const sentBeforeMs = Math.min(Math.max(1, Math.ceil(nowMs - firstSentMs)), limits.taskTtlMsMax);
    return { ...operation, ttlMs, sentBeforeMs };
  }

  #end(pending: PendingOperation, outcome: Outcome): void {
    const next = this.#remove(pending);
    for (const { done } of pending.askers.values()) done(outcome);
    this.#follow(next);
  }

  /** Removes an operation that is over. Returns the task that is next for its key. */
  #remove(pending: PendingOperation): PendingOperation | undefined {
    const { id, operation, by, key, others } = pending;
    this.#pendingOperations.delete(id);
    this.#room.leave(operation);
    this.#commandWindows.leave(pending);
    if (by !== undefined) this.#operationsBySerial.delete(by.serial);
    if (operation.type !== 'task') return undefined;
    this.#tasks.delete(`${operation.agent}/${operation.task}`);
    if (pending.isToHost) this.#events.answered();
    const next = key === undefined ? undefined : this.#keyOrder.leave(key, pending);
    for (const [request, other] of others) {
      this.#room.leave(other.operation);
      this.#enterTask(request, other.operation, other.asker);
    }
    return next;
  }

  #follow(next: PendingOperation | undefined): void {
    if (next === undefined) return;
    this.#nextOperations.push(next);
    // A request that is answered at once ends in this method again: a thousand tasks of one key would be a thousand
    // calls deep.
    if (this.#nextOperations.length > 1) return;
    for (const each of this.#nextOperations) if (this.#pendingOperations.get(each.id) === each) this.#dispatch(each);
    this.#nextOperations = [];
  }

  /** Carries out an operation on this node, or answers why that is not possible. */
  #perform(operation: Operation, info: RequestInfo, done: Done): void {
    if (info.trace === undefined) return this.#carryOut(operation, info, done);
    const { out } = this.#context;
    const span = out.startSpan(info.trace, { kind: 'operation', operation: operation.type });
    this.#carryOut(operation, { ...info, span }, (outcome) => {
      out.endSpan(span, errorCodeOf(outcome));
      done(outcome);
    });
  }

  #carryOut(operation: Operation, info: RequestInfo, done: Done): void {
    if (this.operations.needsLeader(operation)) this.#lead(operation, info, done);
    else this.operations.handle(operation, this.#parts, info, done);
  }

  /**
   * Carries out an operation on the leader. A new leader that has not applied its whole log keeps operations until it
   * has.
   */
  #lead(operation: Operation, info: RequestInfo, done: Done): void {
    const { leader } = this.#decisions;
    if (this.#decisions.mayLead()) {
      const carryOut = (): void => this.#decisions.within(info.span, () => this.#handleAsLeader(operation, info, done));
      if (!('consistency' in operation && operation.consistency === 'linearizable')) return carryOut();
      // The other nodes may have elected another leader, whose log is newer.
      this.#decisions.read((leads) => (leads ? carryOut() : done(refusal(errors.notLeader({ leader: '' })))));
    } else if (leader === this.#context.self && this.#heldOperations.length < this.#room.othersMax) {
      this.#heldOperations.push({ operation, info, done });
    } else done(refusal(errors.notLeader({ leader })));
  }

  #whyUnauthorized(operation: Operation, requester: RequesterLine | undefined): ConclaveError | undefined {
    return requester === undefined || this.#context.modules.operations.get(operation.type)?.isNotice
      ? undefined
      : this.#parts.features.authorize(requester);
  }

  /** Refuses a change that a module does not authorize. A command that was decided before keeps its result. */
  #handleAsLeader(operation: Operation, info: RequestInfo, done: Done): void {
    const { state } = this.#decisions;
    const { by, requester } = info;
    const error = this.#whyUnauthorized(operation, requester);
    if (error === undefined || (by !== undefined && state.isDecided({ ...by, requester })))
      this.operations.handle(operation, this.#parts, info, done);
    else if (by === undefined) done(refusal(error));
    else refuseInLog(this.#decisions, error, by, done);
  }

  /**
   * Answers for an agent that this node does not know. Only the leader knows that an agent does not exist, and only
   * while it leads; other nodes may not have heard of the agent yet.
   */
  #refuseUnknown(agent: string, done: Done<never>): void {
    const notReady = refusal(errors.agentNotReady({ agent }));
    if (!this.#decisions.mayLead()) return done(notReady);
    this.#decisions.read((leads) => {
      const isUnknown = leads && !isKnown(agent, this.#parts);
      done(isUnknown ? refusal(errors.agentUnknown({ agent })) : notReady);
    });
  }

  /**
   * Lists tasks at this entry node: those that wait behind others of their key or, with a task id, that task if it has
   * no answer here yet. Ends them if they are cancelled.
   */
  tasksHere({ agent, task, cancelled, branch }: Omit<OperationOf<'doorTasks'>, 'type'>): Results['doorTasks'] {
    if (task === '') {
      const behind = [...this.#keyOrder.behind()].map(({ operation }) => operation as TaskOperation);
      return waitingTasksOf(
        agent,
        behind.filter((each) => each.agent === agent),
      );
    }
    const known = this.#tasks.get(`${agent}/${task}`);
    if (cancelled && known !== undefined)
      this.#end(known, markedBy(branch, refusal(errors.taskCancelled({ agent, task }))));
    return waitingTasksOf(agent, known === undefined ? [] : [known.operation as TaskOperation]);
  }

  /** What an answer means for an operation that is, or was, for an agent at a site. */
  #inViewOfSite(pending: PendingOperation, answer: Outcome): Outcome {
    const { operation, site, wasAtSite } = pending;
    const isRepeated = wasSentBefore(pending) || 'sentBeforeMs' in operation;
    const mayHaveHappened = pending.does === 'changesAgent' && isRepeated;
    if (site !== undefined)
      return outcomeFromSite(operation as CrossingOperation, site, answer as Outcome<'siteCall'>, mayHaveHappened);
    const isGone = wasAtSite && !answer.ok && answer.error.code === 'agentUnknown';
    return isGone && operation.type === 'task' ? refusal(unknownTask(operation)) : answer;
  }

  #onOutcome(pending: PendingOperation, answer: Outcome): void {
    if (this.#pendingOperations.get(pending.id) !== pending) return;
    const notice = noticeIn(answer);
    if (notice !== undefined) return this.#onNotice(pending, notice);
    if (errorCodeOf(answer) === 'agentNotReady') pending.triesRefused += 1;
    const outcome = this.#inViewOfSite(pending, answer);
    // An unknown agent may have run an earlier attempt before it moved to another cluster.
    if (!outcome.ok && ['backlogFull', 'agentUnknown'].includes(outcome.error.code) && isMessage(pending.operation))
      this.#end(pending, attemptRefused(outcome.error, wasSentBefore(pending)));
    else if (!outcome.ok && this.#isWorthRetry(pending, outcome.error.code)) this.#retry(pending, outcome.error.code);
    else if (!outcome.ok && hidesAttempt(pending, outcome.error.code))
      this.#end(pending, refusal(errors.outcomeUnknown({ what: 'request' })));
    else if (!outcome.ok && outcome.error.code === 'outcomeUnknown' && pending.operation.type !== 'task')
      this.#end(pending, refusal(outcomeUnknown({ ...pending, ttlMs: this.#ttlOf(pending.operation) })));
    else this.#end(pending, outcome);
  }

  /**
   * The tick sends the operation again. But a new leader is asked at once, and so is a host or the node with a site's
   * link, which may be only one message behind this node's log.
   */
  #retry(pending: PendingOperation, code: ErrorCode): void {
    const mayLag = code === 'agentNotReady' || pending.operation.type === 'siteCall';
    const isAtOnce = mayLag && pending.sentTo !== this.#context.self && pending.retriesAtOnce < retriesAtOnceMax;
    if (isAtOnce) pending.retriesAtOnce += 1;
    if (isAtOnce || this.#wentToFormerLeader(pending)) this.#dispatch(pending);
    else pending.sentTo = undefined;
  }

  #wentToFormerLeader({ operation, sentTo, site }: PendingOperation): boolean {
    const { leader } = this.#decisions;
    return leader !== '' && sentTo !== leader && site === undefined && this.operations.needsLeader(operation);
  }

  /**
   * Whether an error is worth a retry. If there was no room for this attempt, an earlier one, or a copy of the command
   * on its way, may still take effect.
   */
  #isWorthRetry(pending: PendingOperation, code: ErrorCode): boolean {
    const { by, sentTo } = pending;
    if (retried.includes(code)) return true;
    if (code !== 'backlogFull' || (by === undefined && pending.does !== 'changesAgent')) return false;
    return wasSentBefore(pending) || (by !== undefined && sentTo !== this.#context.self);
  }

  // ---- between nodes ----

  /** `hop`: the node that the request came through. Its answer takes the same way back. */
  onForward(
    from: NodeId,
    { request, operation, session, serial, lowest, trace, requester }: MessageOf<'forward'>,
    hop = from,
  ): void {
    const checked = this.operations.decode(operation);
    const reply = (outcome: Outcome): void => {
      const body = encodeOutcome(outcome);
      if (checked.ok && body.byteLength > limits.answerBytesMax)
        return reply(tooLargeToTell(checked.operation, this.operations.whatDoes(checked.operation)));
      const { out } = this.#context;
      const answer = routedMessage({ type: 'answer', body: { request, ok: outcome.ok, body } }, from, hop);
      if (checked.ok && this.operations.isUrgent(checked.operation)) out.sendUrgent(hop, answer);
      else out.send(hop, answer);
    };
    const by = serial > 0 ? { session, serial, lowest } : undefined;
    const info = { request: `${from}/${request}`, by, trace, requester };
    if (!checked.ok) reply(refusal(errors.bodyMalformed({ reason: checked.reason })));
    else if (checked.operation.type === 'task') this.#performForwardedTask(checked.operation, info, reply);
    else this.#perform(checked.operation, info, reply);
  }

  /**
   * Drops an attempt that arrives after a later one was refused, as from an older connection: the agent may exist
   * by now, while the client was told that nothing happened.
   */
  #performForwardedTask(task: TaskOperation, info: RequestInfo, done: Done): void {
    const { sentBeforeMs = 0 } = task;
    const refused = this.#refusedTasks;
    const isOvertaken = (): boolean => sentBeforeMs <= (refused.get(info.request) ?? -1);
    if (isOvertaken()) return;
    this.#perform(task, info, (outcome) => {
      if (errorCodeOf(outcome) === 'agentUnknown' && !isOvertaken()) {
        const [oldest = ''] = refused.set(info.request, sentBeforeMs).keys();
        if (refused.size > refusedTasksMax) refused.delete(oldest);
      }
      done(outcome);
    });
  }

  onAnswer(from: NodeId, { request, body }: MessageOf<'answer'>): void {
    const outcome = decodeOutcome(body);
    const pending = this.#pendingOperations.get(request.split('@')[0] ?? '');
    if (this.entryNodes.onAnswer(from, request, outcome)) return;
    if (pending?.sentTo !== from || requestOf(pending) !== request) return;
    // An answer that cannot be decoded is ignored: the operation is sent again, or its time runs out.
    if (outcome === undefined) return;
    this.#noteAnswered(pending, from, body.byteLength);
    this.#commandWindows.confirmed(pending);
    this.#onOutcome(pending, outcome);
  }

  onRouted(from: NodeId, routed: MessageOf<'routed'>): void {
    const { origin, forward, answer } = routed;
    if (origin === undefined) this.routes.passOn(from, routed);
    else if (forward !== undefined) this.onForward(origin, withValidTrace(forward), from);
    else if (answer !== undefined) this.onAnswer(origin, answer);
  }

  /** An agent's host answers a task. */
  onTaskAnswer(from: NodeId, answer: MessageOf<'taskAnswer'>): void {
    const { agent, task, refusal: code } = answer;
    const pending = this.#tasks.get(`${agent}/${task}`);
    if (pending === undefined) return;
    // An answer to an earlier request may come from a deleted agent of the same name.
    if (answer.request !== undefined && answer.request !== pending.number) return;
    // That an earlier try has failed says nothing about this retry.
    if (answer.retry !== undefined && answer.retry !== ((pending.operation as TaskOperation).retry ?? '')) return;
    if (pending.sentTo === from) this.#noteAnswered(pending, from, answer.value.byteLength);
    const over = outcomeOf(answer);
    if (over !== undefined) {
      // The result may belong to a different task with the same id, which arrived at another node.
      const isOther = isOtherContent((pending.operation as TaskOperation).contentHash, answer.contentHash);
      if (!isOther) return this.#end(pending, over);
      const reused = errors.idReused({ id: task, what: `another task of agent "${agent}"` });
      return this.#end(pending, markedBy(answer.branch, refusal(reused)));
    }
    if (pending.sentTo !== from || !pending.isToHost) return;
    // The task was sent before, by this node or by the one that forwarded it.
    const mayBeDone = wasSentBefore(pending) || (pending.firstSentMs ?? 0) < pending.sentMs;
    if (code === 'backlogFull') {
      // A host that has no room now says nothing about the earlier attempt. The task is sent again later. The refusal of
      // the only attempt is final: the host keeps no record of it, but the transport delivers no frame twice.
      if (mayBeDone && !isMessage(pending.operation)) return this.#awaitRoom(pending, answer.retryAfterMs);
      const { agentQueueMax } = this.#context.settings;
      const { retryAfterMs, full: what = `tasks of agent ${agent}`, fullMax: max = agentQueueMax } = answer;
      const full = { what, max, ...(retryAfterMs !== undefined && { retryAfterMs }) };
      this.#end(pending, attemptRefused(refusal(errors.backlogFull(full)).error, mayBeDone));
    } else if (code === 'agentUnknown') {
      this.#end(pending, refusal(mayBeDone ? unknownTask({ agent, task }) : errors.agentUnknown({ agent })));
    } else if (code === 'taskUnknown') {
      this.#end(pending, refusal(errors.taskUnknown({ agent, task })));
    } else if (sitesOf(this.#decisions.state).size > 0 || homeOf(this.#decisions.state).record !== undefined) {
      // The task may have overtaken the news that the agent's seal is lifted.
      this.#retry(pending, 'agentNotReady');
    } else {
      // The agent is not there, or not ready yet: the task is sent again by the tick, or after the next decision about
      // the agent.
      pending.sentTo = undefined;
    }
  }

  onTaskProgress(from: NodeId, { agent, task, number, value, contentHash }: MessageOf<'taskProgress'>): void {
    const pending = this.#tasks.get(`${agent}/${task}`);
    if (pending?.sentTo !== from) return;
    // The host may be running a different task with the same id, and then this one will be refused.
    if (isOtherContent((pending.operation as TaskOperation).contentHash, contentHash)) return;
    for (const { progress } of pending.askers.values()) progress?.(number, value.slice());
  }

  /** What was sent to this node may be lost: it is sent again when a node can be reached. */
  onDisconnected(node: NodeId): void {
    for (const pending of this.#pendingOperations.values())
      if ((pending.via ?? pending.sentTo) === node) pending.sentTo = undefined;
    this.entryNodes.onDisconnected(node);
    this.#lineQueues.onDisconnected(node);
  }

  /** Called when there is another leader, or a leader at last. */
  onLeadershipChanged(): void {
    const held = this.#heldOperations;
    this.#heldOperations = [];
    for (const { operation, info, done } of held) this.#lead(operation, info, done);
    for (const pending of this.#pendingOperations.values()) {
      // The former leader may never answer. It does answer a transfer of the leadership.
      const isMisdirected = pending.operation.type !== 'lead' && this.#wentToFormerLeader(pending);
      if (pending.sentTo === undefined || isMisdirected) this.#dispatch(pending);
    }
  }

  /** Sends the requests that have waited for a site's new link, or went to the node that held the last one. */
  onSiteLinked(siteId: string): void {
    const site = sitesOf(this.#decisions.state).withId(siteId);
    for (const pending of this.#pendingOperations.values()) {
      const { operation, sentTo } = pending;
      if (site === undefined || site.name !== (operation.type === 'siteCall' ? operation.site : pending.site)) continue;
      pending.retriesAtOnce = 0;
      if (sentTo !== site.link?.node) this.#dispatch(pending);
    }
  }

  /** Answers the user who asked this node to remove itself: the leader sends it nothing any more. */
  onOwnRemoval(result: RemovedNode): void {
    for (const pending of this.#pendingOperations.values()) {
      const { operation } = pending;
      if (operation.type === 'removeNode' && operation.node === result.node) this.#end(pending, { ok: true, result });
    }
  }

  /** Called when an agent was placed, became active, or was deleted. */
  onDecided(agent: string): void {
    for (const pending of this.#tasks.values())
      if ((pending.operation as TaskOperation).agent === agent) this.#followAgent(pending);
    if (this.#decisions.state.agents.get(agent)?.active === undefined) return;
    // These were refused, or found no host, because the agent was not ready. No closed connection tells this node that a
    // host behind a broken link is gone.
    for (const pending of this.#pendingOperations.values()) {
      const { operation, sentTo, via, isToHost } = pending;
      const isFor = 'agent' in operation && operation.agent === agent && pending.does !== 'changesLog';
      if (!isFor) continue;
      pending.retriesAtOnce = 0;
      if ((sentTo === undefined || via !== undefined) && !isToHost) this.#dispatch(pending);
    }
  }

  /** Does the same for all agents. The task of an agent that the snapshot lacks is left to its next retry. */
  onSnapshotInstalled(): void {
    for (const pending of this.#tasks.values())
      if (isKnown((pending.operation as TaskOperation).agent, this.#parts)) this.#followAgent(pending);
  }

  #followAgent(pending: PendingOperation): void {
    const operation = pending.operation as TaskOperation;
    const { agent } = operation;
    if (this.#isRerouted(pending)) this.#dispatch(pending);
    if (!pending.isToHost || this.#pendingOperations.get(pending.id) !== pending) return;
    if (!isKnown(agent, this.#parts)) {
      // Once the task was sent, it may have been done before. Otherwise the tick sends it to the leader: this node's
      // log may be behind, and another agent may have had the name since before the task came.
      if (pending.firstSentMs !== undefined) this.#end(pending, refusal(unknownTask(operation)));
    } else if (pending.sentTo !== taskHostOf(operation, this.#parts)) this.#dispatch(pending);
  }

  // ---- time ----

  tick(): void {
    const { nowMs } = this.#context;
    this.entryNodes.tick();
    for (const pending of this.#pendingOperations.values()) {
      for (const [request, { done, ttlMs, deadlineMs }] of pending.askers) {
        if (nowMs < deadlineMs) continue;
        pending.askers.delete(request);
        done(refusal(this.#whyNotInTime(pending, ttlMs)));
      }
      for (const [request, { operation, asker }] of pending.others) {
        if (nowMs < asker.deadlineMs) continue;
        pending.others.delete(request);
        this.#room.leave(operation);
        asker.done(refusal(outcomeUnknown({ operation, does: pending.does, ttlMs: asker.ttlMs })));
      }
      if (pending.via !== undefined && !this.#decisions.state.isAlive(pending.sentTo ?? '')) pending.sentTo = undefined;
      const lasting = this.#whyNoWait(pending);
      if (pending.askers.size === 0) this.#follow(this.#remove(pending));
      else if (lasting !== undefined) this.#end(pending, refusal(lasting));
      else if (this.#isDue(pending)) this.#dispatch(pending);
    }
    // The answer may come seconds after the commit, as that to a deployment does.
    const { sessions } = this.#decisions.state;
    for (const pending of this.#operationsBySerial.values())
      if (pending.by && sessions.isDone({ ...pending.by, lowest: 0 })) this.#commandWindows.confirmed(pending);
    this.#commandWindows.tick();
  }

  /** Refuses a task whose agent is paused, or finds no first node: that lasts until an operator or autoscaler acts. */
  #whyNoWait(pending: PendingOperation): ConclaveError | undefined {
    if (!pending.isToHost || !isUnsentTask(pending) || this.#context.nowMs - pending.enteredMs < startsWithinMs)
      return undefined;
    const agent = this.#decisions.state.agents.get((pending.operation as TaskOperation).agent);
    if (agent === undefined) return undefined;
    const paused = whyPaused(this.#decisions.state, agent);
    if (paused !== undefined) return errors.agentPaused({ agent: agent.id, reason: paused });
    if (!lacksFirstNode(this.#decisions.state, agent)) return undefined;
    return errors.agentPending({ agent: agent.id, reason: this.#parts.views.reasonOf()(agent) });
  }

  /** Whether the agent has moved to or from a site since the last attempt, or that site's link has changed. */
  #isRerouted({ operation, site: before, sentTo }: PendingOperation): boolean {
    const { site } = routeToSite(this.#decisions.state, operation) ?? {};
    return site?.name !== before || (site !== undefined && sentTo !== undefined && sentTo !== site.link?.node);
  }

  /** Plans the next attempt by the host's estimate. That is too low if the agent hangs, so the shortest pause doubles. */
  #awaitRoom(pending: PendingOperation, retryAfterMs: number | undefined): void {
    if (retryAfterMs === undefined) return;
    const { nowMs, settings } = this.#context;
    const repetitions = pending.tries - pending.triesBefore - 1;
    const leastMs = delayAfter(repetitions, { msMin: settings.retryIntervalMs, msMax: Number.POSITIVE_INFINITY });
    pending.retryAtMs = nowMs + Math.max(retryAfterMs, leastMs);
  }

  /** Whether the operation has to be sent again. */
  #isDue(pending: PendingOperation): boolean {
    const { operation, sentTo, sentMs, retryAtMs, isToHost } = pending;
    if (retryAtMs !== undefined && this.#context.nowMs >= retryAtMs) return true;
    const sinceMs = this.#context.nowMs - sentMs;
    // The earlier requests may have waited for their agents and not for the line, so the delay has a limit.
    const queuedMs = Math.min(this.#lineQueues.queuedMs(sentTo, sentMs), this.#answerWithinMsMax);
    if (sinceMs - queuedMs >= this.#answerWithinMs(pending) || this.#isRerouted(pending)) return true;
    if (!isToHost) return sentTo === undefined && sinceMs >= this.#context.settings.retryIntervalMs / 4;
    return sentTo === undefined || sentTo !== taskHostOf(operation as TaskOperation, this.#parts);
  }

  /**
   * Time limit for the answer to one attempt, in ms. A message to another node may be lost, so the first retry comes
   * soon. The longer the answer takes, the likelier the node is still at work.
   */
  #answerWithinMs({ sentTo, tries: all, triesBefore, isToHost }: PendingOperation): number {
    const { retryIntervalMs, taskRetryMs } = this.#context.settings;
    const tries = all - triesBefore;
    if (isToHost) return delayAfter(tries, { msMin: taskRetryMs, msMax: 4 * taskRetryMs });
    const msMax = this.#answerWithinMsMax;
    return sentTo === this.#context.self ? msMax : delayAfter(tries, { msMin: 4 * retryIntervalMs, msMax });
  }

  get #answerWithinMsMax(): number {
    return this.#context.settings.operationTimeoutMs / 3;
  }

  #whyNotInTime(pending: PendingOperation, ttlMs: number): ConclaveError {
    const { leader, state } = this.#decisions;
    const { self, start, out } = this.#context;
    const full = pending.tries === 0 && leader !== '' ? this.#commandWindows.whatIsFull(pending) : undefined;
    if (full !== undefined) return errors.backlogFull(full);
    return whyOverdue(
      {
        ...pending,
        isToHost: pending.isToHost || pending.wasAtSite === true,
        ttlMs,
        isBehind: this.#isBehind(pending),
        isUnsentTask: isUnsentTask(pending) && pending.askers.size === 0,
      },
      state,
      {
        cluster: out.cluster,
        leader,
        isMember: state.sessionOf(self, start) !== undefined,
      },
    );
  }

  /** Whether earlier tasks of the same key are still ahead. */
  #isBehind(pending: PendingOperation): boolean {
    return pending.key !== undefined && !this.#keyOrder.isFirst(pending.key, pending);
  }
}
