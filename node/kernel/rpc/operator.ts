import type { Serial } from '../../../consensus/sessions.ts';
import { mixOf } from '../../../strategies/mix.ts';
import { strategies } from '../../../strategies/registry.ts';
import type { DeletionGuard } from '../../agents/controllers/deletion-guard.ts';
import type { Manager } from '../../agents/controllers/manager.ts';
import { lostText } from '../../agents/model/agent-loss.ts';
import { askedBefore } from '../../agents/model/asked-before.ts';
import { nodeCodeOf } from '../../agents/model/node-code.ts';
import type { PlanToApply } from '../../agents/model/plan.ts';
import { rolloutDefaults } from '../../agents/model/rollout.ts';
import { agentToPlace, whyNoDeployment } from '../../agents/placement/deployment.ts';
import { mayHaveRoom } from '../../agents/placement/placement.ts';
import { whyOutdated } from '../../agents/registry/plan-apply.ts';
import { mayGetRoom } from '../../agents/registry/preemption.ts';
import { CodeProposals, withKeptSource } from '../../agents/requests/code-proposals.ts';
import { groupView } from '../../agents/requests/group-views.ts';
import { moveAsked } from '../../agents/requests/move-asked.ts';
import { typeView } from '../../agents/requests/type-views.ts';
import type { Views } from '../../agents/requests/views.ts';
import { Removals } from '../../core/requests/access/removals.ts';
import { Registry } from '../../features/registrants/requests.ts';
import type { Context } from '../interface/context.ts';
import type { AgentView, Done, OperationOf, Outcome } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import type { Fitness } from '../membership/fitness.ts';
import { type ConclaveError, errors, refusal } from '../model/errors.ts';
import type { RequesterLine } from '../model/requester.ts';
import type { Result } from '../state/applied.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { Draft } from '../state/command.ts';
import type { NodeId } from '../wire/message.ts';
import { conclude } from './conclusion.ts';

interface Awaited {
  agents: string[];
  /** Each agent has to become active in an epoch above this one. */
  after: number;
  deadlineMs: number;
  done: () => void;
}

/**
 * Maximum number of nodes for which a refusal says why they cannot take an agent, since the refusal is kept in the log.
 */
const refusalsMax = 64;
const placedWithinMs = 2_000;
const movedWithinMs = 10_000;
const awaitedMax = 1_000;
const askersMax = 16;
/** Maximum number of agents for which an answer explains the placement: with many nodes, more would not fit a frame. */
const explainedMax = 32;

const unexplained = (view: AgentView): AgentView => ({ ...view, decision: undefined });

/**
 * Carries out on the leader what users command: deploy, delete, migrate, drain, groups, rollouts. Answers once the log
 * holds the decision. The decision that nothing is to be done is logged as well, so that a delayed copy of the command
 * can change nothing later.
 */
export class Operator {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #manager: Manager;
  readonly #views: Views;
  readonly #fitness: Fitness;
  readonly #guard: DeletionGuard;
  readonly codeProposals: CodeProposals;
  readonly removals: Removals;
  readonly registry: Registry;
  #waitingRequests: Awaited[] = [];
  /** Callbacks of the requests that wait for the end of a deleted agent. */
  readonly #deletionCallbacks = new Map<string, (() => void)[]>();

  constructor(
    context: Context,
    decisions: Decisions,
    manager: Manager,
    views: Views,
    fitness: Fitness,
    guard: DeletionGuard,
  ) {
    this.#guard = guard;
    this.#fitness = fitness;
    this.#context = context;
    this.#decisions = decisions;
    this.#manager = manager;
    this.#views = views;
    this.codeProposals = new CodeProposals(decisions);
    this.removals = new Removals(context, decisions, manager, fitness);
    this.registry = new Registry(decisions, manager);
  }

