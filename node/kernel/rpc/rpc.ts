import type { Serial } from '../../../consensus/sessions.ts';
import { delayAfter } from '../../lib/backoff.ts';
import type { Context } from '../interface/context.ts';
import type { Done, Operation, Outcome } from '../interface/operation.ts';
import { errorCodeOf } from '../interface/span.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import type { Peers } from '../membership/peers.ts';
import { type ConclaveError, type ErrorCode, errors, refusal } from '../model/errors.ts';
import { traceField, withValidTrace } from '../model/trace-context.ts';
import type { OperationKind } from '../registry.ts';
import { subjects } from '../wire/large-messages.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';
import { decodeOutcome, encodeOperation } from './codec.ts';
import { CommandWindows, LineQueues } from './pacing.ts';
import { type Caller, type Detour, Hops, leaderOf, Pending, type Route, routedMessage } from './route.ts';
import { consistencyOf, type HostGuard, needsLeader, pendingMaxOf, RpcServer, type Service } from './server.ts';

/** What the domain of agents adds to the core: the way of each call that `runsOn` a `host`. */
export interface AgentRoutes extends HostGuard {
  /** Takes a request that may have to join an earlier one, or wait behind it. Returns false for all others. */
  enter(request: string, operation: Operation, caller: Caller): boolean;
  /** The route of the next attempt within this cluster. */
  routeOf(pending: Pending): Route;
  /** The error for a caller whose time is up, if the agent's state explains that. */
  whyOverdue(pending: Pending, ttlMs: number): ConclaveError | undefined;
  /** Gets the answers to requests that `Rpc` has not sent. */
  onOtherAnswer(from: NodeId, request: string, outcome: Outcome | undefined): void;
}

/** The hooks of the modules: `RunningModules`. */
export interface RpcModules extends Service {
  targetOf(type: string): ((operation: Operation, attempts: number) => NodeId | undefined) | undefined;
  readonly detour: Detour | undefined;
}

/** The first retry may arrive in one batch with the commit that it needs, which is applied after the batch. */
const immediateRetriesMax = 2;

/** Another node, or this one a moment later, may have a better answer. */
export const transientErrors: readonly ErrorCode[] = ['notLeader', 'leaderUnknown', 'agentNotReady', 'notMember'];

const isAtHost = ({ kind, runsOn }: OperationKind): boolean => kind === 'call' && runsOn === 'host';

/** Names the other cluster, so that its answer is not taken for that of another attempt. */
const attemptId = ({ id, cluster }: Pending): string => (cluster === undefined ? id : `${id}@${cluster}`);

/**
 * The error for an unknown outcome. A request with an id that its user chose can be sent again; for all others, the
 * user has to look at the cluster.
 */
export function unknownOutcome({ operation, declared }: Pending, ttlMs: number): ConclaveError {
  const { type } = operation;
  const hasId = 'request' in operation ? operation.request !== undefined : declared.kind !== 'command';
  if (!hasId) return errors.outcomeUnknown({ what: `${type} command` });
  return errors.deadlineExceeded({ what: `The request to ${type}`, ttlMs });
}

/**
 * Forwards and retries the operations that enter the cluster at this node. A `Route` sends each attempt: `LeaderRoute`
 * below, those of `AgentRoutes`, or a module's `Detour`. An operation is sent again until its deadline when its
 * destination changes, refuses it for now, or does not answer. That is safe because a command takes effect once by its
 * serial number, and a task by its id.
 */
export class Rpc {
  readonly hops: Hops;
  readonly server: RpcServer;
  readonly modules: RpcModules;
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #leaderRoute: LeaderRoute;
  readonly #agents: AgentRoutes;
  readonly #pending = new Map<string, Pending>();
  readonly #lineQueues = new LineQueues();
  /** The pending operations that `pendingMaxOf` limits: those without a `release`. */
  #limited = 0;
  #count = 0;

