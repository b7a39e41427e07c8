import type { Decision } from '../../../strategies/strategy.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Plan, PlanAsked } from '../model/plan.ts';
import { instead } from '../placement/placement.ts';
import type { Placer } from '../placement/placer.ts';
import { makePlan, type PlanInputs } from '../placement/plan-maker.ts';
import { withNewNeeds } from '../registry/group-apply.ts';
import { type BarredFor, drainObstacles } from './drain-progress.ts';
import type { MigrationController } from './migration-controller.ts';
import type { ReplicaBoard } from './replica-board.ts';

interface PlansInit {
  loads: LoadBoard;
  holders: ReplicaBoard;
  migrations: MigrationController;
  placer: Placer;
  isSilent(node: NodeId): boolean;
  /** Whether the node gets no new agents although it is reachable, because it is degraded. */
  isAvoided(node: NodeId): boolean;
  isLastResort: PlanInputs['isLastResort'];
  barredFor: BarredFor;
  moveCosts: PlanInputs['moveCosts'];
}

/**
 * PlanController makes plans on the leader, and begins the moves of an accepted plan, at most `drainMovesMax` at a
 * time.
 */
export class PlanController {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #init: PlansInit;

  constructor(context: Context, log: ReplicatedLog, init: PlansInit) {
    this.#context = context;
    this.#log = log;
    this.#init = init;
  }

  /** Makes a plan. Throws the `ConclaveError` that says why there can be none. */
  make(asked: PlanAsked): Plan {
    const { state, raft, leader } = this.#log;
    const { loads, holders, placer, isSilent, isAvoided, isLastResort, moveCosts } = this.#init;
    const { planner, remote } = placer;
    const bytesOf = (agent: Parameters<ReplicaBoard['of']>[0]) => holders.of(agent)?.holders.stateBytes;
    const { voters } = raft.configuration();
    const plan = makePlan(
      {
        state,
        loads,
        planner,
        remote,
        isSilent,
        isAvoided,
        isLastResort,
        moveCosts,
        bytesOf,
        voters,
      },
      asked,
    );
    if (asked.kind !== 'drain') return plan;
    return { ...plan, obstacles: drainObstacles(state, { leader, voters }, asked.node, plan.unplaced, isSilent) };
  }

  tick(): void {
    const { plannedMoves, agents } = this.#log.state;
    if (plannedMoves.size === 0) return;
    const { migrations, holders, isAvoided, barredFor } = this.#init;
    let moving = migrations.moving().filter((agent) => holders.movesAfter(agent) === undefined).length;
    for (const [id, { to, drains }] of plannedMoves) {
      if (moving >= this.#context.settings.drainMovesMax) return;
      const agent = agents.get(id);
      const isSettled = agent?.active !== undefined && agent.active.epoch === agent.placement?.epoch;
      if (!isSettled || agent.migration !== undefined || !migrations.mayBegin(id)) continue;
      moving += 1;
      if (isAvoided(to) || barredFor(agent).has(to)) this.#drop(agent);
      else if (drains) this.#drain(agent, to);
      else migrations.begin(agent, to, 'as planned', {});
    }
  }

  /**
   * Ends a planned move that must not be made, so that a drain can choose another node. The log forgets a planned move
   * when it refuses a move of the agent, and it refuses one to the agent's own host.
   */
  #drop(agent: AgentRecord): void {
    this.#init.migrations.begin(agent, agent.placement?.host ?? '', 'the planned node cannot take it', {});
  }

  /** An outdated agent moves by the current needs of its group if the planned node meets them, and else by its own. */
  #drain(agent: AgentRecord, to: NodeId): void {
    if (agent.group !== undefined && this.#log.isGroupChanging(agent.group.name)) return;
    const { migrations } = this.#init;
    const reason = 'its host is drained, as planned';
    const wanted = withNewNeeds(this.#log.state, agent);
    const decision = wanted && this.#decideFor(to, agent, wanted);
    if (wanted?.group === undefined || decision === undefined) migrations.begin(agent, to, reason, { drains: true });
    else migrations.begin(wanted, to, reason, { decision, drains: true, group: wanted.group.since });
  }

  /**
   * The decision for the planned node, if it can take an agent with other needs. A plan names no placement target, so that of
   * a remote agent is chosen again.
   */
  #decideFor(host: NodeId, agent: AgentRecord, wanted: AgentRecord): Decision | undefined {
    const { placer } = this.#init;
    placer.look();
    const decision = placer.decide(agent, { wanted, isWhole: true });
    return decision.ranked.some(({ node }) => node === host) ? instead(decision, host, 'as planned') : undefined;
  }
}
