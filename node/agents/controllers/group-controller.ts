import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { limits } from '../../kernel/model/settings.ts';
import { isTransientRefusal } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { Backoff } from '../../lib/backoff.ts';
import { agentSpecOf, type GroupRecord } from '../model/agent-spec.ts';
import { isKnownToWait } from '../placement/explanation.ts';
import type { LastResort } from '../placement/last-resort.ts';
import { needToPlace, type Placer } from '../placement/placer.ts';
import { isClusterPaused } from '../registry/availability.ts';
import { capacityForAgents } from '../registry/cluster-limits.ts';
import { needsFor, whyNotHere } from '../registry/group-apply.ts';
import type { BarredFor } from './drain-progress.ts';
import { byLastTimeout, type MigrationController } from './migration-controller.ts';

/** Decisions about agents of a group that may be on their way to the log at the same time. */
const inFlightMax = 64;
/**
 * Agents of a group for which one tick looks for another node, since each search takes a while. The next tick continues
 * with agents that were not tried yet.
 */
const searchesMax = 16;
const pauseLimits = { msMin: 1_000, msMax: 30_000, calmMs: 60_000 };

interface GroupsInit {
  placer: Placer;
  lastResort: Pick<LastResort, 'find'>;
  migrations: MigrationController;
  barredFor: BarredFor;
}

/**
 * GroupController keeps groups as they are declared, on the leader. It creates missing agents, deletes surplus agents
 * (the youngest first), and moves agents whose host does not meet the group's new needs. The state machine counts the
 * agents again when it applies these commands.
 */
export class GroupController {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #placer: Placer;
  readonly #lastResort: GroupsInit['lastResort'];
  readonly #migrations: MigrationController;
  readonly #barredFor: BarredFor;
  /** Retry delays of groups and agents whose proposal was refused. */
  readonly #pauses = new Backoff(pauseLimits);
  /** Retry delays of agents that found no node, and the time of the last such search. */
  readonly #searchPauses = new Backoff(pauseLimits);
  #missedMs = 0;
  #membersVersion = -1;

  constructor(context: Context, log: ReplicatedLog, { placer, lastResort, migrations, barredFor }: GroupsInit) {
    this.#context = context;
    this.#log = log;
    this.#placer = placer;
    this.#lastResort = lastResort;
    this.#migrations = migrations;
    this.#barredFor = barredFor;
  }

