import type { Serial } from '../../../consensus/sessions.ts';
import { rejectedText, whyNone } from '../../../strategies/rejections.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { type ConclaveError } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { isTransientRefusal, type Result } from '../../kernel/state/applied.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { Backoff, delayAfter } from '../../lib/backoff.ts';
import { agentErrors } from '../model/errors.ts';
import { type Migration, targetIsFull } from '../model/migration.ts';
import { keptReason } from '../placement/explanation.ts';
import { brief } from '../placement/placement.ts';
import type { Placer } from '../placement/placer.ts';
import type { TargetWish } from '../placement/remote-placer.ts';
import { targetName } from '../registry/remote-placement.ts';
import { versionPlaced } from '../registry/type-version.ts';
import type { TaskBefore } from './drain-progress.ts';

/** Options of a new move. */
interface Beginning {
  asked?: { by: Serial; done: (result: Result) => void };
  /** Version of the agent's code that the agent is to run on its current host. */
  version?: number;
  /** The decision that chose the target. */
  decision?: Decision;
  /** The move is part of a rebalance. */
  rebalances?: true;
  /** The only purpose of the move is to leave a node that is drained or stops. */
  drains?: true;
  /** The move serves the new needs of the agent's group: `since` of their declaration. */
  group?: number;
  /** Called when the log refuses the move, so that the caller does not try it again at once. */
  refused?: () => void;
}

/** A move that an operator asks for: to a node, or to another placement target. */
export interface MoveOrder {
  to: NodeId | TargetWish;
  reason: string;
}

/** What the leader knows of the nodes and tasks that a move waits for. */
interface MoveView {
  /** Whether a node is dead, or does not answer this leader. */
  isSilent(node: NodeId): boolean;
  /** The nodes to which a node has no connection. */
  apartFrom(node: NodeId): ReadonlySet<NodeId>;
  /** The task that has to end before an agent can be switched over to its prepared target. */
  taskBefore: TaskBefore;
  /** See `ReplicaBoard.copyProgress`. */
  copyProgress(agent: AgentRecord): number;
  /** The replicas that the agent is to have on its target. */
  replicasOn(agent: AgentRecord, host: NodeId): NodeId[];
  /** Hears that the target of a move has no capacity for the agent's state, so that the next move has another one. */
  onTargetFull(target: NodeId, stateBytes: number): void;
}

interface FollowedMove {
  since: number;
  /** When the move was last looked at. */
  atMs: number;
  /** See `#stalledMs`. */
  stalledMs: number;
  copyProgress: number;
}

/**
 * MigrationController carries out planned moves, on the leader. It begins them, switches the placement over once the
 * host reports that the target is prepared, and ends moves that cannot succeed. Everything else is in the log, so the
 * next leader continues them.
 */
export class MigrationController {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #placer: Placer;
  readonly #view: MoveView;
  /** Moves that this node has seen since it became the leader. */
  readonly #followedMoves = new Map<string, FollowedMove>();
  /**
   * How often moves of an agent timed out. The timeout doubles each time, so that a target is prepared some day, even
   * on a slow network.
   */
  readonly #timeouts = new Map<string, number>();
  /**
   * Delay before the next move of an agent whose last move failed. Moves that an operator asks for do not wait. A series
   * outlasts the longest timeout of a move.
   */
  readonly #pauses = new Backoff({ msMin: 1_000, msMax: 60_000, calmMs: 1_800_000 });

  constructor(context: Context, log: ReplicatedLog, placer: Placer, view: MoveView) {
    this.#context = context;
    this.#log = log;
    this.#placer = placer;
    this.#view = view;
  }

  /** Whether a decision about a move of the agent is proposed but not applied. */
  isProposed(agent: string): boolean {
    return this.#log.isProposed('migration', agent);
  }

