import { expect, test } from 'vitest';
import type { Operation } from '../../../../../node/kernel/interface/operation.ts';
import { Leased } from '../../../../../sim/checkers/anytime/registrants/leased.ts';
import { registrantView } from '../../../../http/registrants/registrant-view.ts';
import { report } from '../../planted.ts';

/** A healthy cluster with a registrant whose lease of 6 s was renewed at 1 s. */
function watching() {
  let nowMs = 0;
  const checker = new Leased({ nowMs: () => nowMs, proposedMs: () => nowMs });
  const view = registrantView({ leaseMs: 6_000, since: 8 });
  const heartbeat: Operation = { type: 'heartbeat', registrant: view.id, score: 100, load: {}, owner: 'a' };
  const beat = (): void => {
    checker.asked('n1', 'q', heartbeat);
    checker.answered('n1', 'q', heartbeat, { ok: true, result: view });
  };
  checker.acted({ kind: 'phase', node: 'world', text: 'everything heals' });
  nowMs = 1_000;
  beat();
  return {
    beat,
    at: (ms: number) => (nowMs = ms),
    say: (kind: string) => checker.reported('n1', report(9, kind, { registrant: view.id })),
    list: () =>
      checker.answered('n1', 'l', { type: 'registrants', consistency: 'leader' }, { ok: true, result: [view] }),
  };
}

test('an expiry soon after a confirmed renewal is a violation', () => {
  const { at, say } = watching();
  at(5_000);
  expect(() => say('registrantInactive')).toThrow(/expired 4000 ms after a renewal/);
});

test('a lease may expire after its time, but a deposed leader must not confirm a renewal then', () => {
  const { at, say, beat } = watching();
  at(7_000);
  say('registrantInactive');
  expect(beat).toThrow(/expired 0 ms after a renewal/);
});

test('a registrant that stays active long after its lease is a violation, counted from the last election', () => {
  const { at, say, list } = watching();
  at(6_000);
  say('leaderElected');
  at(14_000);
  list();
  at(16_000);
  expect(list).toThrow(/is active after 10000 ms of silence/);
});
