import type { Ledger } from '../oracle/ledger.ts';
import type { World } from '../world/world.ts';
import { deploymentOf } from './deployment.ts';
import { PatientClient } from './patient-client.ts';
import { retried } from './retried.ts';

/** The type of the agents that an operator deploys one by one in the healthy cluster, at the end of a run. */
export const spreadType = 'spread';

/**
 * Deploys the agents whose placements `eventually-spread` judges, until no node has room. Each agent is active before the
 * next one is deployed, so that the log has every placement that the leader knows of.
 */
export function deploySpreadAgents(world: World, ledger: Ledger, count: number, withinMs: number): void {
  const random = world.random.fork(spreadType);
  const client = new PatientClient({ world, random, askedAgain: retried, entryNodes: () => undefined });
  const hasRoom = (node: string): boolean =>
    !ledger.members.get(node)?.draining && ledger.othersOn(node, '').length < world.host(node).profile.agentsMax;
  world.act('phase', 'world', `an operator deploys ${count} agents of a new type, one by one`);
  for (let number = 1; number <= count && world.nodes.some(hasRoom); number++) {
    const name = `${spreadType}-${number}`;
    client.ask({ ...deploymentOf(spreadType, 1, 1), request: `deploy-${name}`, name }, () => {});
    const isActive = (): boolean => ledger.agents.get(name)?.active !== undefined;
    world.runUntil(isActive, withinMs, `that ${name} runs on a node with room`, 'eventually-spread');
  }
}
