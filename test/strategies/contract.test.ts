import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Candidate } from '../../strategies/candidate.ts';
import { alone, type Mix, mixOf } from '../../strategies/mix.ts';
import type { PlacementRequest } from '../../strategies/need.ts';
import { choose } from '../../strategies/planner/ranking.ts';
import { strategies } from '../../strategies/registry.ts';
import { scoreMax } from '../../strategies/score.ts';
import type { Ranked } from '../../strategies/strategy.ts';
import { anyCandidates, anyRequest, request } from './candidates.ts';
import { byCrowding, feasibleNodes } from './feasible.ts';

const mixes = ['least_loaded=0.7,affinity_based=0.3', [...strategies.keys()].map((name) => `${name}=1`).join(',')];
const alike: [string, Mix][] = [...strategies].map(([name, strategy]) => [name, alone(strategy)]);
const mixed: [string, Mix][] = mixes.map((text) => [text, mixOf(text, strategies) as Mix]);

/** Properties of every strategy, and of every mix of strategies. */
describe.each([...alike, ...mixed])('the strategy %s', (name, mix) => {
  const decide = (asked: PlacementRequest, candidates: readonly Candidate[]) => choose(mix, asked, candidates);
  const always = async (check: (asked: PlacementRequest, candidates: Candidate[]) => void) =>
    await fc.assert(fc.property(anyRequest, anyCandidates, check));

  test('the strategy has the name under which it is registered', () => {
    expect(mix.name).toBe(name);
    expect(decide(request(), [])).toEqual({ strategy: name, node: undefined, ranked: [], rejected: [] });
  });

  test('the strategy never chooses or ranks an unsuitable or full node, and rejects no other', async () => {
    await always((asked, candidates) => {
      const { ranked, node } = decide(asked, candidates);
      const able = feasibleNodes(asked, candidates);
      expect(ranked.map((one) => one.node).sort()).toEqual(able.map((one) => one.node).sort());
      expect(node).toBe(ranked[0]?.node);
    });
  });

  test('every candidate is in exactly one list, with its name and a reason', async () => {
    await always((asked, candidates) => {
      const { ranked, rejected } = decide(asked, candidates);
      const listed = [...ranked, ...rejected].map((one) => `${one.node} ${one.name}`);
      expect(listed.sort()).toEqual(candidates.map((one) => `${one.node} ${one.name}`).sort());
      expect(ranked.every(({ why }) => why.trim() !== '')).toBe(true);
      expect(rejected.every(({ reason }) => reason.trim() !== '')).toBe(true);
    });
  });

  test('nodes are ranked by the spread of the type if any, then by score, 0 to 100, then by node id', async () => {
    await always((asked, candidates) => {
      const { ranked } = decide(asked, candidates);
      for (const [at, { score, node }] of ranked.entries()) {
        expect(score >= 0 && score <= 100).toBe(true);
        const before = ranked[at - 1] as Ranked;
        if (at === 0) continue;
        const crowding = byCrowding(name, asked, candidates)(before.node, node);
        expect(crowding || score - before.score || (before.node < node ? -1 : 1)).toBeLessThan(0);
      }
    });
  });

  test('the decision is deterministic, independent of the order of nodes, and changes no argument', async () => {
    const shuffled = anyCandidates.chain((candidates) =>
      fc.tuple(fc.constant(candidates), fc.shuffledSubarray(candidates, { minLength: candidates.length })),
    );
    await fc.assert(
      fc.property(anyRequest, shuffled, (asked, [candidates, otherwise]) => {
        const before = structuredClone({ asked, candidates });
        const decision = decide(asked, candidates);
        expect(decide(asked, candidates)).toEqual(decision);
        expect(decide(asked, otherwise)).toEqual(decision);
        expect({ asked, candidates }).toEqual(before);
      }),
    );
  });
});

describe.each([...strategies])('the partial scores of %s', (_name, strategy) => {
  test('partial scores are whole numbers, and add up to at most the maximum score', async () => {
    const site = fc
      .array(fc.nat(9), { minLength: 3, maxLength: 3 })
      .map((counts) => counts.toSorted((a, b) => a - b) as [number, number, number]);
    await fc.assert(
      fc.property(anyRequest, anyCandidates, site, fc.nat(20), (asked, candidates, [least, count, most], turn) => {
        const [can] = feasibleNodes(asked, candidates);
        if (can === undefined) return;
        const parts = [
          strategy.score?.(can, asked) ?? 0,
          strategy.siteScore?.({ count, least, most }) ?? 0,
          strategy.turnScore?.(Math.min(turn, 19), 20) ?? 0,
        ];
        for (const part of parts) expect(Number.isSafeInteger(part) && part >= 0).toBe(true);
        expect(parts.reduce((a, b) => a + b, 0)).toBeLessThanOrEqual(scoreMax);
      }),
    );
  });

  test("partial scores do not rise with the turns before a node's own", () => {
    for (let until = 1; until < 1_000; until++) {
      const [before, after] = [until - 1, until].map((each) => strategy.turnScore?.(each, 1_000) ?? 0);
      expect(after).toBeLessThanOrEqual(before ?? 0);
    }
  });
});
