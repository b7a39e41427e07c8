import { describe, expect, test } from 'vitest';
import { Marks, marks } from '../../../sim/marks/marks.ts';
import { MarkTable } from '../../../sim/marks/table.ts';
import { drawPlan, Simulation } from '../../../sim/workloads/all.ts';
import { World } from '../../../sim/world/world.ts';

/** A run with or without marks. */
function run(seed: string, watched: boolean): { hash: string; marks: Marks | undefined } {
  const simulation = new Simulation(drawPlan(seed, { minutes: 0.5 }));
  const observer = watched ? new Marks(simulation.world) : undefined;
  if (observer) simulation.world.watch(observer);
  simulation.run();
  return { hash: simulation.world.trace.hash(), marks: observer };
}

describe('coverage marks', () => {
  test('there are at least forty marks, each with a rule and a description of its own', () => {
    const sentences = Object.values(marks.sentences);
    expect(sentences.length).toBeGreaterThanOrEqual(40);
    expect(new Set(marks.rules.map(({ mark }) => mark))).toEqual(new Set(Object.keys(marks.sentences)));
    expect(new Set(sentences).size).toBe(sentences.length);
    for (const sentence of sentences) expect(sentence).toMatch(/^[A-Z].{20,}\.$/);
  });

  test('an ordinary run hits some marks, which do not influence the run', () => {
    for (const seed of ['marked 1', 'marked 2']) {
      const { hash, marks: observed } = run(seed, true);
      expect(observed?.hit.size).toBeGreaterThan(0);
      expect(run(seed, false).hash).toBe(hash);
    }
  });
});

describe('a table of marks', () => {
  /** Counts the hits of the mark in a table when these nodes end in this order; `+n1` is a start of n1. */
  function hits(table: MarkTable, ...events: string[]): number {
    const observer = new Marks(new World({ seed: 'table', nodes: 0 }), table);
    for (const event of events) {
      if (event.startsWith('+')) observer.started(event.slice(1), false);
      else observer.ended(event);
    }
    return observer.hit.get('mark') ?? 0;
  }
  const remembering = (): MarkTable =>
    new MarkTable()
      .remember('ended', (node) => [node, 'any'])
      .remember('started', (_, { node }) => node)
      .mark('mark', 'A node ended.');

  test('a mark counts the observations for which its predicate is truthy', () => {
    expect(hits(remembering().on('ended'), 'n1', 'n2')).toBe(2);
    expect(
      hits(
        remembering().on('ended', (node) => node === 'n1' && node),
        'n1',
        'n2',
      ),
    ).toBe(1);
  });

  test('a table of marks remembers the last observation of each subject before the present one', () => {
    const again = remembering().on('ended', (node, { last }) => last('ended', node));
    expect(hits(again, 'n1', 'n2')).toBe(0);
    expect(hits(again, 'n1', 'n2', 'n1')).toBe(1);
    const elsewhere = remembering().on('ended', (node, { last }) => (last('ended', 'any')?.it ?? node) !== node);
    expect(hits(elsewhere, 'n1', 'n1', 'n2', 'n1')).toBe(2);
  });

  test('`last` returns no observation if one of the other kinds about its subject came later', () => {
    const withoutStart = remembering().on('ended', (node, { last }) => last('ended', node, 'started'));
    expect(hits(withoutStart, 'n1', '+n1', 'n1')).toBe(0);
    expect(hits(withoutStart, '+n1', 'n1', '+n2', 'n1')).toBe(1);
  });

  test('a table of marks can begin with the marks of others', () => {
    const table = new MarkTable(remembering().on('ended')).mark('other', 'A node started.').on('started');
    expect(hits(table, '+n1', 'n1')).toBe(1);
    expect(Object.keys(table.sentences)).toEqual(['mark', 'other']);
  });
});
