import { expect, test } from 'vitest';
import { SoundRelay } from '../../../../sim/checkers/anytime/sound-relay.ts';

/** Lets the relay of x and y report on entry 7, after x has confirmed that entry and y the given one. */
function report(ofY: number | undefined, listed: string[]): void {
  const checker = new SoundRelay();
  const confirm = (learner: string, matchIndex: number): void => {
    const body = { term: 2, round: 1, success: true, matchIndex, conflictIndex: 0, conflictTerm: 0 };
    checker.sent(learner, 'c', { type: 'appendReply', body }, 'relay');
  };
  checker.sent('leader', 'c', { type: 'relay', body: { term: 2, serial: 5, children: ['x', 'y'] } }, 'relay');
  confirm('x', 7);
  if (ofY !== undefined) confirm('y', ofY);
  const children = listed.map((id) => ({ id, matchIndex: 0, ageMs: 900 }));
  const rest = { serial: 5, matchIndex: 7, ageMs: 200 };
  checker.sent('relay', 'c', { type: 'relayReport', body: { term: 2, children, rest } }, 'leader');
}

test('a report may leave out the learners that have confirmed its index, and must list the others', () => {
  expect(() => report(7, [])).not.toThrow();
  expect(() => report(6, ['y'])).not.toThrow();
  expect(() => report(6, [])).toThrow('relay reports that y has entry 7, but that confirmed only 6');
  expect(() => report(undefined, [])).toThrow('never answered it');
});
