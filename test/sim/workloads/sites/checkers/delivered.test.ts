import { expect, test } from 'vitest';
import type { EffectOf } from '../../../../../node/kernel/interface/effect.ts';
import { Delivered } from '../../../../../sim/workloads/sites/checkers/delivered.ts';
import type { CounterState } from '../../../../../sim/world/counter.ts';
import { bytes, report } from '../../../invariants/planted.ts';

/** A checker that knows of these messages from a to b, in this order. */
function checkerOf(...sends: { serial: number; reply?: number }[]) {
  const known = { parted: '' };
  const hasParted = (agent: string): boolean => agent === known.parted;
  const checker = new Delivered({
    agents: ['a', 'b'],
    wasAtPartingSite: hasParted,
    hasParted,
    isRepeated: () => false,
    staysAt: () => false,
  });
  for (const [at, send] of sends.entries())
    checker.acknowledged({ agent: 'a', serial: at, total: at, send: { to: 'b', ...send } });
  const run = (cluster: string, agent: string, content: object, task = ''): void =>
    checker
      .at(cluster)
      .decided?.('n1', { agent, task, payload: bytes(JSON.stringify(content)) } as EffectOf<'runTask'>);
  const drop = (cluster: string, code: string): void =>
    checker.at(cluster).reported?.('n1', report(1, 'letterDropped', { agent: 'a', to: 'b', code }));
  return { checker, known, run, drop };
}

function states(ofA: number[], ofB: number[], errors: Record<number, string> = {}) {
  const stateOf = (serials: number[]): CounterState => ({
    total: serials.length,
    counts: Object.fromEntries(serials.map((serial) => [serial, 1])),
  });
  return new Map([
    ['a', { ...stateOf(ofA), errors }],
    ['b', stateOf(ofB)],
  ]);
}

test('a timer and a reply are missing until they are counted, or are themselves dead-lettered', () => {
  const { checker, run } = checkerOf({ serial: 10, reply: 11 });
  checker.acknowledged({ agent: 'a', serial: 1, total: 1, timer: { afterMs: 0, serial: 12 } });
  expect(checker.whatIsMissing(states([12], [10]))).toContain('the reply 11');
  expect(checker.whatIsMissing(states([11], [10]))).toContain('the timer 12');
  expect(checker.whatIsMissing(states([11, 12], []))).toBeUndefined();
  const deadLetter = (task: string, content: object): void => {
    run('eu-1', 'a', content, task);
    checker.at('eu-1').reported?.('n1', report(1, 'taskSetAside', { agent: 'a', task }));
  };
  deadLetter('~r:a', { reply: { serial: 11 } });
  expect(checker.whatIsMissing(states([], []))).toContain('the timer 12');
  deadLetter('~t:a', { serial: 12 });
  expect(checker.whatIsMissing(states([], []))).toBeUndefined();
});

test('each message without a reply that does not arrive needs a report', () => {
  const { checker, drop } = checkerOf({ serial: 10 }, { serial: 11 });
  drop('eu-1', 'agentUnknown');
  expect(checker.whatIsMissing(states([], []))).toContain('10, 11 of a to b, of which 1 are reported');
  expect(checker.whatIsMissing(states([], [11]))).toBeUndefined();
});

test('a reply must say what happened to its message', () => {
  const { checker, known } = checkerOf({ serial: 10, reply: 11 });
  expect(() => checker.judge(states([11], []))).toThrow('was answered, and has had no effect');
  for (const code of ['siteRefuses', 'agentUnknown']) {
    checker.judge(states([11], [], { 11: code }));
    expect(() => checker.judge(states([11], [10], { 11: code }))).toThrow(`was refused with ${code}`);
  }
  checker.judge(states([11], [10], { 11: 'outcomeUnknown' }));
  known.parted = 'b';
  checker.judge(states([11], [10], { 11: 'agentUnknown' }));
});

test('a message may arrive after a later one only if its outcome is unknown', () => {
  const { checker, run, drop } = checkerOf({ serial: 10 }, { serial: 11 });
  for (const serial of [11, 10]) run('eu-1', 'b', { serial });
  drop('home', 'siteRefuses');
  expect(() => checker.judge(states([], [10, 11]))).toThrow('ran before the earlier message 10');
  drop('home', 'outcomeUnknown');
  checker.judge(states([], [10, 11]));
});

test('a sender may miss an agent of home only from a site, or if that agent is at a site that parts', () => {
  const { known, run, drop } = checkerOf();
  const reply = { reply: { serial: 11 }, error: { code: 'agentUnknown', message: 'no such agent' } };
  run('eu-1', 'a', { serial: 1 });
  run('home', 'a', { serial: 2, send: { to: 'b', serial: 10, reply: 11 } });
  known.parted = 'c';
  expect(() => run('home', 'a', reply)).toThrow('a has stayed at home');
  expect(() => drop('home', 'agentUnknown')).toThrow('at home');
  known.parted = 'b';
  run('home', 'a', reply);
  drop('home', 'agentUnknown');
  known.parted = '';
  run('eu-1', 'a', { serial: 3 });
  run('home', 'a', reply);
});

test('an undisturbed message must have the expected outcome', () => {
  const { checker } = checkerOf();
  checker.acknowledged({ agent: 'a', serial: 1, total: 1, send: { to: 'b', serial: 10, reply: 11 }, expected: 'ok' });
  checker.judge(states([11], [10]));
  expect(() => checker.judge(states([11], [10], { 11: 'outcomeUnknown' }))).toThrow('and not with ok');
});
