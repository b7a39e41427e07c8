import { type Amounts, amountOf, type Candidate } from '../candidate.ts';
import { whyInfeasible } from '../feasibility.ts';
import { fullnessWith } from '../least-loaded.ts';
import type { Need } from '../need.ts';
import type { Ask, Planner } from './planner.ts';

/** Minimum decrease in the fullness of the fuller node for a swap. */
const gainMin = 1e-6;

/** The resources that one agent needs more than another; negative where it needs less. */
function difference(comes: Amounts = {}, goes: Amounts = {}): Pick<Need, 'resources'> {
  const resources: Record<string, number> = { ...comes };
  for (const [name, amount] of Object.entries(goes)) resources[name] = amountOf(resources, name) - amount;
  return { resources };
}

/**
 * Swaps two agents when that makes the fuller of their nodes less full. This helps where moving one agent cannot: when
 * one node is short of memory and the other of processor. `look` returns the agents of each node that may move, one for
 * each distinct need. Returns the number of swaps, after at most `triesMax` attempts.
 */
export function swapBetween(planner: Planner, look: () => (candidate: Candidate) => Ask[], triesMax: number): number {
  let movable = look();
  let swaps = 0;
  let tries = 0;
  const candidates = planner.candidates();
  for (const one of candidates) {
    for (const other of candidates) {
      if (one.node === other.node) continue;
      tries += 1;
      if (tries >= triesMax) return swaps;
      for (const mine of movable(one)) {
        for (const theirs of movable(other)) {
          tries += 1;
          // Each pair of nodes is visited twice, and an earlier swap may have moved these agents.
          if (planner.nodeOf(mine.agent) !== one.node || planner.nodeOf(theirs.agent) !== other.node) continue;
          if (!swap(planner, [one, mine], [other, theirs])) continue;
          swaps += 1;
          movable = look();
        }
      }
    }
  }
  return swaps;
}

type Side = readonly [candidate: Candidate, ask: Ask];

function swap(planner: Planner, [one, mine]: Side, [other, theirs]: Side): boolean {
  const before = Math.max(fullnessWith(one, {}, 0), fullnessWith(other, {}, 0));
  // Each node is counted with one agent too many, so the result is slightly too high.
  const after = Math.max(
    fullnessWith(one, difference(theirs.need.resources, mine.need.resources), 1),
    fullnessWith(other, difference(mine.need.resources, theirs.need.resources), 1),
  );
  if (after >= before - gainMin) return false;
  const isOneType = mine.need.agentType === theirs.need.agentType;
  if (!isOneType && (planner.wouldCrowd(mine, other.node) || planner.wouldCrowd(theirs, one.node))) return false;
  planner.release(mine.agent);
  planner.release(theirs.agent);
  const fits = whyInfeasible(one, theirs.need) === undefined && whyInfeasible(other, mine.need) === undefined;
  planner.reserve(mine.agent, fits ? other.node : one.node, mine.need);
  planner.reserve(theirs.agent, fits ? one.node : other.node, theirs.need);
  return fits;
}
