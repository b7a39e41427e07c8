import { expect, test } from 'vitest';
import { AnsweringVoters } from '../../../../sim/checkers/anytime/answering-voters.ts';
import { message, putVoters, received, votersAre } from '../planted.ts';

/** Three voters: the leader n1 hears n2, and has not heard n3 for a second. */
function withSilentVoter() {
  let nowMs = 0;
  const checker = new AnsweringVoters(() => nowMs);
  const commit = (index: number, voters: string[]): void =>
    checker.queued('n1', { type: 'report', report: votersAre(index, ...voters) });
  const write = (node: string, index: number, voters: string[], term = 2): void =>
    checker.queued(node, { type: 'persist', id: index, writes: [putVoters(index, term, voters)] });
  checker.started('n1');
  commit(1, ['n1', 'n2', 'n3']);
  checker.happened('n1', received('n3', message('appendReply')));
  nowMs += 1_000;
  checker.happened('n1', received('n2', message('appendReply')));
  return { commit, write, pass: (ms: number) => (nowMs += ms) };
}

test('the removal of a voter that the majority needs is a violation', () => {
  const { write } = withSilentVoter();
  expect(() => write('n1', 2, ['n1', 'n3'])).toThrow(
    'n1 removes the voter n2, though of the remaining 2 it does not hear n3',
  );
});

test('a leader may remove a silent voter, and a follower may store that entry', () => {
  const { write } = withSilentVoter();
  for (const node of ['n1', 'n2']) expect(() => write(node, 2, ['n1', 'n2'])).not.toThrow();
});

test('a removal is judged once, and the entries of an earlier term are not judged', () => {
  const { write, pass } = withSilentVoter();
  write('n1', 2, ['n1', 'n2']);
  pass(1_000);
  expect(() => write('n1', 3, ['n1', 'n2'])).not.toThrow();
  expect(() => write('n3', 4, ['n2', 'n3'], 1)).not.toThrow();
});

test('a voter that was just added counts as answering', () => {
  const { commit, write } = withSilentVoter();
  write('n1', 2, ['n1', 'n2', 'n3', 'n4']);
  commit(2, ['n1', 'n2', 'n3', 'n4']);
  expect(() => write('n1', 3, ['n1', 'n3', 'n4'])).not.toThrow();
});
