import type { Context } from '../../kernel/interface/context.ts';
import type { Done, Operation, Outcome } from '../../kernel/interface/operation.ts';
import { errorCodeOf } from '../../kernel/interface/span.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { isStranger } from '../../kernel/membership/strangers.ts';
import { type ConclaveError, errors, refusal } from '../../kernel/model/errors.ts';
import { type Caller, leaderOf, type Pending, type Route } from '../../kernel/rpc/route.ts';
import type { AgentRoutes, Rpc } from '../../kernel/rpc/rpc.ts';
import { consistencyOf } from '../../kernel/rpc/server.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { agentErrors } from '../model/errors.ts';
import { whySilent } from '../registry/availability.ts';
import { EntryNodes } from './entry-nodes.ts';
import { isUnsentTask, PendingTask, settleAtAgent, TaskRoute, type TaskRouteInit, unknownTask } from './task-route.ts';

export interface HostRouteInit extends TaskRouteInit {
  /** May create an unknown agent that an operation names. The error, returned if it does, has the operation sent again. */
  createOnUse(agent: string, operation: Operation): ConclaveError | undefined;
}

const refusedTasksMax = 4_096;

const agentOf = (operation: Operation): string => (operation as { agent: string }).agent;

/**
 * The route of calls about one agent: to the node that runs it, or to the leader if this node does not know the agent.
 * A task takes this route only to be relayed by the leader; usually `TaskRoute` sends it. On the node that gets a call,
 * this class answers for agents that are unknown there.
 */
export class HostRoute implements Route, AgentRoutes {
  readonly tasks: TaskRoute;
  readonly entryNodes: EntryNodes;
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #init: HostRouteInit;
  readonly #rpc: Rpc;
  /** The latest forwarded tasks that this node has refused with `agentUnknown`: their `sentBeforeMs`, by request id. */
  readonly #refusedTasks = new Map<string, number>();

  constructor(init: HostRouteInit, rpc: Rpc) {
    const { context, log, peers } = init;
    this.#context = context;
    this.#log = log;
    this.#init = init;
    this.#rpc = rpc;
    this.tasks = new TaskRoute(init, rpc);
    this.entryNodes = new EntryNodes(context, {
      peers: {
        reachable: () => peers.reachable().filter((node) => !isStranger(log, node)),
        isConnected: (node) => peers.isConnected(node),
      },
      hops: rpc.hops,
      alive: () => log.state.alive().map(({ node }) => node),
      here: (question) => this.tasks.waitingHere(question),
    });
  }

  /** Whether the log has an agent of that name, here or in another cluster. */
  isKnown(agent: string): boolean {
    const { agents, federation } = this.#log.state;
    return agents.has(agent) || federation.isAway(agent);
  }