  /** The agents with a move in the log, or with a decision about a move on its way there. */
  moving(): AgentRecord[] {
    const { agents } = this.#log.state;
    const begun = agents.unsettled().flatMap(({ id, migration }) => (migration === undefined ? [] : [id]));
    return agents.named(begun, this.#log.proposed('migration'));
  }

  /** Whether a move of the agent that no operator asked for may begin now. None may while a plan is proposed. */
  mayBegin(agent: string): boolean {
    return !this.#log.isPlanProposed() && !this.isHeldBack(agent);
  }

  /** Whether a move of the agent is proposed, or its last one has failed a moment ago. */
  isHeldBack(agent: string): boolean {
    return this.isProposed(agent) || !this.#pauses.isOver(agent, this.#context.nowMs);
  }

  begin(agent: AgentRecord, target: NodeId, reason: string, beginning: Beginning): void {
    const { asked, version, decision, rebalances, drains, group, refused } = beginning;
    const boot = this.#log.state.members.get(target)?.boot ?? 0;
    const after = agent.placement?.epoch ?? 0;
    const registrant = decision?.containers?.node ?? agent.placement?.registrant;
    const what = {
      after,
      target,
      boot,
      ...(registrant !== undefined && { registrant }),
      reason,
      version,
      ...(decision && { decision: brief(decision) }),
    };
    const why = {
      ...(rebalances && { rebalances }),
      ...(drains && { drains }),
      ...(group !== undefined && { group }),
    };
    const draft: Draft = { kind: 'migrationBegin', agent: agent.id, ...what, ...why };
    this.#placer.expect(agent, target, registrant);
    this.#propose(agent.id, { ...draft, ...(asked && { by: asked.by }) }, (result) => {
      if (!result.ok && !isTransientRefusal(result)) refused?.();
      asked?.done(result);
    });
  }

  /** Begins to move a remote agent to another placement target, or returns why not. */
  toOtherTarget(agent: AgentRecord, wish: TargetWish, reason: string, beginning: Beginning): string | undefined {
    this.#placer.look();
    const decision = this.#placer.decide(agent, { wish });
    if (decision.node !== undefined) {
      const ordered = beginning.asked !== undefined && 'only' in wish && { ordered: true };
      return void this.begin(agent, decision.node, reason, { ...beginning, decision: { ...decision, ...ordered } });
    }
    const { rejected = [] } = decision.containers ?? {};
    const named = 'only' in wish ? rejected.find(({ node }) => node === wish.only) : undefined;
    if (named !== undefined) return `container ${named.name} ${named.reason}`;
    return `no other container can take it: ${whyNone(decision, limits.refusersToldMax)}`;
  }

  /** Moves an agent to where an operator wants it, or returns why not. */
  order(
    agent: AgentRecord,
    { to: target, reason }: MoveOrder,
    asked: Required<Beginning>['asked'],
  ): ConclaveError | undefined {
    const { state } = this.#log;
    const isMoving = agent.migration !== undefined || agent.active?.epoch !== agent.placement?.epoch;
    if (isMoving || this.isProposed(agent.id)) return agentErrors.agentBusyMoving({ agent: agent.id });
    if (typeof target !== 'string') {
      const why = this.toOtherTarget(agent, target, reason, { asked });
      return why === undefined ? undefined : agentErrors.containerNotEligible({ agent: agent.id, reason: why });
    }
    // The operator asks for another host only, so a remote agent keeps its placement target.
    const registrant = agent.placement?.registrant;
    const decision = this.#placer.preview(agent, registrant === undefined ? undefined : { only: registrant });
    const refused = decision.rejected.find((rejected) => rejected.node === target);
    if (refused !== undefined || !state.isAlive(target)) {
      const node = nameOf(state, target);
      return agentErrors.nodeNotEligible({ node, reason: refused ? rejectedText(refused) : 'is not alive' });
    }
    if (this.#view.apartFrom(target).has(agent.placement?.host ?? ''))
      return agentErrors.nodeNotEligible({
        node: nameOf(state, target),
        reason: "has no connection to the agent's host",
      });
    this.begin(agent, target, reason, {
      asked,
      decision: { ...decision, node: target, ordered: true },
    });
    return undefined;
  }

  /** Ends the planned move, because the agent is placed again for another reason. */
  abandon({ id, migration }: AgentRecord, reason: string): void {
    if (migration !== undefined && !this.isProposed(id)) this.#fail(id, migration, reason);
  }

  /** The host of an agent reports that the target is prepared, or why it cannot be. */
  onPrepared(from: NodeId, { agent: id, since, bytes, reason }: MessageOf<'prepared'>): void {
    const agent = this.#log.state.agents.get(id);
    const migration = agent?.migration;
    if (agent?.placement?.host !== from || migration?.since !== since || migration.epoch !== undefined) return;
    if (!this.#log.mayLead() || this.isProposed(id)) return;
    if (reason === targetIsFull) this.#view.onTargetFull(migration.target, bytes);
    if (reason !== '') this.#fail(agent.id, migration, reason, true);
    else this.#switch(agent, migration, bytes);
  }

  #switch(agent: AgentRecord, migration: Migration, bytes: number): void {
    const { since, target: host, boot, reason, preparedBytes, version, decision: begunWith } = migration;
    const { state } = this.#log;
    const holders = this.#view.replicasOn(agent, host);
    const after = agent.placement?.epoch ?? 0;
    if (preparedBytes === undefined) {
      this.#log.propose({ kind: 'migrationPrepared', agent: agent.id, since, bytes });
    }
    // This is the decision from the beginning of the move. An upgrade moves nothing, so the agent keeps its last
    // decision.
    const known = begunWith ?? (version === undefined ? undefined : agent.decision);
    const summary = known ?? brief({ ...this.#placer.preview(agent), node: host });
    const { registrant } = migration;
    const where = { host, boot, holders, ...(registrant !== undefined && { registrant }) };
    const what = { after, ...where, reason, ...keptReason(state, agent, where), decision: summary, migration: since };
    const draft = { kind: 'agentPlace' as const, agent: agent.id, ...what, ...versionPlaced(agent, { version }) };
    this.#propose(agent.id, draft, (result) => {
      if (isTransientRefusal(result)) return;
      if (result.ok) this.forget(agent.id);
      // After another decision or the loss of a replica, the switch is retried. Any other refusal would repeat forever.
      else if (state.agents.get(agent.id)?.placement?.epoch === after && holders.every((node) => state.isAlive(node)))
        this.#fail(agent.id, migration, result.error.message);
    });
  }

  /** Forgets the failed moves of an agent. */
  forget(agent: string): void {
    this.#pauses.forget(agent);
    this.#timeouts.delete(agent);
  }

  #fail(agent: string, { since }: Migration, why: string, blame = false): void {
    const reason = why.slice(0, limits.reasonLengthMax);
    this.#propose(agent, { kind: 'migrationFail', agent, since, reason, ...(blame && { blame }) }, (result) => {
      // The proposal is repeated, and the move has still failed only once.
      if (isTransientRefusal(result)) return;
      this.#pauses.fail(agent, this.#context.nowMs);
      if (why === tooLate) this.#timeouts.set(agent, (this.#timeouts.get(agent) ?? 0) + 1);
    });
  }

  #propose(agent: string, draft: Draft, done?: (result: Result) => void): void {
    this.#log.proposeOnce('migration', agent, draft, (result) => {
      this.#placer.arrived(agent);
      done?.(result);
    });
  }

  /** Ends moves that cannot succeed any more. */
  tick(): void {
    const { migrationTimeoutMs } = this.#context.settings;
    const timeout = { msMin: migrationTimeoutMs, msMax: 16 * migrationTimeoutMs };
    const { agents } = this.#log.state;
    for (const [id, { since }] of this.#followedMoves)
      if (agents.get(id)?.migration?.since !== since) this.#followedMoves.delete(id);
    for (const id of [...this.#pauses.names(), ...this.#timeouts.keys()]) {
      const agent = agents.get(id);
      if (agent === undefined || (agent.migration === undefined && agent.migrationEnd === undefined)) {
        this.forget(id);
      }
    }
    for (const agent of agents.unsettled()) {
      const { id, migration } = agent;
      // After the switch, the move is a recovery like any other, which `Manager` brings to its end.
      if (migration === undefined || migration.epoch !== undefined) continue;
      const timeouts = this.#timeouts.get(id) ?? 0;
      const isLate = this.#stalledMs(agent, migration) >= delayAfter(timeouts + 1, timeout);
      if (this.isProposed(id)) continue;
      const reason = this.#whyLost(agent, migration) ?? (isLate ? tooLate : undefined);
      if (reason !== undefined) this.#fail(id, migration, reason);
    }
  }

  /**
   * The time since a move began or a copy of its rows last got on, ms. The time in which it waits for a task does not
   * count, since that may take minutes.
   */
  #stalledMs(agent: AgentRecord, { since }: Migration): number {
    const { nowMs } = this.#context;
    const copyProgress = this.#view.copyProgress(agent);
    const move = this.#followedMoves.getOrInsert(agent.id, { since, atMs: nowMs, stalledMs: 0, copyProgress });
    if (copyProgress > move.copyProgress) move.stalledMs = 0;
    else if (this.#view.taskBefore(agent) === undefined) move.stalledMs += nowMs - move.atMs;
    Object.assign(move, { atMs: nowMs, copyProgress });
    return move.stalledMs;
  }

  #whyLost({ placement }: AgentRecord, { target, boot, version, registrant }: Migration): string | undefined {
    const { state } = this.#log;
    if (registrant !== undefined && state.placementTargets.get(registrant)?.state !== 'active')
      return `container ${targetName(state, registrant)} is no longer active`;
    const member = state.members.get(target);
    const name = member?.profile.name ?? target;
    if (member?.membership !== 'alive') return `${name} died`;
    if (member.boot !== boot) return `${name} started again`;
    if (member.drain !== undefined && version === undefined) return `${name} is to be drained`;
    if (this.#view.apartFrom(target).has(placement?.host ?? '')) return `${name} has no connection to its host`;
    return this.#view.isSilent(target) ? `${name} does not answer` : undefined;
  }
}

/** The reason of a move or an upgrade that timed out. */
export const tooLate = 'its target was not prepared in time';

const timedOutAt = ({ migrationEnd }: AgentRecord): number =>
  migrationEnd?.reason === tooLate ? migrationEnd.since : 0;

/**
 * The agents in their order, but those whose last move timed out at the end, where they take turns. Where agents move
 * one at a time, such an agent would hold up the others again, each time for twice as long.
 */
export const byLastTimeout = (agents: readonly AgentRecord[]): AgentRecord[] =>
  agents.toSorted((a, b) => timedOutAt(a) - timedOutAt(b));
