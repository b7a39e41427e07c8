import type { Decision } from '../../../strategies/strategy.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import { areOnOneMachine } from '../../kernel/state/shared-machine.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import type { Health } from '../placement/health.ts';
import { instead, isStranded } from '../placement/placement.ts';
import type { Placer } from '../placement/placer.ts';
import { byPriority } from '../registry/priority.ts';
import type { BarredFor } from './drain-progress.ts';
import { byLastTimeout, type MigrationController } from './migration-controller.ts';

/** Agents for which one tick looks for another node. */
const triesMax = 8;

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
   * decision about the agent is under way. `isHeldUp`: the agent's move waits for something that may take minutes.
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
    for (const agent of byLastTimeout(byPriority(ready)).slice(0, triesMax)) {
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
    // An agent may wait for a node for ever. A restored one has its first holder as `active.host` meanwhile.
    if (placement === undefined || isStranded(this.#state, agent)) return false;
    return gaveWay === undefined && crashLoop === undefined && !this.#state.plannedMoves.has(id);
  }
}
