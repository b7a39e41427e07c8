import { expect, test } from 'vitest';
import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../../node/kernel/log/records.ts';
import { ElectedByMajority } from '../../../../sim/checkers/anytime/elected-by-majority.ts';
import { message, putEntry, putVoters } from '../planted.ts';

const abc = ['n1', 'n2', 'n3'];
const five = [...abc, 'n4', 'n5'];
const snapshotOf = (voters: string[]): Write =>
  writeJson(keys.snapshot, { index: 1, term: 1, configuration: { voters, learners: [] }, parts: 0 });

/** Lets n2 send this reply to n1, which then leads term 2 with these records and an entry at index 2 on its disk. */
function lead(records: Write[], reply: { term?: number; pre?: boolean; granted?: boolean } = {}): void {
  const disk = [...records, putEntry(2, 1)];
  const checker = new ElectedByMajority((_node, key) => disk.find((write) => write.key === key)?.value);
  checker.sent('n2', 'c', message('voteReply', { term: 2, ...reply }), 'n1');
  checker.sent('n1', 'c', message('appendRequest', { term: 2, previousIndex: 2 }), 'n2');
}

test('two votes of three elect a leader', () => {
  expect(() => lead([putVoters(1, 1, abc)])).not.toThrow();
});

test.each([{ pre: true }, { granted: false }, { term: 1 }])('a reply with %j is no vote', (reply) => {
  expect(() => lead([putVoters(1, 1, abc)], reply)).toThrow('n1 leads term 2 with the votes of 1 of 3 voters (n1)');
});

test("the last voters in the leader's log count, or else those of its snapshot", () => {
  expect(() => lead([snapshotOf(five)])).toThrow('2 of 5 voters');
  expect(() => lead([snapshotOf(five), putVoters(2, 1, abc)])).not.toThrow();
});
