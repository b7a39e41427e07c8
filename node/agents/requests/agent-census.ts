import { needsEngine } from '../../../strategies/capability.ts';
import type { AgentView } from '../../kernel/interface/views.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Derived } from '../registry/agent-table.ts';

type Status = AgentView['status'];

/** Agents whose records agree in all that their status and their number of replicas depend on. */
interface Cohort {
  /** A record that one of them has or had. */
  sample: AgentRecord;
  count: number;
}

const shortfallOf = ({ holdersWanted }: AgentRecord, holders: number): number => Math.max(0, holdersWanted - holders);
const unplacedReplicas = (agent: AgentRecord): number => shortfallOf(agent, agent.placement?.holders.length ?? 0);

function cohortOf(agent: AgentRecord): string {
  const { placement, active, gaveWay, crashLoop, decision, capabilities } = agent;
  const flags = [
    active?.epoch === placement?.epoch,
    gaveWay !== undefined,
    placement?.lost !== undefined,
    crashLoop !== undefined,
    decision !== undefined && !decision.node,
    needsEngine(capabilities),
    active === undefined,
    agent.arrival !== undefined,
    agent.pause !== undefined,
  ];
  return `${agent.type} ${placement?.host} ${placement?.boot} ${flags.map(Number).join('')} ${unplacedReplicas(agent)}`;
}

class Cohorts implements Derived {
  readonly byKey = new Map<string, Cohort>();

  update(_id: string, before: AgentRecord | undefined, after: AgentRecord | undefined): void {
    if (before !== undefined) this.#add(before, -1);
    if (after !== undefined) this.#add(after, 1);
  }

  #add(agent: AgentRecord, change: 1 | -1): void {
    const key = cohortOf(agent);
    const cohort = this.byKey.get(key) ?? { sample: agent, count: 0 };
    cohort.count += change;
    if (cohort.count === 0) this.byKey.delete(key);
    else this.byKey.set(key, cohort);
  }
}

/**
 * Counts agents by status, and their missing replicas, in a time that grows with nodes and types, not with the agents. The
 * first count goes through all agents once; the census then follows their changes.
 */
export class AgentCensus {
  readonly #state: ClusterState;

  constructor(state: ClusterState) {
    this.#state = state;
  }

  get #cohorts(): ReadonlyMap<string, Cohort> {
    return this.#state.agents.view(Cohorts).byKey;
  }

  /** Every status has a count, also 0: an alert cannot compare a value that is absent. */
  byStatus(statusOf: (agent: AgentRecord) => Status): Record<Status, number> {
    const counts = { pending: 0, recovering: 0, active: 0, crash_looping: 0, paused: 0 };
    for (const { sample, count } of this.#cohorts.values()) counts[statusOf(sample)] += count;
    return counts;
  }

  /** Number of replicas that are wanted and have no node, or a node that is not alive. */
  missingReplicas(): number {
    const state = this.#state;
    let missing = 0;
    for (const { sample, count } of this.#cohorts.values()) missing += count * unplacedReplicas(sample);
    const lost = [...state.agents.replicaCounts.keys()].filter((node) => !state.isAlive(node));
    for (const agent of state.agents.on(lost)) {
      const alive = agent.placement?.holders.filter((node) => state.isAlive(node)) ?? [];
      missing += shortfallOf(agent, alive.length) - unplacedReplicas(agent);
    }
    return missing;
  }
}
