import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { filesOf, storedResults } from '../../bench/page.ts';

test('the page of benchmarks and the README show the stored run', () => {
  for (const [file, text] of filesOf(storedResults())) expect(readFileSync(file, 'utf8')).toBe(text);
});

test('a run that lacks a value gives no page', () => {
  const { machine, lines } = storedResults();
  const without = lines.map((line) => (line.figure === 'raft_writes_vs_etcd_64' ? { ...line, value: null } : line));
  expect(() => filesOf({ machine, lines: without })).toThrow('The run has no value of raft_writes_vs_etcd_64');
});
