import { leastLoaded } from '../../../strategies/least-loaded.ts';
import type { MoveCost } from '../../../strategies/planner/rebalance.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { isOpen } from '../model/branch.ts';
import type { ClusterStability } from './cluster-stability.ts';
import type { MigrationController } from './migration-controller.ts';

/** Pause of a move when none was measured yet, ms. */
const unmeasuredMs = 150;
/** Longest pause that counts, ms: a longer one means that a clock was set meanwhile. */
const pauseMsMax = 30_000;

/**
 * Strategies that aim at evenness only. Any other strategy places an agent for a reason that rebalancing does not know.
 */
const evenStrategies: ReadonlySet<string> = new Set(['least_loaded', 'round_robin']);
const isForEvenness = (strategy: string): boolean =>
  strategy.split(',').every((part) => evenStrategies.has(part.split('=', 1)[0] ?? ''));

/**
 * Returns a function that says what it costs to move an agent, or why the agent stays. The cost is the pause of the
 * agent's last move; for an agent that never moved, the median pause of the others. `coolDownMs`: how long a moved
 * agent stays where it is.
 */
export function moveCostsOf(
  { agents }: ClusterState,
  stability: Pick<ClusterStability, 'ageMs'>,
  migrations: Pick<MigrationController, 'isHeldBack'>,
  coolDownMs: number,
): (agent: string) => MoveCost {
  const pauses: number[] = [];
  /** Types and agents for which other agents have an affinity. */
  const company = new Set<string>();
  for (const { lastMove, constraints } of agents.values()) {
    if (lastMove?.pauseMs !== undefined) pauses.push(lastMove.pauseMs);
    for (const { kind, to, weight } of constraints?.affinities ?? []) if (weight > 0) company.add(`${kind} ${to}`);
  }
  const ordinaryMs = pauses.sort((a, b) => a - b)[pauses.length >> 1] ?? unmeasuredMs;
  const whyStays = (agent: AgentRecord): MoveCost['stays'] => {
    const failed = migrations.isHeldBack(agent.id) ? 'its last move failed a moment ago' : undefined;
    const why = whyFixed(agent, company) ?? failed;
    if (why !== undefined) return fixed(why);
    const { index, drained } = agent.lastMove ?? {};
    // An agent that had to leave a drained node may return to it soon: that is one move, not a series of moves to and
    // fro.
    if (index === undefined || drained) return undefined;
    const agoMs = stability.ageMs(index);
    const text = `it was moved ${spanText(agoMs)} ago, and stays for another ${spanText(coolDownMs - agoMs)}`;
    return agoMs < coolDownMs ? { why: text, counted: `moved less than ${spanText(coolDownMs)} ago` } : undefined;
  };
  const costs = new Map<string, MoveCost>();
  return (id) => {
    let cost = costs.get(id);
    if (cost !== undefined) return cost;
    const agent = agents.get(id);
    const pauseMs = Math.min(agent?.lastMove?.pauseMs ?? ordinaryMs, pauseMsMax);
    cost = { costS: pauseMs / 1_000, stays: agent === undefined ? fixed('it is gone') : whyStays(agent) };
    if (agent !== undefined && agent.strategy !== leastLoaded.name) cost.mayCrowd = true;
    costs.set(id, cost);
    return cost;
  };
}

/** The same costs for moves between nodes: the host of a remote agent has to stay within reach of its registrant. */
export const betweenNodes =
  ({ agents }: ClusterState, costOf: (agent: string) => MoveCost) =>
  (agent: string): MoveCost =>
    agents.get(agent)?.remote === undefined ? costOf(agent) : { costS: 0, stays: fixed('it runs in a container') };

/** The same costs with the places to which each agent must not move, which are looked up once for each agent. */
export function withBarred(
  { agents }: ClusterState,
  costOf: (agent: string) => MoveCost,
  barredFor: (agent: AgentRecord) => ReadonlySet<string>,
): (agent: string) => MoveCost {
  const costs = new Map<string, MoveCost>();
  return (id) => {
    let cost = costs.get(id);
    if (cost !== undefined) return cost;
    const agent = agents.get(id);
    cost = costOf(id);
    if (agent !== undefined && cost.stays === undefined) cost = { ...cost, barred: barredFor(agent) };
    costs.set(id, cost);
    return cost;
  };
}

const fixed = (why: string): MoveCost['stays'] => ({
  why,
  counted: 'cannot move because of their requirements ("conclave explain" shows them)',
});

function whyFixed(
  { id, type, strategy, placement, active, migration, crashLoop, branches = [] }: AgentRecord,
  company: ReadonlySet<string>,
): string | undefined {
  const isWell = placement !== undefined && active?.epoch === placement.epoch && crashLoop === undefined;
  if (!isWell) return 'it does not run yet, or fails';
  if (migration !== undefined) return 'it is being moved';
  if (!isForEvenness(strategy)) return `its strategy, ${strategy}, keeps it there`;
  if (branches.some(isOpen)) return 'a branch of it will be merged there';
  const hasCompany = company.has(`type ${type}`) || company.has(`agent ${id}`);
  return hasCompany ? 'other agents want to run with it' : undefined;
}

/** Formats a duration, ms, for people. */
const spanText = (ms: number): string =>
  ms < 120_000 ? `${Math.ceil(ms / 1_000)} s` : `${Math.round(ms / 60_000)} min`;
