/**
 * Rank of a voter for replacing a leader: its position after the leader's id in the ring of sorted ids; 0 goes first.
 */
export function failoverRank(leader: string, voters: readonly string[], self: string): number {
  if (self === leader || !voters.includes(self)) return 0;
  const isBehind = self > leader;
  let rank = 0;
  // Every heartbeat asks for the rank: counting is cheaper than sorting.
  for (const voter of voters) {
    if (isBehind ? voter > leader && voter < self : voter > leader || voter < self) rank += 1;
  }
  return rank;
}

/**
 * A voter's plan to replace a leader whose connection closed or whose transfer failed, without waiting for the election
 * timeout. Voters try one after the other, and each retries while the others have not noticed the failure. The plan only
 * decides when to ask for votes; the rules for granting them are unchanged.
 */
export class Failover {
  /** Time of the next try. */
  atMs: number;
  #triesLeft: number;

  constructor(atMs: number, triesMax: number) {
    this.atMs = atMs;
    this.#triesLeft = triesMax;
  }

  /** Uses up one try and plans the next one for `nextMs`; false when no try is left. */
  try(nextMs: number): boolean {
    if (this.#triesLeft === 0) return false;
    this.#triesLeft -= 1;
    this.atMs = nextMs;
    return true;
  }
}
