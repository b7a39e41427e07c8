import { expect, test } from 'vitest';
import { MatchedReply } from '../../../../sim/checkers/anytime/matched-reply.ts';
import { message, received } from '../planted.ts';

/** A reply of n2. Its leader n1 has restarted between the terms 1 and 2, and the requests were reordered. */
function reply(to: string, body: { term: number; round: number }): void {
  const checker = new MatchedReply();
  checker.started('n2');
  for (const round of [4, 3, 5]) checker.happened('n2', received('n1', message('appendRequest', { term: 2, round })));
  checker.happened('n2', received('n1', message('appendRequest', { term: 1, round: 9 })));
  checker.sent('n2', 'c', message('appendReply', body), to);
}

test.each([0, 3, 5])('a reply may name no round, or one of its term: %i', (round) => {
  expect(() => reply('n1', { term: 2, round })).not.toThrow();
});

test('a reply with a round of another term or another sender is a violation', () => {
  expect(() => reply('n1', { term: 2, round: 9 })).toThrow('n2 answers round 9 of term 2');
  expect(() => reply('n1', { term: 1, round: 4 })).toThrow('n2 answers round 4 of term 1');
  expect(() => reply('n3', { term: 2, round: 4 })).toThrow('has not received from n3');
});

test('the reply to a chunk of a snapshot is judged in the same way', () => {
  const checker = new MatchedReply();
  checker.started('n2');
  checker.happened('n2', received('n1', message('snapshotChunk', { term: 1, round: 9 })));
  const replyIn = (term: number) => () => checker.sent('n2', 'c', message('snapshotReply', { term, round: 9 }), 'n1');
  expect(replyIn(1)).not.toThrow();
  expect(replyIn(2)).toThrow('n2 answers round 9 of term 2');
});
