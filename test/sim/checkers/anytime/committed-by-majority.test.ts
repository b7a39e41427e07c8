import { expect, test } from 'vitest';
import { keys, writeJson } from '../../../../node/kernel/log/records.ts';
import { CommittedByMajority } from '../../../../sim/checkers/anytime/committed-by-majority.ts';
import { entry, message, putEntry, putVoters } from '../planted.ts';

const abc = ['n1', 'n2', 'n3'];
const putTerm = (term: number) => writeJson(keys.hardState, { term, vote: '' });
const putSnapshot = (index: number, term: number, voters: string[]) =>
  writeJson(keys.snapshot, { index, term, configuration: { voters, learners: [] }, base: { index, term }, parts: 0 });
const append = (term: number, commitIndex: number, entries: ReturnType<typeof entry>[] = []) =>
  message('appendRequest', { term, commitIndex, entries });

/** n1, n2 and n3 vote and are in term 1. n1 and n2 have an entry of that term at index 2, and n1 one at index 3. */
function begun(): CommittedByMajority {
  const checker = new CommittedByMajority();
  for (const node of abc) checker.durable(node, [putTerm(1), putVoters(1, 1, abc)]);
  for (const node of ['n1', 'n2']) checker.durable(node, [putEntry(2, 1)]);
  checker.durable('n1', [putEntry(3, 1)]);
  return checker;
}

/** A leader may count by voters that it is still writing, so its claim is judged after its next two writes. */
function writeTwice(checker: CommittedByMajority, node: string): void {
  for (const index of [10, 11]) checker.durable(node, [putEntry(index, 9)]);
}

test('an entry on the disks of a majority is committed', () => {
  const checker = begun();
  checker.sent('n1', 'c', append(1, 2));
  expect(checker.commitIndex).toBe(2);
  expect(() => writeTwice(checker, 'n1')).not.toThrow();
});

test('an entry on the disks of a minority is not committed', () => {
  const checker = begun();
  checker.sent('n1', 'c', append(1, 3));
  expect(() => writeTwice(checker, 'n1')).toThrow('index 3 of term 1 committed, which arrived on the disks of 1 of 3');
});

test('a write that ends after the claim does not justify it', () => {
  const checker = begun();
  checker.sent('n1', 'c', append(1, 3));
  checker.durable('n2', [putEntry(3, 1)]);
  expect(() => writeTwice(checker, 'n1')).toThrow('1 of 3 voters (n1)');
});

test('an entry that a later leader copied to a majority is not committed', () => {
  const checker = begun();
  checker.durable('n2', [putTerm(2)]);
  checker.durable('n2', [putEntry(3, 1)]);
  checker.sent('n1', 'c', append(2, 3));
  expect(() => writeTwice(checker, 'n1')).toThrow('1 of 3 voters (n1) in that term');
});

test('added voters count from their own entry on', () => {
  const checker = begun();
  const five = [...abc, 'n4', 'n5'];
  for (const node of abc) checker.durable(node, [putVoters(4, 1, five)]);
  for (const node of ['n1', 'n2']) checker.durable(node, [putEntry(5, 1)]);
  checker.sent('n1', 'c', append(1, 5));
  expect(() => writeTwice(checker, 'n1')).toThrow('2 of 5 voters');
});

test('the removal of a voter may commit the entries before it, also while it is being written', () => {
  const checker = begun();
  checker.sent('n1', 'c', append(1, 3));
  checker.durable('n1', [putEntry(4, 1)]);
  expect(() => checker.durable('n1', [putVoters(5, 1, ['n1'])])).not.toThrow();
  expect(checker.commitIndex).toBe(3);
});

test('a follower may have a snapshot of entries that its leader commits by such a removal', () => {
  const checker = begun();
  checker.sent('n1', 'c', append(1, 3));
  expect(() => checker.durable('n2', [putSnapshot(3, 1, abc)])).not.toThrow();
  expect(() => checker.durable('n2', [putSnapshot(4, 1, abc)])).toThrow('which is not committed');
});

test('a claim outlives a leader that lost such a removal, if every majority has one of its disks', () => {
  const four = [...abc, 'n4'];
  const snapshotAfterCrash = (having: string[], term: number) => () => {
    const checker = new CommittedByMajority();
    for (const node of four) checker.durable(node, [putTerm(1), putVoters(1, 1, four)]);
    for (const node of having) checker.durable(node, [putEntry(2, 1)]);
    checker.sent('n1', 'c', append(1, 2));
    checker.ended('n1');
    checker.durable('n2', [putSnapshot(2, term, four)]);
  };
  expect(snapshotAfterCrash(['n1', 'n2'], 1)).not.toThrow();
  expect(snapshotAfterCrash(['n1', 'n2'], 2)).toThrow('which is not committed');
  expect(snapshotAfterCrash(['n1'], 1)).toThrow('which is not committed');
});

test('a snapshot has the term and the members of the committed log', () => {
  const checker = begun();
  checker.sent('n1', 'c', append(1, 2));
  expect(() => checker.durable('n1', [putSnapshot(2, 1, abc)])).not.toThrow();
  expect(() => checker.durable('n1', [putSnapshot(2, 2, abc)])).toThrow('where an entry of 1 stands');
  expect(() => checker.durable('n1', [putSnapshot(2, 1, ['n1'])])).toThrow('with the members');
  expect(() => checker.durable('n1', [putSnapshot(3, 1, abc)])).toThrow('which is not committed');
});
