import type { NodeId } from '../../node/core/wire/message.ts';
import type { Losses } from '../oracle/losses.ts';
import type { World } from '../world/world.ts';

/** The clients of the autonomous agents. */
export interface AutonomousClients {
  readonly agents: readonly string[];
  entryNodes: readonly NodeId[] | undefined;
  /** Sends a task, and calls `done` with the branch that answered it, if one did. */
  poke(agent: string, entryNode: NodeId, done: (branch: string | undefined) => void): void;
}

/**
 * Cuts a holder of an autonomous agent off from a healthy cluster until a branch answers there. The other checkers judge
 * what branches do, and would all be content if none ever ran.
 */
export function expectAutonomy(world: World, losses: Losses, clients: AutonomousClients, withinMs: number): void {
  const random = world.random.fork('autonomy');
  const agent = random.pick(clients.agents);
  const holders = losses.ledger.agents.get(agent)?.active?.holders ?? [];
  const isMinority = (node: NodeId): boolean => world.running.includes(node) && !losses.isQuorum(new Set([node]));
  const takesAnyAgent = (node: NodeId): boolean => {
    const { taints = [], dedicated = [] } = world.host(node).profile.offer ?? {};
    return taints.length + dedicated.length === 0;
  };
  const [node] = random.shuffle(holders.filter(isMinority).filter(takesAnyAgent));
  if (node === undefined) return;
  world.act('phase', 'world', `${node} is cut off, and has to go on with ${agent} alone`);
  const cut = world.partition([[node]]);
  clients.entryNodes = [node];
  let isAnswered = false;
  const ask = (): void =>
    clients.poke(agent, node, (branch) => {
      isAnswered = branch !== undefined;
      if (!isAnswered) ask();
    });
  ask();
  world.runUntil(() => isAnswered, withinMs, `that a branch of ${agent} answers on ${node}`, 'eventually-autonomous');
  world.mend(cut);
  clients.entryNodes = undefined;
}
