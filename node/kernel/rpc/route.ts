import type { Serial } from '../../../consensus/sessions.ts';
import type { Context } from '../interface/context.ts';
import type { Done, Operation, Outcome } from '../interface/operation.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import type { Peers } from '../membership/peers.ts';
import type { ConclaveError } from '../model/errors.ts';
import type { RequesterLine } from '../model/requester.ts';
import type { OperationKind } from '../registry.ts';
import type { Message, MessageOf, NodeId, TraceContext } from '../wire/message.ts';

/** A request that waits for an outcome. */
export interface Caller {
  done: Done;
  /** Gets what a task reports before it is done, numbered from 1; a task that is started again begins at 1 again. */
  progress?: ((number: number, value: Uint8Array) => void) | undefined;
  ttlMs: number;
  deadlineMs: number;
  /** Another node passed the request on to this one. */
  isRelayed: boolean;
  trace: TraceContext | undefined;
  requester?: RequesterLine | undefined;
}

const unrouted: Route = { send: () => {}, onOutcome: () => {} };

/** An operation that has entered the cluster at this node, and has no outcome yet. */
export class Pending<O extends Operation = Operation> {
  readonly id: string;
  operation: O;
  readonly declared: OperationKind;
  /** Those of the first request. They travel beside the operation, and are no part of its content. */
  readonly trace: TraceContext | undefined;
  readonly requester: RequesterLine | undefined;
  /** By request id; each is answered once. Only a task can have more than one. */
  readonly callers: Map<string, Caller>;
  /** The latest deadline of all callers. */
  deadlineMs: number;
  /** No attempt may be sent, because earlier operations are ahead. */
  isHeld = false;
  /** Session and serial number of a command; the same for every attempt. */
  by: Omit<Serial, 'lowest'> | undefined;

  // The latest attempt.
  route = unrouted;
  /** The node whose answer is due. */
  sentTo: NodeId | undefined;
  /** The node that passed the attempt on, because the link to `sentTo` is broken. */
  via: NodeId | undefined;
  /** The other cluster to which a `Detour` sends the attempt, through `sentTo`. */
  cluster: string | undefined;
  sentMs = Number.NEGATIVE_INFINITY;
  sentBytes = 0;
  /** When the next attempt is due, unless the usual timeout ends earlier. */
  retryAtMs: number | undefined;

  // All attempts. While `attempts` is 0, the operation cannot have taken effect.
  attempts = 0;
  /** So many attempts, from the first on, are known never to have left the `Detour`. */
  dropped = 0;
  /** So many were answered with `agentNotReady`. */
  refused = 0;
  /** So many do not count for the backoff. */
  backoffFrom = 0;
  /** Retries without a pause, since the last decision about the operation's destination. */
  immediateRetries = 0;
  /** When the operation was first sent, by whatever node. */
  firstSentMs: number | undefined;
  hasLeftCluster = false;

  constructor(id: string, operation: O, declared: OperationKind, request: string, caller: Caller) {
    this.id = id;
    this.operation = operation;
    this.declared = declared;
    this.trace = caller.trace;
    this.requester = caller.requester;
    this.callers = new Map([[request, caller]]);
    this.deadlineMs = caller.deadlineMs;
  }

  /** Whether an attempt before the latest one may have arrived. */
  get wasSentBefore(): boolean {
    return this.attempts - this.dropped > 1;
  }

  /** The operation for an attempt, with what is left of its time limit. */
  operationAt(nowMs: number): O {
    const { operation, deadlineMs } = this;
    return 'ttlMs' in operation ? { ...operation, ttlMs: Math.max(1, Math.floor(deadlineMs - nowMs)) } : operation;
  }

  /** Frees what a route keeps for the operation. The returned function runs once the callers have their answers. */
  release?(): (() => void) | undefined;
}

/** One way from the entry node to the node that runs an operation. `Rpc` decides when to send, and a route where. */
export interface Route {
  /** Sends an attempt, ends the operation, or does nothing while there is no destination. */
  send(pending: Pending): void;
  /** Interprets the answer to a forwarded attempt; most end in `Rpc.settle`. */
  onOutcome(pending: Pending, answer: Outcome): void;
  /** The time limit for the answer to the latest attempt, in place of that of a forwarded one. */
  timeoutMs?(pending: Pending): number;
  /** Whether the next attempt is due before that limit. By default it is soon after a refusal. */
  isDue?(pending: Pending): boolean;
  /** Why waiting until the deadline would be in vain. */
  whyFutile?(pending: Pending): ConclaveError | undefined;
}

/** The route to the agents of other clusters. It is asked before each attempt, and comes before all other routes. */
export interface Detour extends Route {
  takes(operation: Operation): boolean;
  /** Whether the next attempt would go to another cluster, or through another node, than the latest one. */
  isRerouted(pending: Pending): boolean;
  /** Refuses an operation that cannot follow its agent to another cluster. */
  whyRefused(operation: Operation): ConclaveError | undefined;
  /** The name that an agent of another cluster has had here from the start; undefined for every other agent. */
  qualifiedName(agent: string): string | undefined;
  /** Called when the log names another node for the link to the cluster with this id. */
  onLinked(id: string): void;
  /** Whether agents may move between this cluster and another one. */
  isInUse(): boolean;
}

/** This node while it may lead, or else the leader that it knows. */
export const leaderOf = ({ self }: Pick<Context, 'self'>, log: ReplicatedLog): NodeId | undefined =>
  log.mayLead() ? self : log.leader || undefined;

/** A node that is out of reach for a shorter time has probably died or restarted, and the leader would not reach it either. */
const brokenAfterMs = 1_000;

/** The message that carries a request or an answer to `target`, if it is sent to `hop`. */
export const routedMessage = (
  message: Extract<Message, { type: 'forward' | 'answer' }>,
  target: NodeId,
  hop: NodeId,
): Message => (hop === target ? message : { type: 'routed', body: { target, [message.type]: message.body } });

/**
 * Finds the way around a broken link between two followers. The leader passes each message on and keeps nothing, so the
 * entry node learns of no loss behind the leader: it repeats the request after a timeout.
 */
export class Hops {
  readonly #context: Context;
  readonly #log: Pick<ReplicatedLog, 'leader' | 'state'>;
  readonly #peers: Pick<Peers, 'canReach' | 'lostForMs' | 'unreached'>;

  constructor(context: Context, log: ReplicatedLog, peers: Peers) {
    this.#context = context;
    this.#log = log;
    this.#peers = peers;
  }

  /** The next hop to a node: that node if it is in reach, or else the leader. Undefined if there is no way. */
  to(node: NodeId): NodeId | undefined {
    const { self } = this.#context;
    if (node === self || this.#peers.canReach(node)) return node;
    this.#peers.unreached.onNeeded(node);
    const { leader, state } = this.#log;
    if (leader === self || !this.#peers.canReach(leader)) return undefined;
    return state.isAlive(node) && this.#peers.lostForMs(node) >= brokenAfterMs ? leader : undefined;
  }

  /** Passes a message of another node on to its target. */
  passOn(origin: NodeId, routed: MessageOf<'routed'>): void {
    if (this.#peers.canReach(routed.target))
      this.#context.out.sendUrgent(routed.target, { type: 'routed', body: { ...routed, origin } });
  }
}
