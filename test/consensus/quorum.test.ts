import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { majorityOf, reachedByMajority } from '../../consensus/quorum.ts';

/** The same by trial: the largest value that more than half of the voters have reached. */
function slowly(values: readonly number[]): number {
  let best = Number.NEGATIVE_INFINITY;
  for (const candidate of values) {
    const reached = values.filter((value) => value >= candidate).length;
    if (reached > values.length / 2 && candidate > best) best = candidate;
  }
  return best;
}

describe('a quorum', () => {
  it('a quorum is reached exactly where a count says so', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(12), { maxLength: 9 }), (values) => {
        expect(reachedByMajority(values)).toBe(slowly(values));
      }),
      { numRuns: 2000 },
    );
  });

  it('a quorum intersects every other quorum of the same voters, and of one voter more', () => {
    for (let voters = 1; voters < 12; voters += 1) {
      expect(majorityOf(voters) * 2).toBeGreaterThan(voters);
      expect(majorityOf(voters) + majorityOf(voters + 1)).toBeGreaterThan(voters + 1);
    }
  });

  it('a quorum of no voters is never reached', () => {
    expect(reachedByMajority([])).toBe(Number.NEGATIVE_INFINITY);
  });
});
