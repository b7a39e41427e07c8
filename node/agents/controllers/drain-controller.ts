import type { Decision } from '../../../strategies/strategy.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { DeadMembers } from '../../kernel/membership/dead-members.ts';
import type { DrainView } from '../../kernel/model/node-status.ts';
import type { AgentRecord, ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import { areOnOneMachine, nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import type { AutonomyBoard } from '../branches/acting-manager.ts';
import type { Health } from '../placement/health.ts';
import { instead, isStranded } from '../placement/placement.ts';
import type { Placer } from '../placement/placer.ts';
import { byPriority } from '../registry/preemption.ts';
import { type BarredFor, drainsProgress, type Lacking, type Preview } from './drain-progress.ts';
import { byLastTimeout, type MigrationController } from './migration-controller.ts';
import type { ReplicaBoard } from './replica-board.ts';

/**
 * DrainStarts records when this node first saw each drain. Every node does so, so that a new leader keeps the deadline.
 */
export class DrainStarts {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #starts = new Map<NodeId, { since: number; atMs: number; stoppingBoot: number | undefined }>();

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  observe(): void {
    for (const node of this.#starts.keys()) if (!this.#state.isDraining(node)) this.#starts.delete(node);
    for (const { node, boot, drain } of this.#state.members.draining()) {
      const known = this.#starts.get(node);
      if (drain === undefined || known?.since === drain.since) continue;
      const stoppingBoot = drain.stopping ? boot : undefined;
      // An operator's drain does not extend a stop: the process exits at its own time limit.
      const isSameStop = drain.asked && drain.stopping && known?.stoppingBoot === boot;
      const atMs = isSameStop ? known.atMs : this.#context.nowMs;
      this.#starts.set(node, { since: drain.since, atMs, stoppingBoot });
    }
  }

  isOverdue(node: NodeId, deadlineMs: number | undefined): boolean {
    const { nowMs } = this.#context;
    return deadlineMs !== undefined && nowMs - (this.#starts.get(node)?.atMs ?? nowMs) >= deadlineMs;
  }
}

interface DrainParts {
  starts: DrainStarts;
  placer: Pick<Placer, 'preview'>;
  holders: ReplicaBoard;
  branches: Pick<AutonomyBoard, 'branchesAt'>;
  deadMembers: Pick<DeadMembers, 'isSilent' | 'mayBeSilent'>;
  barredFor: BarredFor;
  staysThroughStop(agent: AgentRecord, node: NodeId): boolean;
}

/**
 * DrainController decides that a drain is done or overdue, and that a node which was asked to stop may leave. The
 * agents and their state are moved by `scheduler.ts`, votes by `voter-changes.ts`, and the leadership by `fitness.ts`.
 */
export class DrainController {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #parts: DrainParts;

  constructor(context: Context, log: ReplicatedLog, parts: DrainParts) {
    this.#context = context;
    this.#log = log;
    this.#parts = parts;
  }

  /** Progress of the drains of these nodes, as far as this node knows. */
  progress(
    nodes: readonly NodeId[],
    isSilent = (node: NodeId) => this.#parts.deadMembers.isSilent(node),
  ): Map<NodeId, DrainView> {
    const { state, raft, leader } = this.#log;
    const { branches, holders, placer, barredFor, staysThroughStop } = this.#parts;
    const roles = { leader, voters: raft.configuration().voters };
    const branchesAt = (node: NodeId) => branches.branchesAt(node);
    const taskBefore = (agent: AgentRecord): string | undefined => holders.movesAfter(agent);
    // Hosts report the replicas of their agents only to the leader.
    const lacking: Lacking = (agent) => (leader === this.#context.self ? holders.lacking(agent) : []);
    const preview: Preview = (agent) => placer.preview(agent);
    const heard = { taskBefore, branchesAt, lacking, barredFor, staysThroughStop, isSilent };
    return drainsProgress(state, preview, roles, nodes, heard);
  }

  /** Proposes which drains are done or overdue, and which nodes may leave; runs on the leader. */
  tick(): void {
    this.#parts.starts.observe();
    const draining = this.#log.state.members.draining();
    const open = draining.filter(({ drain }) => drain?.done !== true).map(({ node }) => node);
    const progress = this.progress(open);
    // Draining a leader transfers the leadership, and the new leader cannot tell yet which members are unreachable.
    const ready = open.filter((node) => progress.get(node)?.waitsFor.length === 0);
    const atWorst = this.progress(ready, (node) => this.#parts.deadMembers.mayBeSilent(node));
    for (const [node, view] of atWorst) if (view.waitsFor.length > 0) progress.set(node, view);
    for (const member of draining) this.#decide(member, progress.get(member.node));
  }

  #decide({ node, boot, membership, drain }: Member, progress: DrainView | undefined): void {
    if (drain === undefined) return;
    const { since } = drain;
    if (progress !== undefined && progress.waitsFor.length === 0) {
      // A member that is being declared dead still counts as a replica, and may have the only other copy of a state.
      if (this.#log.countProposed('memberDead') > 0) return;
      const { kept } = progress;
      this.#log.proposeOnce('drainDone', `${node}/${since}`, { kind: 'drainDone', node, since, kept });
    } else if (
      progress !== undefined &&
      drain.overdue === undefined &&
      this.#parts.starts.isOverdue(node, drain.deadlineMs)
    ) {
      const { waitsFor } = progress;
      this.#log.proposeOnce('drainOverdue', `${node}/${since}`, { kind: 'drainOverdue', node, since, waitsFor });
    }
    if (!drain.stopping || membership !== 'alive' || !(drain.done || drain.overdue !== undefined)) return;
    this.#log.proposeOnce('memberLeft', `${node}/${boot}`, { kind: 'memberLeft', node, boot });
  }
}

/** Agents for which one tick looks for another node. */
const searchesMax = 8;

/**
 * DegradedNodeEvacuation moves agents away from degraded nodes, one at a time and by priority, as long as other nodes
 * can take them. Unlike a drain, this is not a decision in the log: each leader judges the nodes by itself, and no
 * operator has to cancel anything. The agents do not return by themselves.
 */
export class DegradedNodeEvacuation {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #health: Health;
  readonly #placer: Placer;
  readonly #migrations: MigrationController;
  /** Retry delays of agents that no other node could take. */
  readonly #stay = new Backoff({ msMin: 5_000, msMax: 60_000, calmMs: 120_000 });
  #nextMs = 0;

  constructor(context: Context, state: ClusterState, health: Health, placer: Placer, migrations: MigrationController) {
    this.#context = context;
    this.#state = state;
    this.#health = health;
    this.#placer = placer;
    this.#migrations = migrations;
  }

  /**
   * Begins the next move. The leader calls this after it has placed the agents without a node. `isBusy`: another
   * decision about the agent is in progress. `isHeldUp`: the agent's move waits for something that may take minutes.
   */
  tick(isBusy: (agent: string) => boolean, isHeldUp: (agent: AgentRecord) => boolean, barredFor: BarredFor): void {
    const { nowMs, settings } = this.#context;
    if (nowMs < this.#nextMs) return;
    const emptied = [...this.#health.avoided].filter((node) => this.#health.isEmptied(node));
    if (!emptied.some((node) => this.#state.isAlive(node))) return;
    this.#nextMs = nowMs + settings.emptyPauseMs;
    const there = this.#state.agents
      .on(emptied)
      .filter((agent) => this.#health.isEmptied(agent.active?.host ?? '') && this.#isForUs(agent) && !isHeldUp(agent));
    const isMoving = ({ id, placement, active, migration }: AgentRecord): boolean =>
      placement?.epoch !== active?.epoch || migration !== undefined || this.#migrations.isProposed(id);
    if (there.some(isMoving)) return;
    const ready = there.filter(
      ({ id }) => !isBusy(id) && this.#migrations.mayBegin(id) && this.#stay.isOver(id, nowMs),
    );
    for (const agent of byLastTimeout(byPriority(ready)).slice(0, searchesMax)) {
      const host = agent.active?.host ?? '';
      const decision = this.#decide(agent, host, barredFor(agent));
      if (decision?.node === undefined) {
        this.#stay.fail(agent.id, nowMs);
        continue;
      }
      const reason = `its host ${nameOf(this.#state, host)} is degraded`;
      return this.#migrations.begin(agent, decision.node, reason, { decision });
    }
  }

  /**
   * Chooses a better node. When load is the only problem, a node on the same machine is no better: the machine is
   * overloaded.
   */
  #decide(agent: AgentRecord, host: NodeId, barred: ReadonlySet<NodeId>): Decision | undefined {
    const decision = this.#placer.unlessBarred(agent, this.#placer.decide(agent), barred);
    const isBetter = (node: NodeId): boolean => !barred.has(node) && !areOnOneMachine(this.#state, [host, node]);
    if (decision?.node === undefined || !this.#health.isStarved(host) || isBetter(decision.node)) return decision;
    const other = this.#placer.decide(agent, { isWhole: true }).ranked.find(({ node }) => isBetter(node));
    return other && instead(decision, other.node, 'the others are on the overloaded machine');
  }

  /** Whether the agent runs on its host or is on its way to another, and no plan is about to move it. */
  #isForUs(agent: AgentRecord): boolean {
    const { id, placement, gaveWay, crashLoop } = agent;
    // An agent may wait for a node forever. A restored one has its first replica as `active.host` meanwhile.
    if (placement === undefined || isStranded(this.#state, agent)) return false;
    return gaveWay === undefined && crashLoop === undefined && !this.#state.plannedMoves.has(id);
  }
}
