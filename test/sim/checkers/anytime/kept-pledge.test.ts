import { expect, test } from 'vitest';
import { keys, writeJson } from '../../../../node/kernel/log/records.ts';
import { KeptPledge } from '../../../../sim/checkers/anytime/kept-pledge.ts';
import { message, received } from '../planted.ts';

const pledge = (founder: string) => writeJson(keys.pledge, founder);

/** n3 has started with a pledge to this founder on its disk. */
function pledgedTo(founder: string): KeptPledge {
  const checker = new KeptPledge(() => pledge(founder).value);
  checker.started('n3');
  return checker;
}

test.each(['', 'n3', 'n2'])('a node whose pledge is "%s" may pledge to n2', (founder) => {
  expect(() => pledgedTo(founder).durable('n3', [pledge('n2')])).not.toThrow();
});

test.each([
  ['has given it back', received('n1', message('foundRelease'))],
  ['is removed', received('n4', message('removed', { node: 'n1' }))],
])('a pledge may be replaced when its founder %s', (_what, event) => {
  const checker = pledgedTo('n1');
  checker.happened('n3', event);
  checker.durable('n3', [pledge('n2')]);
  expect(() => checker.durable('n3', [pledge('')])).toThrow('n3 changed its pledge from n2 to nobody');
});

test('a pledge from before a restart that another one replaces is a violation', () => {
  const checker = pledgedTo('n1');
  checker.happened('n3', received('n2', message('foundRelease')));
  expect(() => checker.durable('n3', [pledge('n2')])).toThrow(
    'n3 changed its pledge from n1 to n2, though n1 had not released it',
  );
});

test('a release does not cover a later pledge to the same founder', () => {
  const checker = pledgedTo('n1');
  checker.happened('n3', received('n1', message('foundRelease')));
  checker.durable('n3', [pledge('')]);
  checker.durable('n3', [pledge('n1')]);
  expect(() => checker.durable('n3', [pledge('n2')])).toThrow('n3 changed its pledge from n1 to n2');
});