  constructor(
    context: Context,
    log: ReplicatedLog,
    peers: Peers,
    modules: RpcModules,
    agents: (rpc: Rpc) => AgentRoutes,
  ) {
    this.#context = context;
    this.#log = log;
    this.modules = modules;
    this.hops = new Hops(context, log, peers);
    this.#leaderRoute = new LeaderRoute(context, log, this);
    this.#agents = agents(this);
    this.server = new RpcServer(context, log, modules, this.#agents);
  }

  /** Performs a valid operation, on whichever node can. */
  ask(operation: Operation, done: Done, more: Pick<Partial<Caller>, 'progress' | 'trace' | 'requester'> = {}): void {
    const { progress, trace, requester } = more;
    const ttlMs = this.#ttlOf(operation);
    const caller = {
      done,
      progress,
      ttlMs,
      deadlineMs: this.#context.nowMs + ttlMs,
      isRelayed: false,
      trace,
      requester,
    };
    const id = this.newId();
    if (this.#agents.enter(id, operation, caller)) return;
    const max = pendingMaxOf(this.#context);
    if (this.#limited >= max) return done(refusal(errors.backlogFull({ what: 'requests at this node', max })));
    this.#limited += 1;
    this.open(new Pending(id, operation, this.#log.state.modules.declarationOf(operation), id, caller));
  }

  #ttlOf(operation: Operation): number {
    return 'ttlMs' in operation ? operation.ttlMs : this.#context.settings.operationTimeoutMs;
  }

  /** Whether every request has its answer. */
  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  // ---- for routes ----

  /** The boot number is not used: it repeats if its record was lost in a power failure, or an older disk was restored. */
  newId(): string {
    this.#count += 1;
    return `${this.#context.start}-${this.#count}`;
  }

  open(pending: Pending): void {
    this.#pending.set(pending.id, pending);
    this.dispatch(pending);
  }

  isOpen(pending: Pending): boolean {
    return this.#pending.get(pending.id) === pending;
  }

  /** The pending operations, oldest first. They may end meanwhile. */
  pending(): Iterable<Pending> {
    return this.#pending.values();
  }

  /** Chooses the route of the next attempt, and lets it send that. */
  dispatch(pending: Pending): void {
    const { operation, declared } = pending;
    if (pending.attempts > 0 && declared.isSentOnce) {
      if (pending.sentTo === undefined) this.end(pending, refusal(errors.outcomeUnknown({ what: 'proxied request' })));
      return;
    }
    pending.sentTo = undefined;
    // The tick ends an operation whose time is up: it may have been held for all of that time.
    if (this.#context.nowMs >= pending.deadlineMs || pending.isHeld) return;
    const { detour } = this.modules;
    pending.cluster = undefined;
    // An earlier attempt may have taken effect, so this node refuses only what it has never sent.
    if (pending.attempts === 0) {
      const error = this.server.whyUnauthorized(declared, pending.requester) ?? detour?.whyRefused(operation);
      if (error !== undefined) return this.end(pending, refusal(error));
    }
    if (detour?.takes(operation)) pending.route = detour;
    else pending.route = isAtHost(declared) ? this.#agents.routeOf(pending) : this.#leaderRoute;
    pending.route.send(pending);
  }

  /** Sends an attempt to `target`, which may be this node. The caller has made sure that `hops` has a way there. */
  forward(pending: Pending, target: NodeId, operation: Operation, by?: Serial): void {
    const { modules } = this.#log.state;
    const { trace, requester, cluster } = pending;
    const request = attemptId(pending);
    const hop = this.hops.to(target) ?? target;
    this.noteSent(pending, target, hop);
    if (target === this.#context.self) {
      const done: Done = (outcome) => pending.cluster === cluster && this.#onOutcome(pending, outcome);
      return this.server.perform(
        operation,
        modules.declarationOf(operation),
        { id: request, by, trace, requester },
        done,
      );
    }
    const { session, serial, lowest } = by ?? { session: '', serial: 0, lowest: 0 };
    const body = {
      request,
      operation: encodeOperation(operation, modules),
      session,
      serial,
      lowest,
      ...traceField(trace),
      ...(requester !== undefined && { requester }),
    };
    pending.sentBytes = body.operation.byteLength;
    this.#context.out.sendUrgent(hop, routedMessage({ type: 'forward', body }, target, hop));
  }

  /** Called before an attempt is sent, since this node itself may answer at once. */
  noteSent(pending: Pending, node: NodeId, hop = node): void {
    const { nowMs } = this.#context;
    pending.sentTo = node;
    pending.via = hop === node ? undefined : hop;
    pending.sentMs = nowMs;
    pending.firstSentMs ??= nowMs;
    pending.retryAtMs = undefined;
    pending.attempts += 1;
  }

  noteAnswered({ sentMs, sentBytes }: Pending, node: NodeId, answerBytes: number): void {
    this.#lineQueues.answered(node, sentBytes + answerBytes, sentMs, this.#context.nowMs);
  }

  #onOutcome(pending: Pending, answer: Outcome): void {
    if (!this.isOpen(pending)) return;
    if (errorCodeOf(answer) === 'agentNotReady') pending.refused += 1;
    pending.route.onOutcome(pending, answer);
  }

  /** Ends the operation with the outcome of its latest attempt, unless that is worth a retry. */
  settle(pending: Pending, outcome: Outcome): void {
    if (outcome.ok) return this.end(pending, outcome);
    const { code } = outcome.error;
    if (this.#isWorthRetry(pending, code)) this.retry(pending, code === 'agentNotReady');
    else if (code !== 'outcomeUnknown') this.end(pending, outcome);
    else this.end(pending, refusal(unknownOutcome(pending, this.#ttlOf(pending.operation))));
  }

  /** If this attempt met a full backlog, an earlier one, or a copy of the command on its way, may still take effect. */
  #isWorthRetry({ by, sentTo, declared, wasSentBefore }: Pending, code: ErrorCode): boolean {
    if (code !== 'backlogFull') return transientErrors.includes(code);
    if (by === undefined) return declared.changesAgent === true && wasSentBefore;
    return wasSentBefore || sentTo !== this.#context.self;
  }

  /**
   * Leaves the next attempt to the tick. But a new leader is asked at once, and so is a node that `mayLag` just one
   * message behind this node's log.
   */
  retry(pending: Pending, mayLag: boolean): void {
    const isImmediate =
      mayLag && pending.sentTo !== this.#context.self && pending.immediateRetries < immediateRetriesMax;
    if (isImmediate) pending.immediateRetries += 1;
    if (isImmediate || this.#wentToFormerLeader(pending)) this.dispatch(pending);
    else pending.sentTo = undefined;
  }

  #wentToFormerLeader({ operation, declared, sentTo }: Pending): boolean {
    const { leader } = this.#log;
    return leader !== '' && sentTo !== leader && needsLeader(operation, declared);
  }

  /** Answers all callers. */
  end(pending: Pending, outcome: Outcome): void {
    const afterwards = this.#remove(pending);
    for (const { done } of pending.callers.values()) done(outcome);
    afterwards?.();
  }

  #remove(pending: Pending): (() => void) | undefined {
    this.#pending.delete(pending.id);
    if (pending.release !== undefined) return pending.release();
    this.#limited -= 1;
    this.#leaderRoute.release(pending);
    return undefined;
  }

  // ---- events ----

  onAnswer(from: NodeId, { request, body }: MessageOf<'answer'>): void {
    const outcome = decodeOutcome(body);
    const pending = this.#pending.get(request.split('@')[0] ?? '');
    if (pending === undefined) return this.#agents.onOtherAnswer(from, request, outcome);
    // An answer that cannot be decoded is ignored: the operation is sent again, or its time runs out.
    if (pending.sentTo !== from || attemptId(pending) !== request || outcome === undefined) return;
    this.noteAnswered(pending, from, body.byteLength);
    this.#leaderRoute.windows.confirmed(pending);
    this.#onOutcome(pending, outcome);
  }

  onRouted(from: NodeId, routed: MessageOf<'routed'>): void {
    const { origin, forward, answer } = routed;
    if (origin === undefined) this.hops.passOn(from, routed);
    else if (forward !== undefined) this.server.onForward(origin, withValidTrace(forward), from);
    else if (answer !== undefined) this.onAnswer(origin, answer);
  }

  /** What was sent to this node may be lost: it is sent again when a node can be reached. */
  onDisconnected(node: NodeId): void {
    for (const pending of this.#pending.values())
      if ((pending.via ?? pending.sentTo) === node) pending.sentTo = undefined;
    this.#lineQueues.onDisconnected(node);
  }

  /** Called when there is another leader, or a leader at last. */
  onLeadershipChanged(): void {
    this.server.onLeadershipChanged();
    for (const pending of this.#pending.values()) {
      // The former leader may never answer. It does answer a transfer of the leadership.
      const isMisdirected = pending.operation.type !== 'lead' && this.#wentToFormerLeader(pending);
      if (pending.sentTo === undefined || isMisdirected) this.dispatch(pending);
    }
  }

  // ---- time ----

  tick(): void {
    const { nowMs } = this.#context;
    for (const pending of this.#pending.values()) {
      const movedMs = this.#movedMs(pending);
      if (movedMs > pending.sentMs && pending.operation.type !== 'task') this.#extend(pending, movedMs);
      for (const [request, { done, ttlMs, deadlineMs }] of pending.callers) {
        if (nowMs < deadlineMs) continue;
        pending.callers.delete(request);
        done(refusal(this.#whyOverdue(pending, ttlMs)));
      }
      if (pending.via !== undefined && !this.#log.state.isAlive(pending.sentTo ?? '')) pending.sentTo = undefined;
      const futile = pending.route.whyFutile?.(pending);
      if (pending.callers.size === 0) this.#remove(pending)?.();
      else if (futile !== undefined) this.end(pending, refusal(futile));
      else if (this.#isDue(pending, movedMs)) this.dispatch(pending);
    }
    this.#leaderRoute.tick();
  }

  /** When the latest attempt or its answer last showed progress as a large message. */
  #movedMs(pending: Pending): number {
    const { transfers } = this.#context.out;
    const { operation, via, sentTo } = pending;
    if (transfers.isIdle || sentTo === undefined) return Number.NEGATIVE_INFINITY;
    const movedMs = transfers.movedMs(via ?? sentTo, subjects.call(attemptId(pending)));
    return operation.type === 'task' ? Math.max(movedMs, transfers.movedMs(sentTo, subjects.task(operation))) : movedMs;
  }

  /** An operation does not time out while its bytes flow. Only the deadline of a task is its user's own. */
  #extend(pending: Pending, movedMs: number): void {
    const deadlineMs = movedMs + 2 * this.#context.settings.holderRetryMs;
    if (deadlineMs <= pending.deadlineMs) return;
    pending.deadlineMs = deadlineMs;
    for (const caller of pending.callers.values()) caller.deadlineMs = deadlineMs;
  }

  #isDue(pending: Pending, movedMs: number): boolean {
    const { nowMs, settings } = this.#context;
    const { route, sentTo, sentMs, retryAtMs } = pending;
    if (retryAtMs !== undefined && nowMs >= retryAtMs) return true;
    const sinceMs = nowMs - sentMs;
    // The earlier requests may have waited for their agents and not for the line, so the delay has a limit.
    const queuedMs = Math.min(this.#lineQueues.queuedMs(sentTo, sentMs), this.timeoutMsMax);
    const silentMs = Math.min(sinceMs - queuedMs, nowMs - movedMs);
    if (silentMs >= (route.timeoutMs?.(pending) ?? this.#timeoutMs(pending))) return true;
    if (this.modules.detour?.isRerouted(pending)) return true;
    return route.isDue?.(pending) ?? (sentTo === undefined && sinceMs >= settings.retryIntervalMs / 4);
  }

  /** A message may be lost, so the first retry comes soon. The longer it takes, the likelier the node is still at work. */
  #timeoutMs({ sentTo, attempts, backoffFrom }: Pending): number {
    const msMax = this.timeoutMsMax;
    if (sentTo === this.#context.self) return msMax;
    return delayAfter(attempts - backoffFrom, { msMin: 4 * this.#context.settings.retryIntervalMs, msMax });
  }

  /** The longest wait for the answer to one forwarded attempt. */
  get timeoutMsMax(): number {
    return this.#context.settings.operationTimeoutMs / 3;
  }

  /** An operation that was never sent has failed, and so has a read. The outcome of all others is unknown. */
  #whyOverdue(pending: Pending, ttlMs: number): ConclaveError {
    const { attempts, declared } = pending;
    const known = isAtHost(declared) ? this.#agents.whyOverdue(pending, ttlMs) : this.#leaderRoute.whyUnsent(pending);
    if (known !== undefined) return known;
    // A node that knows no cluster has never sent anything to a leader.
    if (attempts === 0 && this.#context.out.cluster === '') return errors.notMember({});
    // For a read, a leader that does not answer, or that no majority confirms, counts as no leader.
    return attempts === 0 || declared.kind === 'query' ? errors.leaderUnknown({}) : unknownOutcome(pending, ttlMs);
  }
}

/**
 * The route to the leader, or to the node that an operation's declaration or consistency names. A command gets a serial
 * number in this node's session, and waits for its turn in `windows`.
 */
class LeaderRoute implements Route {
  readonly windows: CommandWindows<Pending>;
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #rpc: Rpc;
  /** The commands that have a serial number and no answer, by that number, lowest first. */
  readonly #numbered = new Map<number, Pending>();
  #serial = 0;

  constructor(context: Context, log: ReplicatedLog, rpc: Rpc) {
    this.#context = context;
    this.#log = log;
    this.#rpc = rpc;
    this.windows = new CommandWindows(context, (pending) => rpc.dispatch(pending), log.state.modules);
  }

  send(pending: Pending): void {
    const target = this.#targetOf(pending);
    if (target === undefined || this.#rpc.hops.to(target) === undefined) return;
    const operation = pending.operationAt(this.#context.nowMs);
    if (pending.declared.kind !== 'command') return this.#rpc.forward(pending, target, operation);
    // Until this node is a member, a second attempt could not be told from the first.
    const by = this.windows.admits(pending, target) ? this.#serialOf(pending) : undefined;
    if (by !== undefined) this.#rpc.forward(pending, target, operation, by);
  }

  #targetOf({ operation, declared: { kind, runsOn }, attempts }: Pending): NodeId | undefined {
    const consistency = kind === 'query' ? consistencyOf(operation) : undefined;
    const find = consistency === undefined ? this.#rpc.modules.targetOf(operation.type) : undefined;
    if (find !== undefined) return find(operation, attempts);
    const isLocal = consistency === undefined ? runsOn === 'self' : consistency === 'stale';
    return isLocal ? this.#context.self : leaderOf(this.#context, this.#log);
  }

  /** Numbers a command when it is first sent, in the session of that time. Undefined if this node has no session. */
  #serialOf(pending: Pending): Serial | undefined {
    if (pending.by === undefined) {
      const session = this.#session;
      if (session === undefined) return undefined;
      this.#serial += 1;
      pending.by = { session, serial: this.#serial };
      this.#numbered.set(this.#serial, pending);
    }
    const [lowest = pending.by.serial] = this.#numbered.keys();
    return { ...pending.by, lowest };
  }

  get #session(): string | undefined {
    return this.#log.state.sessionOf(this.#context.self, this.#context.start);
  }

  onOutcome(pending: Pending, answer: Outcome): void {
    this.#rpc.settle(pending, answer);
  }

  release(pending: Pending): void {
    this.windows.leave(pending);
    if (pending.by !== undefined) this.#numbered.delete(pending.by.serial);
  }

  tick(): void {
    // The answer may come seconds after the commit, as that to a deployment does.
    for (const pending of this.#numbered.values())
      if (pending.by && this.#log.state.sessions.isDone({ ...pending.by, lowest: 0 })) this.windows.confirmed(pending);
    this.windows.tick();
  }

  /** Why a command was never sent, although there is a leader. */
  whyUnsent(pending: Pending): ConclaveError | undefined {
    if (pending.attempts > 0 || pending.declared.kind !== 'command' || this.#log.leader === '') return undefined;
    const full = this.windows.whatIsFull(pending);
    if (full !== undefined) return errors.backlogFull(full);
    return this.#session === undefined ? errors.notMember({}) : undefined;
  }
}
