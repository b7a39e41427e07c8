import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Configuration, votersChanged } from '../../../consensus/configuration.ts';
import { failoverRank } from '../../../consensus/failover.ts';
import { majorityOf, reachedByMajority } from '../../../consensus/quorum.ts';

const ids: fc.Arbitrary<string[]> = fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g'), {
  maxLength: 7,
});

/** All subsets of this number of voters, as bits. */
function* choices(voters: number): Generator<number> {
  for (let bits = 0; bits < 2 ** voters; bits += 1) yield bits;
}

function count(bits: number): number {
  return [...bits.toString(2)].filter((bit) => bit === '1').length;
}

describe('a majority', () => {
  it('a majority is the smallest number of voters of which any two sets intersect', () => {
    for (let voters = 1; voters <= 7; voters += 1) {
      const alwaysMeet = (size: number): boolean => {
        const some = [...choices(voters)].filter((bits) => count(bits) === size);
        return some.every((a) => some.every((b) => (a & b) !== 0));
      };
      const fewest = [1, 2, 3, 4, 5, 6, 7].find(alwaysMeet);
      expect([voters, majorityOf(voters)]).toEqual([voters, fewest]);
    }
  });

  it('a majority has reached the median of all match indexes', async () => {
    const value = fc.oneof(fc.nat(9), fc.double({ noNaN: true }), fc.constantFrom(-Infinity, Infinity));
    await fc.assert(
      fc.property(fc.array(value, { minLength: 1, maxLength: 9 }), (values) => {
        const inOrder = [...values].sort((a, b) => a - b);
        const middle = inOrder[Math.ceil(inOrder.length / 2) - 1];
        expect(reachedByMajority(values) === middle).toBe(true);
      }),
      { numRuns: 1000 },
    );
  });

  it('majorities before and after a change of one voter intersect', async () => {
    await fc.assert(
      fc.property(ids, ids, (before, after) => {
        const all = [...new Set([...before, ...after])];
        const quorums = (voters: string[]): number[] =>
          [...choices(all.length)].filter((bits) => {
            const chosen = voters.filter((voter) => bits & (1 << all.indexOf(voter)));
            return chosen.length === majorityOf(voters.length) && chosen.length === count(bits);
          });
        if (before.length === 0 || after.length === 0 || votersChanged(of(before), of(after)) > 1) return;
        const theirs = quorums(after);
        expect(quorums(before).every((a) => theirs.every((b) => (a & b) !== 0))).toBe(true);
      }),
      { numRuns: 200 },
    );
  });
});

function of(voters: readonly string[]): Configuration {
  return { voters, learners: [] };
}

describe('the voters that differ between two configurations', () => {
  it('the number of differing voters equals a comparison of all ids', async () => {
    await fc.assert(
      fc.property(ids, ids, (a, b) => {
        let slow = 0;
        for (const id of ['a', 'b', 'c', 'd', 'e', 'f', 'g']) if (a.includes(id) !== b.includes(id)) slow += 1;
        expect(votersChanged(of(a), of(b))).toBe(slow);
      }),
    );
  });
});

describe('the position in a fast election', () => {
  it('the position equals a walk round the ring from the leader', async () => {
    await fc.assert(
      fc.property(ids, fc.constantFrom('a', 'd', 'g', 'z'), fc.nat(6), (voters, leader, which) => {
        const self = voters[which % Math.max(1, voters.length)];
        if (self === undefined || self === leader) return;
        const ring = [...new Set([...voters, leader])].sort();
        let steps = 0;
        for (let at = ring.indexOf(leader) + 1; ring[at % ring.length] !== self; at += 1) steps += 1;
        expect(failoverRank(leader, voters, self)).toBe(steps);
      }),
    );
  });

  it('each voter has another position, whatever the order of the ids', async () => {
    await fc.assert(
      fc.property(ids, fc.constantFrom('a', 'd', 'z'), (voters, leader) => {
        const others = voters.filter((voter) => voter !== leader);
        const ranks = others.map((voter) => failoverRank(leader, [...voters].reverse(), voter));
        expect(ranks.sort((a, b) => a - b)).toEqual(others.map((_, place) => place));
      }),
    );
  });
});