  /** Whether the agent exists in this cluster according to the log, or a branch of it answers. */
  #exists(agent: string): boolean {
    return this.#log.state.agents.has(agent) || this.#init.autonomy.hostOf(agent) !== undefined;
  }

  /** The host of an agent or of its branch; the leader if this node does not know the agent. */
  hostOf(id: string): NodeId | undefined {
    const agent = this.#log.state.agents.get(id);
    return this.#init.autonomy.hostOf(id) ?? (agent ? agent.placement?.host : leaderOf(this.#context, this.#log));
  }

  // ---- at the entry node ----

  enter(request: string, operation: Operation, caller: Caller): boolean {
    if (operation.type === 'task') this.tasks.enter(request, operation, caller);
    return operation.type === 'task';
  }

  /**
   * Where this node cannot reach the host of a task, the leader may. But a host that was lost a moment ago will soon have
   * a successor, and not all of its tasks should go to the leader meanwhile.
   */
  routeOf(pending: Pending): Route {
    const { operation, route, sentMs, callers } = pending;
    if (operation.type !== 'task' || !this.#exists(operation.agent)) return this;
    const { self, nowMs } = this.#context;
    const host = this.#init.autonomy.hostOf(operation.agent) ?? this.tasks.placedHostOf(operation.agent);
    const isDirect =
      host === undefined ||
      host === self ||
      this.#init.peers.canReach(host) ||
      leaderOf(this.#context, this.#log) === self ||
      (route === this.tasks && nowMs - sentMs < this.#rpc.timeoutMsMax) ||
      callers.values().every(({ isRelayed }) => isRelayed);
    return isDirect ? this.tasks : this;
  }

  send(pending: Pending): void {
    const target = this.#targetOf(pending);
    if (target !== undefined && this.#rpc.hops.to(target) !== undefined)
      this.#rpc.forward(pending, target, pending.operationAt(this.#context.nowMs));
  }

  #targetOf({ operation, attempts }: Pending): NodeId | undefined {
    if (operation.type === 'task') return leaderOf(this.#context, this.#log);
    const find = this.#rpc.modules.targetOf(operation.type);
    return find === undefined ? this.hostOf(agentOf(operation)) : find(operation, attempts);
  }

  onOutcome(pending: Pending, answer: Outcome): void {
    settleAtAgent(this.#rpc, pending, answer);
  }

  onOtherAnswer(from: NodeId, request: string, outcome: Outcome | undefined): void {
    this.entryNodes.onAnswer(from, request, outcome);
  }

  whyOverdue(pending: Pending, ttlMs: number): ConclaveError | undefined {
    const { state, leader } = this.#log;
    const { operation, declared, attempts } = pending;
    const agent = agentOf(operation);
    const notReady = (why: string | undefined) => errors.agentNotReady({ agent, ...(why !== undefined && { why }) });
    const why = whySilent(state, agent);
    if (operation.type === 'task') {
      const wasForHost = pending.route === this.tasks || pending.hasLeftCluster;
      // Another caller may still have the task sent.
      if (wasForHost && isUnsentTask(pending) && pending.callers.size === 0) return notReady(why);
      const awaitsCreation = attempts > 0 && why !== undefined && !state.agents.has(agent);
      const what = `Task "${operation.task}" of agent "${agent}"`;
      if (wasForHost || awaitsCreation)
        return errors.deadlineExceeded({ what, ttlMs, ...(why !== undefined && { why }) });
    }
    const hasFailed = attempts === 0 ? leader !== '' && this.#context.out.cluster !== '' : !declared.changesAgent;
    return hasFailed ? notReady(pending.isHeld ? 'earlier tasks of the same key are not done yet' : why) : undefined;
  }

  /** Called when an agent was placed, became active, or was deleted. */
  onDecided(agent: string): void {
    for (const pending of this.tasks.pending()) if (pending.operation.agent === agent) this.#follow(pending);
    if (this.#log.state.agents.get(agent)?.active === undefined) return;
    // These were refused, or found no host, because the agent was not ready. No closed connection tells this node that a
    // host behind a broken link is gone.
    for (const pending of this.#rpc.pending()) {
      const { operation, declared, sentTo, via, route } = pending;
      if (agentOf(operation) !== agent || declared.kind === 'command') continue;
      pending.immediateRetries = 0;
      if ((sentTo === undefined || via !== undefined) && route !== this.tasks) this.#rpc.dispatch(pending);
    }
  }

  /** The task of an agent that the snapshot lacks is left to its next retry. */
  onSnapshotInstalled(): void {
    for (const pending of this.tasks.pending()) if (this.isKnown(pending.operation.agent)) this.#follow(pending);
  }

  #follow(pending: PendingTask): void {
    const rpc = this.#rpc;
    const { operation } = pending;
    if (rpc.modules.detour?.isRerouted(pending)) rpc.dispatch(pending);
    if (pending.route !== this.tasks || !rpc.isOpen(pending)) return;
    if (!this.isKnown(operation.agent)) {
      // Once the task was sent, it may have been done before. Otherwise the tick sends it to the leader: this node's
      // log may be behind, and another agent may have had the name since before the task came.
      if (pending.firstSentMs !== undefined) rpc.end(pending, refusal(unknownTask(operation)));
    } else if (pending.sentTo !== this.tasks.hostOf(operation)) rpc.dispatch(pending);
  }

  tick(): void {
    this.entryNodes.tick();
    this.tasks.tick();
  }

  // ---- at the node that gets the call ----

  /**
   * Drops the attempt of a task that arrives after a later one was refused, as from an older connection: the agent may
   * exist by now, while the client was told that nothing happened.
   */
  receive(operation: Operation, request: string, reply: Done): Done | undefined {
    if (operation.type !== 'task') return reply;
    const { sentBeforeMs = 0 } = operation;
    const refused = this.#refusedTasks;
    const isSuperseded = (): boolean => sentBeforeMs <= (refused.get(request) ?? -1);
    if (isSuperseded()) return undefined;
    return (outcome) => {
      if (errorCodeOf(outcome) === 'agentUnknown' && !isSuperseded()) {
        const [oldest = ''] = refused.set(request, sentBeforeMs).keys();
        if (refused.size > refusedTasksMax) refused.delete(oldest);
      }
      reply(outcome);
    };
  }

  /** Only the leader knows that an agent does not exist, and only while it leads: others may not have heard of it yet. */
  admits(operation: Operation, done: Done): boolean {
    const agent = agentOf(operation);
    const isQuery = this.#log.state.modules.declarationOf(operation).kind === 'query';
    if (isQuery ? consistencyOf(operation) !== undefined || this.isKnown(agent) : this.#exists(agent)) return true;
    const notReady = refusal(errors.agentNotReady({ agent }));
    // An agent that is yet to be created has no forks.
    const notYet = isQuery || operation.type === 'fork' ? undefined : this.#init.createOnUse(agent, operation);
    if (notYet !== undefined) done(refusal(notYet));
    else if (!this.#log.mayLead()) done(notReady);
    else
      this.#log.read((leads) =>
        done(leads && !this.isKnown(agent) ? refusal(agentErrors.agentUnknown({ agent })) : notReady),
      );
    return false;
  }
}
