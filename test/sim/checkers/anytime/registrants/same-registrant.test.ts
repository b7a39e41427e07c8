import { expect, test } from 'vitest';
import { SameRegistrant } from '../../../../../sim/checkers/anytime/registrants/same-registrant.ts';
import { hostChangeReason, namedTargetReason } from '../../../../../sim/clients/registrants/remote-counters.ts';
import { report } from '../../planted.ts';

const placed = (index: number, container: string) => report(index, 'agentPlaced', { agent: 'a', container });
const begun = (index: number, container: string, reason = hostChangeReason) =>
  report(index, 'migrationBegun', { agent: 'a', container, reason });

function judge(...reports: ReturnType<typeof report>[]): void {
  const checker = new SameRegistrant();
  for (const each of reports) checker.reported('n1', each);
  checker.finish();
}

test('a change of the host into another registrant is a violation', () => {
  expect(() => judge(placed(1, 'p'), begun(2, 'q'))).toThrow('entry 2 moves a from p to q');
});

test('other moves may change the registrant, also if their placement is reported late', () => {
  expect(() => judge(placed(1, 'p'), begun(2, 'q', 'rebalanced'), begun(4, 'q'), placed(3, 'q'))).not.toThrow();
});

test('a move that names a registrant and goes to another one is a violation', () => {
  expect(() => judge(begun(2, 'p-7', `${namedTargetReason}p`))).not.toThrow();
  expect(() => judge(begun(2, 'q-7', `${namedTargetReason}p`))).toThrow('entry 2 moves a to q-7, not p');
});
