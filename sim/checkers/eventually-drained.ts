import { majorityOf } from '../../consensus/quorum.ts';
import type { Outcome, Results } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { demandOf, requestsTo } from '../clients/demand.ts';
import { Violation } from '../engine/checker.ts';
import type { Ledger } from '../oracle/ledger.ts';
import type { World } from '../world/world.ts';

const lookEveryMs = 100;

/** The drain of a node in a healthy cluster. */
export interface Drain {
  ledger: Ledger;
  node: NodeId;
  /** Members whose invitation gave them no vote. */
  nonVoters: ReadonlySet<NodeId> | undefined;
  /** Whether an agent's state cannot be recovered even with all nodes. */
  isLost(agent: string): boolean;
}

/**
 * The drain must be shown as done, which `conclave drain --wait` waits for. `anytime-drained` judges whether it is.
 * `deleteForks`: what the operator does when the drain asks for it, for the agent that it names.
 */
export function expectDrainDone(
  world: World,
  drain: Drain,
  withinMs: number,
  deleteForks: (agent: string) => void,
): void {
  const { node } = drain;
  const { ask } = requestsTo(world, world.random.fork('end of the drain'), { nodes: world.nodes, canRun: () => true });
  let waitsFor: readonly string[] = [];
  const isDone = (outcome: Outcome): boolean => {
    const view = outcome.ok ? (outcome.result as Results['nodes']).find(({ id }) => id === node)?.drain : undefined;
    waitsFor = view?.waitsFor ?? waitsFor;
    for (const what of view?.waitsFor ?? []) {
      const agent = /when forks are deleted: "conclave forks (\S+)"/.exec(what)?.[1];
      if (agent !== undefined) deleteForks(agent);
    }
    return view?.done === true;
  };
  const attempt = ask({ type: 'nodes', consistency: 'leader' }, isDone);
  const demand = demandOf(`the drain of ${node} is done`, attempt, () => !mayWait(drain));
  for (const untilMs = world.nowMs + withinMs; !demand.isMet(); world.runFor(lookEveryMs)) {
    if (world.nowMs < untilMs) continue;
    const text = `this did not hold within ${withinMs} ms: ${demand.what}; it waits for ${waitsFor.join('; ')}`;
    throw world.failure(text, new Violation('eventually-drained', text));
  }
}

/**
 * A drain waits for a majority of voters and of holders without the node, for an agent that no other node can take, and
 * for the state of an agent that does not run, since only a host copies a state.
 */
export function mayWait({ ledger, node, nonVoters, isLost }: Drain): boolean {
  const others = [...ledger.members].flatMap(([other, { membership, draining }]) =>
    membership === 'alive' && !draining ? [other] : [],
  );
  if (ledger.voters.includes(node) && others.filter((other) => !nonVoters?.has(other)).length < 2) return true;
  return [...ledger.agents].some(([agent, { placement, before, active }]) => {
    if (![placement ?? before, active].some((one) => one?.holders.includes(node))) return false;
    if (placement === undefined || ledger.waits(agent) || isLost(agent)) return true;
    return placement.host === node || others.length < majorityOf(placement.holders.length);
  });
}
