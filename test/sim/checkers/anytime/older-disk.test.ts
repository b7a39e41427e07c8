import { expect, test } from 'vitest';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import { OlderDisk } from '../../../../sim/checkers/anytime/older-disk.ts';
import { report } from '../planted.ts';

/** By the log, entry 7 admits the start `n2/3`. */
const checkerOf = (isOlder: boolean) =>
  new OlderDisk({ isOlder: () => isOlder, startIn: (index) => (index === 7 ? 'n2/3' : undefined) });
const joined = report(7, 'memberJoined', { node: 'n2', boot: 3 });
const refused = report(0, 'joinRefused', { node: 'n2', boot: 3, knownBatch: 12 });
const ended = { type: 'exit', code: 65, reason: 'an older copy' } as const;
const greets = (start: string): Effect =>
  ({
    type: 'send',
    to: 'n1',
    message: { type: 'hello', body: { start } },
    cluster: '',
  }) as unknown as Effect;

test('a start from an older disk may be refused, and an earlier start of that node be admitted late', () => {
  const checker = checkerOf(true);
  checker.did('n2', greets('n2/4'));
  checker.reported('n1', refused);
  checker.reported('n1', joined);
  checker.did('n2', ended);
});

test('the admission of a start from an older disk is a violation', () => {
  const checker = checkerOf(true);
  checker.did('n2', greets('n2/3'));
  expect(() => checker.reported('n1', joined)).toThrow(/entry 7 admits n2 with an older copy/);
});

test('the refusal of a node whose disk is complete is a violation', () => {
  checkerOf(false).reported('n1', joined);
  expect(() => checkerOf(false).reported('n1', refused)).toThrow(/n1 refuses n2/);
  expect(() => checkerOf(false).did('n2', ended)).toThrow(/n2 ended for an older disk/);
});