  get #state(): ClusterState {
    return this.#decisions.state;
  }

  /** Transfers the leadership. This is no command of the log, and repeating it does no harm. */
  handOver({ node }: OperationOf<'lead'>, requester?: RequesterLine): Outcome<'lead'> {
    return this.#fitness.handOver(node, requester);
  }

  deploy(operation: OperationOf<'deploy'>, by: Serial, done: Done<'deploy'>): void {
    const onResult = (result: Result): void => {
      if (!result.ok) return done(result);
      const { agents } = result;
      this.#await(agents, 0, placedWithinMs, () => {
        const views = agents.flatMap((agent) => this.#views.agent(agent) ?? []);
        done({ ok: true, result: { agents: views.length <= explainedMax ? views : views.map(unexplained) } });
      });
    };
    const refused = this.#whyNotDeploy(operation);
    if (refused !== undefined) return conclude(this.#decisions, refused, by, onResult);
    const { type: _, builtin, name, ...deployment } = this.#withKeptSource(operation);
    const draft = {
      ...deployment,
      kind: 'agentsCreate' as const,
      by,
      name: operation.count === 1 ? name : undefined,
      base: name ?? operation.agentType,
    };
    this.codeProposals.propose(draft, builtin === true, onResult);
  }

  #withKeptSource<O extends OperationOf<'deploy' | 'setGroup' | 'upgrade'>>(operation: O): O {
    return withKeptSource(this.#state, operation, this.#decisions.proposedDrafts());
  }

  #whyNotDeploy(operation: OperationOf<'deploy'>): ConclaveError | undefined {
    const before = askedBefore(this.#state.requests, operation);
    // The request is repeated: the log knows which agents it created.
    if (before !== undefined) return before.error;
    const why = whyNoDeployment(this.#state, operation);
    if (why !== undefined) return why;
    const wanted = agentToPlace(this.#state, operation);
    const decision = this.#manager.term.scheduler.preview(wanted);
    const mayPreempt = operation.preempts === true && mayGetRoom(this.#state, wanted);
    const mayWait = operation.together === true && mayHaveRoom(this.#state, wanted);
    if (decision.node !== undefined || mayPreempt || mayWait) return undefined;
    const refusals = (decision.containers ?? decision).rejected.slice(0, refusalsMax);
    return errors.agentUnplaceable({ agent: wanted.id, refusals, ...(wanted.remote && { remote: true }) });
  }

  deleteFork({ agent, fork, number }: OperationOf<'forkDelete'>, by: Serial, done: Done<'forkDelete'>): void {
    this.#decisions.propose({ kind: 'forkDelete', agent, branch: fork, number, by }, (result) =>
      done(result.ok ? { ok: true, result: { agent, fork } } : result),
    );
  }

  delete({ agent, force, along }: OperationOf<'delete'>, by: Serial, done: Done<'delete'>): void {
    const onResult = (result: Result): void => {
      const answer = () => done(result.ok ? { ok: true, result: { agent } } : result);
      const endIndex = this.#state.deletedAgents.get(agent)?.index;
      if (endIndex === undefined) return answer();
      // An earlier deletion may have removed the record. The name stays taken until the deleted agent is fenced.
      if (result.ok ? endIndex <= result.index : result.error.code === 'agentUnknown') this.#awaitGone(agent, answer);
      else answer();
    };
    // Another request has deleted the agent, which is not gone yet.
    if (this.#state.deletedAgents.has(agent) && !this.#state.agents.has(agent))
      conclude(this.#decisions, undefined, by, onResult);
    else this.#guard.propose({ kind: 'agentDelete', agent, by }, { force, along }, onResult);
  }

  /**
   * Waits for the end of a deleted agent. There is no time limit here, since each request has its own and can be
   * repeated.
   */
  #awaitGone(agent: string, done: () => void): void {
    const known = this.#deletionCallbacks.get(agent) ?? [];
    this.#deletionCallbacks.set(agent, [...known.slice(-askersMax), done]);
  }

  /** A snapshot has replaced a part of the log: agents that are no longer ending are gone. */
  onSnapshotInstalled(): void {
    for (const agent of [...this.#deletionCallbacks.keys()])
      if (!this.#state.deletedAgents.has(agent)) this.onGone(agent);
  }

  onGone(agent: string): void {
    const waiting = this.#deletionCallbacks.get(agent) ?? [];
    this.#deletionCallbacks.delete(agent);
    for (const done of waiting) done();
  }

  migrate(operation: OperationOf<'migrate'>, by: Serial, done: Done<'migrate'>): void {
    const { agent: id, wait, reason = 'moved by an operator' } = operation;
    const move = moveAsked(this.#state, operation);
    const { isThere = false, underWay = undefined } = 'to' in move ? move : {};
    const onResult = (result: Result): void => {
      if (!result.ok) return done(result);
      const since = underWay ?? result.index;
      const answer = () => done(this.#outcomeOfMove(id, since));
      if (isThere || wait === false) answer();
      else this.#await([id], since - 1, movedWithinMs, answer);
    };
    const end = (error?: ConclaveError): void => conclude(this.#decisions, error, by, onResult);
    if (!('to' in move)) return end(move);
    if (isThere || underWay !== undefined) return end();
    const refused = this.#manager.term.scheduler.migrate(move.agent, { to: move.to, reason }, by, onResult);
    if (refused !== undefined) end(refused);
  }

  cancelMigration(operation: OperationOf<'cancelMigration'>, by: Serial, done: Done<'cancelMigration'>): void {
    const { agent } = operation;
    this.#decisions.propose({ kind: 'migrationCancel', agent, by }, (result) =>
      done(result.ok ? this.#outcomeOfMove(agent, undefined) : result),
    );
  }

  setTopics({ agent, topics }: OperationOf<'setTopics'>, by: Serial, done: Done<'setTopics'>): void {
    const onResult = (result: Result): void => done(result.ok ? this.#outcomeOfMove(agent, undefined) : result);
    // The other side of the move may have the agent's record already, and would run it without these topics.
    const isSealed = this.#state.agents.get(agent)?.sealedFor !== undefined;
    if (isSealed && topics.length > 0) conclude(this.#decisions, errors.agentSealed({ agent }), by, onResult);
    else this.#decisions.propose({ kind: 'agentTopics', agent, topics, by }, onResult);
  }

  /** The outcome of the migration that began at a log index; without an index, the present view of the agent. */
  #outcomeOfMove(agent: string, since: number | undefined): Outcome<'migrate'> {
    const view = this.#views.agent(agent);
    // The agent was moved, and has been deleted since.
    if (view === undefined) return refusal(errors.outcomeUnknown({ what: 'migration' }));
    const end = view.migrationEnd;
    if (since === undefined || end?.since !== since) return { ok: true, result: { agent: view } };
    return refusal(errors.migrationFailed({ agent, reason: end.reason }));
  }

  /** Begins a drain. Answers at once; users query how far a drain has come. */
  drain({ node, deadlineMs }: OperationOf<'drain'>, by: Serial, done: Done<'drain'>): void {
    this.#decisions.propose({ kind: 'drainBegin', node, boot: undefined, deadlineMs, by }, (result) =>
      done(result.ok ? this.#outcomeOfDrain(node) : result),
    );
  }

  undrain({ node }: OperationOf<'undrain'>, by: Serial, done: Done<'undrain'>): void {
    // Only the log knows whether there is a drain to undo: an earlier command that begins one may still be on its way.
    this.#decisions.propose({ kind: 'drainUndo', node, by }, (result) => {
      // The log refuses to undo a drain that does not exist, which is a success for the user.
      const isUndone = result.ok || result.error.code === 'commandInvalid';
      done(isUndone ? this.#outcomeOfDrain(node) : result);
    });
  }

  #outcomeOfDrain(node: NodeId): Outcome<'drain'> {
    const view = this.#views.nodes().find(({ id }) => id === node);
    return view ? { ok: true, result: { node: view } } : refusal(errors.nodeUnknown({ node }));
  }

  /** Proposes to carry out a plan; the control loops of the leader then make the moves. */
  applyPlan(operation: OperationOf<'applyPlan'>, by: Serial, done: Done<'applyPlan'>): void {
    const { request, contentHash, version, drain: node, moves } = operation;
    const plan = { request, contentHash, version, moves };
    const onResult = (result: Result): void => {
      if (!result.ok) return done(result);
      const error = this.#whyNotTaken(plan);
      done(error ? refusal(error) : { ok: true, result: { index: result.index, moves: moves.length } });
    };
    // The log would take the moves of a repeated plan once, but begin its drain again, even after an undrain.
    if (this.#isRepeated(plan)) return conclude(this.#decisions, undefined, by, onResult);
    const draft =
      node === undefined
        ? { kind: 'planApply' as const, ...plan, by }
        : { kind: 'drainBegin' as const, node, boot: undefined, deadlineMs: undefined, plan, by };
    this.#decisions.propose(draft, onResult);
  }

  /** Whether the log has a request with this id, or a drain plan with it is on its way there. */
  #isRepeated({ request }: PlanToApply): boolean {
    if (request === undefined) return false;
    const isEarlier = (draft: Draft): boolean => draft.kind === 'drainBegin' && draft.plan?.request === request;
    return this.#state.requests.has(request) || this.#decisions.proposedDrafts().some(isEarlier);
  }

  /** Why a plan with a request id has not taken effect, once this request and all earlier ones are applied. */
  #whyNotTaken(plan: PlanToApply): ConclaveError | undefined {
    if (plan.request === undefined) return undefined;
    const before = askedBefore(this.#state.requests, plan);
    if (before !== undefined) return before.error;
    // The log does not remember a request that it refused.
    return whyOutdated(this.#state, plan.version) ?? errors.outcomeUnknown({ what: 'command' });
  }

  /** Declares a group. Answers once the log holds the command; users query what follows from it. */
  setGroup(operation: OperationOf<'setGroup'>, by: Serial, done: Done<'setGroup'>): void {
    const { type: _, source, builtin, force, along, ...spec } = this.#withKeptSource(operation);
    const { group, strategy } = spec;
    const onResult = (result: Result): void => done(result.ok ? this.#outcomeOfGroup(group) : result);
    if (mixOf(strategy, strategies) === undefined) {
      return conclude(
        this.#decisions,
        errors.strategyUnknown({ strategy, known: [...strategies.keys()] }),
        by,
        onResult,
      );
    }
    const draft = { kind: 'groupSet', ...spec, source, by } as const;
    this.#guard.propose(draft, { force, along }, onResult, (cleared, then) =>
      this.codeProposals.propose({ ...draft, cleared }, builtin === true, then),
    );
  }

  scaleGroup(operation: OperationOf<'scaleGroup'>, by: Serial, done: Done<'scaleGroup'>): void {
    const { group, replicas, ifReplicas } = operation;
    this.#guard.propose({ kind: 'groupScale', group, replicas, ifReplicas, by }, operation, (result) =>
      done(result.ok ? this.#outcomeOfGroup(group) : result),
    );
  }

  deleteGroup(operation: OperationOf<'deleteGroup'>, by: Serial, done: Done<'deleteGroup'>): void {
    const { group, ifReplicas } = operation;
    this.#guard.propose({ kind: 'groupDelete', group, ifReplicas, by }, operation, (result) =>
      done(result.ok ? { ok: true, result: { group } } : result),
    );
  }

  #outcomeOfGroup(group: string): Outcome<'setGroup'> {
    const record = this.#state.groups.get(group);
    // The command took effect, and another one has deleted the group since.
    if (record === undefined) return refusal(errors.outcomeUnknown({ what: 'command' }));
    return { ok: true, result: { group: groupView(this.#state, record) } };
  }

  /** Begins a rollout. Answers once the log holds the command; users query how far the rollout has come. */
  upgrade(operation: OperationOf<'upgrade'>, by: Serial, done: Done<'upgrade'>): void {
    const { type: _, agentType: type, ...order } = this.#withKeptSource(operation);
    const onResult = (result: Result): void => done(result.ok ? this.#outcomeOfRollout(type) : result);
    // Users' functions run apart from the agents of flows, so watching those agents would show nothing.
    const isWatched = nodeCodeOf(this.#state.types.get(type)?.source ?? '') === undefined;
    const { maxFailures = rolloutDefaults.maxFailures, settleMs = isWatched ? rolloutDefaults.settleMs : 1 } = order;
    this.#decisions.propose({ ...order, kind: 'rolloutBegin', type, maxFailures, settleMs, by }, onResult);
  }

  /** Rolls a rollout back. */
  cancelUpgrade({ agentType: type }: OperationOf<'cancelUpgrade'>, by: Serial, done: Done<'cancelUpgrade'>): void {
    this.#decisions.propose({ kind: 'rolloutTurn', type, reason: 'an operator cancelled it', by }, (result) =>
      done(result.ok ? this.#outcomeOfRollout(type) : result),
    );
  }

  #outcomeOfRollout(type: string): Outcome<'upgrade'> {
    const record = this.#state.types.get(type);
    if (record === undefined) return refusal(errors.typeUnknown({ type }));
    return { ok: true, result: { type: typeView(this.#state, record) } };
  }

  /**
   * Carries out an operator's decision to accept the loss of agent state, if the chosen replica is still as the operator
   * saw it. Answers once the log holds the decision.
   */
  recoverAgent(
    { agent: id, from, epoch, sequence }: OperationOf<'recoverAgent'>,
    by: Serial,
    done: Done<'recoverAgent'>,
  ): void {
    const { holders, lossDelay } = this.#manager.term;
    const agent = this.#decisions.state.agents.get(id);
    const refuse = (error: ConclaveError): void => {
      conclude(this.#decisions, error, by, (result) => {
        // An earlier attempt of the same command took effect, but its answer was lost.
        const loss = result.ok ? this.#decisions.state.agents.get(id)?.loss : undefined;
        if (loss !== undefined) done({ ok: true, result: { agent: id, ...loss, text: lostText(loss) } });
        else done(result.ok ? refusal(errors.outcomeUnknown({ what: 'recovery' })) : result);
      });
    };
    if (agent === undefined) return refuse(errors.agentUnknown({ agent: id }));
    const stuck = holders.stuck(agent);
    if (stuck === undefined || agent.active === undefined) return refuse(errors.agentNotStuck({ agent: id }));
    const chosen = from === undefined ? stuck.survivors[0] : stuck.survivors.find(({ node }) => node === from);
    if (chosen?.epoch !== epoch || chosen.sequence !== sequence) {
      const now = chosen === undefined ? 'none that answers' : `${chosen.epoch}:${chosen.sequence} at ${chosen.name}`;
      return refuse(errors.checkpointChanged({ agent: id, now }));
    }
    const { missing, last } = stuck;
    const lost = last?.epoch === epoch ? Math.max(0, last.sequence - sequence) : undefined;
    const known = last?.epoch === epoch ? { knownAgeMs: last.ageMs, idleMs: last.idleMs } : {};
    const step = { agent: id, active: agent.active.epoch, from: chosen.node, epoch, sequence };
    const draft = {
      kind: 'agentRecover' as const,
      ...step,
      missing: missing.map(({ node }) => node),
      lost,
      ...known,
      after: agent.loss?.index,
      by,
    };
    this.#decisions.propose(draft, (result) => {
      if (!result.ok) return done(result);
      const now = this.#decisions.state.agents.get(id);
      const waits = now && lossDelay.of(now);
      const text = waits === undefined ? lostText(draft) : `${lostText(draft)}; ${waits.text}`;
      const recovery = {
        agent: id,
        from: chosen.node,
        epoch,
        sequence,
        missing: draft.missing,
        lost,
        ...known,
        waits,
        text,
      };
      done({ ok: true, result: recovery });
    });
  }

  orderRebalance({ wish }: OperationOf<'orderRebalance'>, by: Serial, done: Done<'orderRebalance'>): void {
    this.#decisions.propose({ kind: 'rebalanceOrder', wish, by }, (result) =>
      done(result.ok ? { ok: true, result: this.#views.rebalance() } : result),
    );
  }

  reportEvent(operation: OperationOf<'reportEvent'>, by: Serial, done: Done<'reportEvent'>): void {
    const { event, text, details, firstMs, lastMs, count, start, numbers } = operation;
    const report = { event, text, details, firstMs, lastMs, count, start, numbers };
    this.#decisions.propose({ kind: 'eventReported', ...report, by }, (result) =>
      done(result.ok ? { ok: true, result: { event } } : result),
    );
  }

  #await(agents: string[], after: number, withinMs: number, done: () => void): void {
    const { nowMs, settings } = this.#context;
    // The node that asked gives up after its own time limit, which began with its first attempt.
    const deadlineMs = nowMs + Math.min(withinMs, (2 * settings.operationTimeoutMs) / 3);
    const awaited = { agents, after, deadlineMs, done };
    if (this.#waitingRequests.length >= awaitedMax || this.#isSettled(awaited)) done();
    else this.#waitingRequests.push(awaited);
  }

  #isSettled({ agents, after }: Awaited): boolean {
    return agents.every((id) => {
      const agent = this.#state.agents.get(id);
      // A migration that ended without a move is settled, too.
      if (agent === undefined || (agent.migrationEnd?.since ?? 0) > after) return true;
      const epoch = agent.active?.epoch ?? 0;
      return epoch > after || (agent.placement === undefined && agent.reason !== 'deployed');
    });
  }

  /** Answers the requests whose agents are settled by now, or whose time is up. */
  tick(): void {
    this.removals.tick();
    if (this.#waitingRequests.length === 0) return;
    const { nowMs } = this.#context;
    const ready = this.#waitingRequests.filter((awaited) => nowMs >= awaited.deadlineMs || this.#isSettled(awaited));
    if (ready.length === 0) return;
    this.#waitingRequests = this.#waitingRequests.filter((awaited) => !ready.includes(awaited));
    for (const { done } of ready) done();
  }
}
