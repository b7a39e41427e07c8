import type { Results } from '../../node/kernel/interface/operation.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Losses } from '../oracle/losses.ts';
import type { World } from '../world/world.ts';

/** The clients of the autonomous agents. */
export interface AutonomousClients {
  readonly agents: readonly string[];
  entryNodes: readonly NodeId[] | undefined;
  /** Sends a task that needs no room in the mailbox, and calls `done` once it is answered. */
  probe(agent: string, entryNode: NodeId, done: () => void): void;
}

interface CutOptions {
  /** A lowered `branchesKeptMax`: a node that is full owes no further branch. */
  keptMax?: number | undefined;
  /** The agent whose holder is cut off. The majority gets a task for it as well, so that the histories diverge. */
  diverging?: string;
}

/** Time that the majority gets for its task. It may lack the agent's state, so nothing is demanded of it, ms. */
const divergeMsMax = 8_000;

/**
 * Cuts a holder of an autonomous agent off from a healthy cluster until a branch answers there. The other checkers judge
 * what branches do, and would all be content if none ever ran.
 */
export function expectAutonomy(
  world: World,
  losses: Losses,
  clients: AutonomousClients,
  withinMs: number,
  { keptMax, diverging }: CutOptions = {},
): void {
  const random = world.random.fork('autonomy');
  const agent = diverging ?? random.pick(clients.agents);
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
  const isExcused = keptMax === undefined ? () => false : watchRoom(world, node, keptMax, clients.agents.length);
  clients.entryNodes = [node];
  let isOver = false;
  // The answer to any client counts, since a flood can keep the probe out of a short queue.
  world.watch({
    answered: (entryNode, _request, { type }, outcome) => {
      if (entryNode !== node || type !== 'task' || !outcome.ok) return;
      const result = outcome.result as Results['task'];
      isOver ||= result.agent === agent && result.branch !== undefined;
    },
  });
  const ask = (): void =>
    clients.probe(agent, node, () => {
      if (!isOver) ask();
    });
  ask();
  const what = `that a branch of ${agent} answers on ${node}`;
  world.runUntil(() => (isOver ||= isExcused()), withinMs, what, 'eventually-autonomous');
  if (diverging !== undefined) diverge(world, clients, agent, node);
  world.mend(cut);
  clients.entryNodes = undefined;
}

/** Returns whether a node is so full that some agent gets no branch there. */
function watchRoom(world: World, node: NodeId, keptMax: number, agents: number): () => boolean {
  let hasRefused = false;
  world.watch({
    reported: (reporter, { kind, details }) => {
      hasRefused ||= reporter === node && kind === 'branchStopped' && details['keptMax'] === keptMax;
    },
  });
  // A node reports the states of no more agents than its limit, so the others get no order that it could refuse.
  return () => (hasRefused || agents > keptMax) && world.host(node).disk.keys(keys.branch('')).length >= keptMax;
}

function diverge(world: World, clients: AutonomousClients, agent: string, cutOff: NodeId): void {
  const others = world.running.filter((node) => node !== cutOff);
  let isDone = false;
  clients.entryNodes = others;
  clients.probe(agent, others[0] ?? cutOff, () => (isDone = true));
  const endMs = world.nowMs + divergeMsMax;
  world.runUntil(() => isDone || world.nowMs >= endMs, 2 * divergeMsMax, `a task of ${agent} in the majority`);
}