  tick(): void {
    // A node that has joined or returned may be the one that was searched for.
    const { members, agents } = this.#log.state;
    if (members.version !== this.#membersVersion) {
      this.#membersVersion = members.version;
      this.#pauses.clear();
      this.#searchPauses.clear();
      agents.forget(this);
    }
    // An agent that was deleted or has moved may have left capacity. Searches that are in progress come first, so that
    // frequent changes do not keep the last agents of a large group from being tried.
    const isResting = this.#context.nowMs >= this.#missedMs + pauseLimits.msMin;
    if (isResting && agents.takeChanges(this)?.size !== 0) this.#searchPauses.clear();
    // A group would fill the places of agents that are still to be restored with new ones.
    if (this.#log.state.pause.whyIncomplete() !== undefined) return;
    for (const group of this.#log.state.groups.values()) this.#correct(group);
  }

  #correct(group: GroupRecord): void {
    // The state machine would accept agents with the earlier partition policy, and the deletion of any surplus agent.
    if (this.#log.isGroupChanging(group.group)) return;
    const { agents } = this.#log.state;
    const missing = group.replicas - agents.countOfGroup(group.group);
    if (missing > 0) this.#create(group, missing);
    else if (missing < 0) {
      // Agents whose deletion is proposed still count here: without them, the next youngest would be deleted as well.
      const surplus = agents.ofGroup(group.group).slice(missing).slice(-inFlightMax);
      // The log refuses the last deletions if a user has deleted agents meanwhile, so the youngest come first.
      for (const { id } of surplus.reverse()) {
        if (!this.#pauses.isOver(id, this.#context.nowMs)) break;
        this.#propose(id, { kind: 'agentDelete', agent: id, surplusOf: group.group });
      }
    } else if (group.isLeaving === true) this.#forget(group);
    else if (agents.countDeclaredAt(group.since) < group.replicas) this.#renew(group, agents.ofGroup(group.group));
  }

  /** A deleted group ends with the deletion of its last agent, but not if a restore has replaced that agent. */
  #forget({ group }: GroupRecord): void {
    const { state, raft } = this.#log;
    // An entry that is not applied yet may declare the group anew, and the command would delete that one.
    if (state.raftIndex === raft.lastIndex) this.#propose(group, { kind: 'groupDelete', group });
  }

  #create(group: GroupRecord, missing: number): void {
    const { state } = this.#log;
    const count = Math.min(missing, capacityForAgents(state), limits.deployCountMax);
    // A deleted agent is created again under its old name, which is free in a moment.
    if (count <= 0 || isClusterPaused(state) || hasNameEnding(state, group)) return;
    this.#propose(group.group, {
      ...agentSpecOf(group),
      kind: 'agentsCreate',
      name: undefined,
      base: group.group,
      count,
      group: { name: group.group, since: group.since },
    });
  }

  /**
   * Updates agents that have the group's earlier needs: an agent whose host meets the new needs adopts them there, the
   * others move one after the other. An agent that has lost its host adopts them only if they give it a node.
   */
  #renew(group: GroupRecord, agents: readonly AgentRecord[]): void {
    const { state } = this.#log;
    const outdated = agents.filter((agent) => agent.group?.since !== group.since);
    let isMoving = outdated.some(({ id, migration }) => migration !== undefined || this.#migrations.isProposed(id));
    let inFlight = this.#log.countProposed('group');
    let searches = 0;
    const expected: string[] = [];
    if (outdated.some((agent) => hasLostHost(state, agent))) this.#placer.look();
    for (const agent of byLastTimeout(outdated)) {
      if (inFlight >= inFlightMax) break;
      if (this.#log.isProposed('group', agent.id)) continue;
      if (whyNotHere(state, agent, group) === undefined) {
        if (hasLostHost(state, agent)) {
          if (!this.#expectByNewNeeds(group, agent)) continue;
          expected.push(agent.id);
        }
        inFlight += 1;
        this.#propose(agent.id, { kind: 'groupAdopt', agent: agent.id, since: group.since, mayDrain: true });
      } else if (!isMoving && searches < searchesMax && this.#isReady(group, agent)) {
        searches += 1;
        isMoving = this.#move(group, agent);
      }
    }
    for (const id of expected) this.#placer.arrived(id);
  }

  /**
   * Whether an agent without a host may give up its earlier needs, by which it could run again. The capacity that it
   * finds is reserved, so that the next agent does not count on it.
   */
  #expectByNewNeeds(group: GroupRecord, agent: AgentRecord): boolean {
    if (this.#placer.isExpected(agent.id)) return false;
    const { state } = this.#log;
    const wanted = { ...agent, ...needsFor(state, agent, group) };
    if (needToPlace(wanted) === needToPlace(agent)) return true;
    const decision = this.#placer.decideInTurn(agent, state.placementCount, wanted);
    if (decision.node !== undefined) {
      this.#placer.expect(wanted, decision.node, decision.containers?.node);
      return true;
    }
    // A healthy node that meets the earlier needs is better than a preemption or a degraded node.
    if (!isKnownToWait(agent)) return false;
    return this.#lastResort.find(agent, decision, state.placementCount, wanted).decision.node !== undefined;
  }

  /** Whether the agent is active, is in no plan, and was not tried without success a moment ago. */
  #isReady(group: GroupRecord, { id, placement, active }: AgentRecord): boolean {
    const { state } = this.#log;
    if (placement === undefined || active?.epoch !== placement.epoch || !state.stands(placement)) return false;
    if (state.plannedMoves.has(id) || !this.#migrations.mayBegin(id)) return false;
    const { nowMs } = this.#context;
    const name = searchName(group, id);
    return this.#pauses.isOver(name, nowMs) && this.#searchPauses.isOver(name, nowMs);
  }

  #move(group: GroupRecord, agent: AgentRecord): boolean {
    const { state } = this.#log;
    const wanted = { ...agent, ...needsFor(state, agent, group) };
    this.#placer.look();
    const best = this.#placer.decide(agent, { wanted });
    const decision = this.#placer.unlessBarred(agent, best, this.#barredFor(agent), wanted);
    const name = searchName(group, agent.id);
    const refused = (): void => this.#pauses.fail(name, this.#context.nowMs);
    const { host, registrant } = agent.placement ?? {};
    if (decision?.node === undefined || (decision.node === host && decision.containers?.node === registrant)) {
      this.#missedMs = this.#context.nowMs;
      this.#searchPauses.fail(name, this.#missedMs);
      return false;
    }
    const reason = `the requirements of group ${group.group} have changed`;
    this.#migrations.begin(wanted, decision.node, reason, { decision, group: group.since, refused });
    return true;
  }

  /** `name`: the group or the agent that the command is about. */
  #propose(name: string, draft: Draft): void {
    if (!this.#pauses.isOver(name, this.#context.nowMs)) return;
    this.#log.proposeOnce('group', name, draft, (result) => {
      if (result.ok) this.#pauses.forget(name);
      else if (!isTransientRefusal(result)) this.#pauses.fail(name, this.#context.nowMs);
    });
  }
}

/** The pause after a search for a node delays neither the agent's deletion nor the group's next declaration. */
const searchName = ({ since }: GroupRecord, agent: string): string => `${agent} ${since}`;

const hasLostHost = (state: ClusterState, { placement, gaveWay }: AgentRecord): boolean =>
  placement !== undefined && (gaveWay !== undefined || !state.stands(placement));

function hasNameEnding({ deletedAgents }: ClusterState, { group, replicas }: GroupRecord): boolean {
  if (deletedAgents.size === 0) return false;
  for (let n = 1; n <= replicas; n++) if (deletedAgents.has(`${group}-${n}`)) return true;
  return false;
}
