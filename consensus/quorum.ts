/** The number of voters that form a majority of `voters`. */
export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/**
 * The largest value that a majority of the voters has reached, given one value per voter. For match indexes, this is
 * the last index on a majority of disks; for times of replies, the time since when a majority has answered. -Infinity
 * without voters, which cannot decide anything.
 */
export function reachedByMajority(values: ArrayLike<number>): number {
  const rank = majorityOf(values.length);
  // A leader calls this at every event and for few voters: counting is cheaper than sorting.
  for (let place = 0; place < values.length; place += 1) {
    const value = values[place] as number;
    let above = 0;
    let equal = 0;
    for (let at = 0; at < values.length; at += 1) {
      const other = values[at] as number;
      if (other > value) above += 1;
      else if (other === value) equal += 1;
    }
    if (above < rank && above + equal >= rank) return value;
  }
  return Number.NEGATIVE_INFINITY;
}
