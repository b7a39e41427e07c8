import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const root = join(import.meta.dirname, '../../..');
const textOf = (patterns: string[]): string =>
  globSync(patterns, { cwd: root })
    .map((file) => readFileSync(join(root, file), 'utf8'))
    .join('\n');

test('every checker has a self-test', () => {
  const sources = textOf(['sim/{invariants,workloads}/**/*.ts']);
  const checkers = [...sources.matchAll(/^export class (\w+) implements (?:Sites)?Checker\b/gm)].map(
    ([, name]) => name,
  );
  const tests = textOf(['test/sim/{invariants,workloads}/**/*.test.ts']);
  expect(checkers.length).toBeGreaterThan(70);
  expect(checkers.filter((name) => !tests.includes(`new ${name}(`))).toEqual([]);
});
