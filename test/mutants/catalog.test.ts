import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { describe, expect, test } from 'vitest';
import { mutants, unchanged } from './catalog.ts';
import { applyMutant, type Mutant } from './mutant.ts';
import { readOrder, UsageError } from './order.ts';
import { isAsItShouldBe, jsonOf, tableOf } from './results.ts';
import type { SwarmResult } from './swarm.ts';

const root = join(import.meta.dirname, '..', '..');
const defects = mutants.filter(({ harmless }) => !harmless);
const defect = defects[0] as Mutant;
const harmless = mutants.find((mutant) => mutant.harmless) as Mutant;

describe('the catalogue of planted defects', () => {
  test('the catalogue has enough defects in every area, and enough harmless changes', () => {
    expect(defects.length).toBeGreaterThanOrEqual(25);
    expect(mutants.length - defects.length).toBeGreaterThanOrEqual(4);
    const areas = ['consensus', 'membership', 'placement', 'replication', 'messaging', 'reconciliation'];
    for (const area of areas) expect(defects.filter((mutant) => mutant.area === area).length, area).toBeGreaterThan(1);
  });

  test('the catalogue stays small enough to run whole: a new defect replaces an easy one', () => {
    expect(defects.length).toBeLessThanOrEqual(56);
  });

  test('every mutant has a name of its own', () => {
    const names = [unchanged, ...mutants].map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
    for (const name of names) expect(name).toMatch(/^[a-z]+(-[a-z]+)*$/);
  });

  test('the simulator has every checker that a mutant names', () => {
    const files = globSync(join(root, 'sim/{invariants,workloads}/**/*.ts'));
    const sources = files.map((file) => readFileSync(file, 'utf8')).join('');
    expect(mutants.filter(({ checker }) => checker !== undefined && !sources.includes(`'${checker}'`))).toEqual([]);
  });

  test('mutants change production code only', () => {
    for (const { name, file } of mutants)
      expect(file, name).toMatch(
        /^(consensus|strategies|node\/kernel|node\/agents|node\/lib|node\/features|node\/store|sdk\/flow)\/[a-z/-]+\.ts$/,
      );
  });

  test.each(mutants.map((mutant) => [mutant.name, mutant] as const))(
    '%s fits the code and compiles',
    (_name, mutant) => {
      const text = readFileSync(join(root, mutant.file), 'utf8');
      const changed = applyMutant(text, mutant.edits);
      expect(changed).not.toBe(text);
      expect(() => transformSync(changed, { loader: 'ts' })).not.toThrow();
    },
  );
});

describe('a mutant', () => {
  test('a mutant is the source text with all its edits', () => {
    const edits = [
      { from: 'b', to: '$&' },
      { from: 'a', to: 'b' },
    ];
    expect(applyMutant('a-b', edits)).toBe('b-$&');
  });

  test('a mutant whose place is missing or ambiguous is an error', () => {
    expect(() => applyMutant('a', [{ from: 'b', to: '' }])).toThrow('"b" occurs 0 times, it must occur once');
    expect(() => applyMutant('a a', [{ from: 'a', to: '' }])).toThrow('"a" occurs 2 times, it must occur once');
    expect(() => applyMutant('a', [{ from: '', to: 'b' }])).toThrow('"" occurs 0 times');
  });

  test('a mutant whose edits overlap is an error', () => {
    const edits = [
      { from: 'ab', to: '' },
      { from: 'bc', to: '' },
    ];
    expect(() => applyMutant('abc', edits)).toThrow('"bc" overlaps an edit before it');
  });
});

describe('the command line of the mutants', () => {
  test('without arguments the unchanged code and all mutants run', () => {
    const order = readOrder([]);
    expect(order).toEqual({
      mutants: [unchanged, ...mutants],
      jobs: 2,
      firstSeed: 1,
      seedsMax: undefined,
      json: false,
    });
  });

  test('named mutants run in the order of the catalogue', () => {
    const order = readOrder([harmless.name, defect.name, '--jobs', '1', '--seeds=7', '--from=3', '--json']);
    expect(order).toEqual({ mutants: [defect, harmless], jobs: 1, firstSeed: 3, seedsMax: 7, json: true });
    expect(readOrder(['--list'])).toBe('list');
    expect(readOrder(['--help', 'nobody'])).toBe('help');
  });

  test.each([
    [['nobody'], 'There is no mutant nobody. Nothing was run. Choose from: unchanged, '],
    [['--seeds', '0'], '--seeds is "0". Nothing was run. Give a whole number from 1 to'],
    [['--seeds', '1e3'], '--seeds is "1e3". Nothing was run.'],
    [['--seeds', ''], '--seeds is "". Nothing was run.'],
    [['--jobs', 'two'], '--jobs is "two". Nothing was run. Give a whole number from 1 to 64.'],
    [['--jobs'], 'Nothing was run. "npm run sim:mutants -- --help" shows what it takes.'],
    [['--seed', '1'], "Unknown option '--seed'. Nothing was run."],
  ])('%j is refused before anything runs', (args, message) => {
    expect(() => readOrder(args)).toThrow(UsageError);
    expect(() => readOrder(args)).toThrow(message);
  });
});

describe('the results of the mutants', () => {
  const violation: SwarmResult = {
    how: 'violation',
    seeds: 3,
    runs: 2,
    checker: 'same-log',
    what: 'same-log: n1 differs\nmore',
    atMs: 5,
  };
  const crash: SwarmResult = { how: 'crash', seeds: 2, runs: 2, what: 'TypeError' };
  const nothing: SwarmResult = { how: 'nothing', seeds: 9, runs: 4 };
  const of = (mutant: Mutant, caught: SwarmResult) => ({ mutant, caught, seedsMax: 9 });

  test('a run succeeds if every defect is found and harmless changes are not', () => {
    const right = [violation, crash, nothing].map((caught) => isAsItShouldBe(of(defect, caught)));
    expect(right).toEqual([true, false, false]);
    expect([violation, crash, nothing].map((caught) => isAsItShouldBe(of(harmless, caught)))).toEqual([
      false,
      false,
      true,
    ]);
  });

  test('the table marks what is wrong', () => {
    const lines = tableOf([of(defect, violation), of(harmless, nothing), of(defect, crash)]).split('\n');
    expect(lines.find((line) => line.includes('same-log'))).toMatch(
      /│ \S+ +│ \S+ +│ same-log +│ 3 +│ 2 +│ n1 differs +│/,
    );
    expect(lines.find((line) => line.includes('none of 9'))).toContain('harmless');
    expect(lines.filter((line) => line.includes('│ ! '))).toHaveLength(1);
    expect(lines.at(-1)).toBe('1 of 2 defects found by a broken promise, 1 of 1 harmless programs not flagged');
  });

  test('--json prints one object', () => {
    const json = JSON.parse(jsonOf([of(defect, violation)], true));
    expect(json).toMatchObject({ ok: true, complete: true });
    expect(json.mutants[0]).toMatchObject({
      name: defect.name,
      harmless: false,
      ok: true,
      checker: 'same-log',
      seeds: 3,
      runs: 2,
    });
    expect(JSON.parse(jsonOf([of(defect, violation)], false)).ok).toBe(false);
  });
});
