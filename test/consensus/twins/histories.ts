import * as fc from 'fast-check';
import { type Entry, entryKinds } from '../../../consensus/raft.ts';

/**
 * Logs as several leaders may leave them: the leader of each term continues from a prefix of an existing log. So two
 * logs with a common entry are equal before it, as Raft guarantees, and otherwise arbitrary. All begin with the same
 * root.
 */
export function histories(root: readonly Entry[] = [], termsMax = 6): fc.Arbitrary<Entry[][]> {
  const reign = fc.record({ parent: fc.nat(100), kept: fc.nat(100), length: fc.integer({ min: 1, max: 4 }) });
  return fc.array(reign, { minLength: 1, maxLength: termsMax }).map((reigns) => {
    const logs: Entry[][] = [[...root]];
    const rootTerm = root.at(-1)?.term ?? 0;
    for (const [place, { parent, kept, length }] of reigns.entries()) {
      const from = logs[parent % logs.length] ?? [];
      const log = from.slice(0, root.length + (kept % (from.length - root.length + 1)));
      const term = rootTerm + place + 1;
      for (let count = 0; count < length; count += 1) log.push(entryOf(log.length + 1, term));
      logs.push(log);
    }
    return logs;
  });
}

/** Two logs of one history, each truncated somewhere, and a term above both. */
export function pairs(root: readonly Entry[] = []): fc.Arbitrary<{ ours: Entry[]; theirs: Entry[]; term: number }> {
  const draw = fc.nat(100);
  return fc.tuple(histories(root), draw, draw, draw, draw).map(([logs, a, b, x, y]) => {
    const [one, other] = [logs[a % logs.length] ?? [], logs[b % logs.length] ?? []];
    const cut = (log: Entry[], by: number): Entry[] => log.slice(0, Math.max(root.length, log.length - (by % 3)));
    return { ours: cut(one, x), theirs: cut(other, y), term: logs.length + 2 };
  });
}

/** The last common entry of two logs, found entry by entry. */
export function agreement(a: readonly Entry[], b: readonly Entry[]): number {
  let index = 0;
  while (index < a.length && a[index]?.term === b[index]?.term && index < b.length) index += 1;
  return index;
}

/** An entry with unique data. */
export function entryOf(index: number, term: number, bytes = 0): Entry {
  const text = `${index}/${term}`.padEnd(bytes, '.');
  return { index, term, kind: entryKinds.command, data: Buffer.from(text) };
}

/** A log as short text, to compare and to read. */
export function texts(entries: readonly (Entry | undefined)[]): string[] {
  return entries.map((entry) => (entry ? `${entry.index}/${entry.term}` : '-'));
}
