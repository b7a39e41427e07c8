import { keys } from '../../node/kernel/log/records.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { Violation } from '../engine/checker.ts';
import { termOf } from '../oracle/written.ts';
import type { World } from '../world/world.ts';
import type { OneLeaderPerTerm } from './anytime/one-leader-per-term.ts';

/** The highest term on the disks of these nodes. */
export function highestTerm(world: World, nodes: readonly NodeId[]): number {
  const termOn = (node: NodeId): number => {
    const value = world.host(node).disk.read(keys.hardState);
    return value === undefined ? 0 : termOf(value);
  };
  return Math.max(...nodes.map(termOn));
}

export interface Leniency {
  /** Whether there is a reason for another leader, such as a drain. */
  isExcused?(): boolean;
  /** Nodes that are shut out: their terms may not cost the leader an election. */
  removed?: ReadonlySet<NodeId> | undefined;
}

/**
 * Lets time pass, in which the leader must stay and no term may begin on the disks of these nodes, whatever the other
 * nodes do.
 */
export function expectSteady(
  world: World,
  leaders: Pick<OneLeaderPerTerm, 'leader'>,
  nodes: readonly NodeId[],
  forMs: number,
  { isExcused, removed }: Leniency = {},
): void {
  // The highest term counts: a node that was unreachable may learn of the current one only now.
  const seen = (): string => {
    const { node, term } = leaders.leader ?? {};
    return `${node} leads term ${term}, and the highest term is ${highestTerm(world, nodes)}`;
  };
  const known = highestTerm(
    world,
    world.nodes.filter((node) => !removed?.has(node)),
  );
  let [term, before, untilMs] = [highestTerm(world, nodes), seen(), world.nowMs + forMs];
  while (world.nowMs < untilMs) {
    world.run(Math.min(untilMs, world.nowMs + lookEveryMs));
    const now = seen();
    if (now === before) continue;
    // The reason for a transfer is known only when the next leader has committed an entry.
    const sinceMs = world.nowMs;
    world.runFor(electionMs);
    if (isExcused?.()) return;
    if (known <= term) {
      const what = `all was well, and then the leader or a term changed, by ${Math.round(sinceMs)} ms`;
      const text = `${what}. Before: ${before}. Then: ${now}`;
      throw world.failure(text, new Violation('eventually-steady', text));
    }
    // Another node came back with a higher term, which costs the leader one election.
    [term, before, untilMs] = [Math.max(known, highestTerm(world, nodes)), seen(), world.nowMs + forMs];
  }
}

const electionMs = 3_000;
const lookEveryMs = 500;
