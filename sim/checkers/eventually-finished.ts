import type { NodeId } from '../../node/kernel/wire/message.ts';
import {
  type Demand,
  type Finishing,
  livingOutside,
  type Majority,
  type MajorityWithStates,
  noneWaits,
} from '../clients/demand.ts';
import { Violation } from '../engine/checker.ts';
import type { Eligibility } from '../oracle/eligibility.ts';
import type { Ledger } from '../oracle/ledger.ts';
import type { World } from '../world/world.ts';

const lookEveryMs = 100;
/**
 * Factor on the time to settle. A rollout may wait 30 s for an absent agent on its way forward and twice more on its way
 * back, and a move that lost its target during the faults may take 60 s to time out.
 */
const patienceFactor = 4;

export interface FinishedInit {
  world: World;
  ledger: Ledger;
  eligibility: Eligibility;
  majority: MajorityWithStates;
  clients: readonly Finishing[];
  /** Whether the nodes still are a majority: a removal that was requested during the faults may take one of them. */
  isQuorum(): boolean;
  /** Whether one of the nodes meets an agent's requirements and has room for it. */
  canTake(agent: string, nodes: ReadonlySet<NodeId>): boolean;
  /** Time in which the cluster has to settle, ms. */
  patienceMs: number;
}

/** A bare majority must finish the long operations: those that its clients wait for, and all rollouts and drains. */
export function expectFinished(init: FinishedInit): void {
  const { world, ledger, majority, clients } = init;
  const withinMs = init.patienceMs * patienceFactor;
  const isWhole = (): boolean =>
    init.isQuorum() && majority.nodes.every((node) => ledger.members.get(node)?.membership === 'alive');
  const demands: Demand[] = [
    ...clients.flatMap((client) => client.lastDemands?.(majority) ?? []),
    noneWaits(() => openRollout(ledger, majority)),
    noneWaits(() => undrainedAgent(init)),
  ];
  for (const demand of demands) {
    const untilMs = world.nowMs + withinMs;
    while (isWhole() && !demand.isMet()) {
      if (world.nowMs >= untilMs) {
        const text = `a majority is healed, but this did not hold within ${withinMs} ms: ${demand.what}`;
        throw world.failure(text, new Violation('eventually-finished', text));
      }
      world.runFor(lookEveryMs);
    }
  }
}

/**
 * A rollout goes on without the agents that do not answer. It may wait for an agent that still answers on a living member
 * which the leader does not hear.
 */
export function openRollout(ledger: Ledger, { nodes }: Majority): string | undefined {
  const unheard = livingOutside(ledger, nodes);
  const mayWait = (type: string): boolean =>
    unheard.length > 0 &&
    [...ledger.agents.values()].some((agent) => agent.type === type && unheard.includes(agent.placement?.host ?? ''));
  const type = [...ledger.rollouts].find((one) => !mayWait(one));
  return type && `the rollout of ${type} ends`;
}

/**
 * A drained node gives away each agent that can run on another node of the majority. The drain itself need not end, as it
 * waits for a majority without the node. An unheard member excuses a move, since it may be the only one to take a replica.
 */
export function undrainedAgent({
  ledger,
  eligibility,
  majority,
  canTake,
}: Pick<FinishedInit, 'ledger' | 'eligibility' | 'majority' | 'canTake'>): string | undefined {
  const { nodes, canRun } = majority;
  if (livingOutside(ledger, nodes).length > 0) return undefined;
  const drained = nodes.filter((node) => ledger.members.get(node)?.draining === true);
  const open = new Set(nodes.filter((node) => !drained.includes(node)));
  for (const [agent, { placement }] of ledger.agents) {
    if (placement === undefined || ledger.waits(agent) || !drained.includes(placement.host)) continue;
    if (canRun(agent) && canTake(agent, open) && !eligibility.isInDoubt(agent))
      return `${agent} leaves the drained ${placement.host}`;
  }
  return undefined;
}
