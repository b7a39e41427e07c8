import { expect, test } from 'vitest';
import { MovedOnce } from '../../../../sim/checkers/anytime/moved-once.ts';
import { report } from '../planted.ts';

/** An agent that an operator moved at 1 s, and that is to stay for 10 s. */
function watching() {
  let nowMs = 1_000;
  let index = 5;
  const checker = new MovedOnce(() => nowMs, 10_000);
  const say = (kind: string, details: object = {}): void =>
    checker.reported('n1', report(++index, kind, { agent: 'a', ...details }));
  say('migrationBegun');
  say('agentPlaced', { migration: 6 });
  return { say, at: (ms: number) => (nowMs = ms) };
}

test('a rebalance may move an agent that has stayed for long enough', () => {
  const { say, at } = watching();
  at(11_000);
  say('migrationBegun', { rebalances: true });
});

test('other reasons may move an agent at any time, and a new agent of its name has never moved', () => {
  const { say } = watching();
  say('migrationBegun');
  for (const kind of ['agentsCreated', 'agentsRestoring']) {
    say('agentPlaced', { migration: 6 });
    say(kind, { agents: ['a'] });
    say('migrationBegun', { rebalances: true });
  }
});

test('a second move by a rebalance that comes too early is a violation', () => {
  const { say, at } = watching();
  at(4_000);
  expect(() => say('migrationBegun', { rebalances: true })).toThrow(/moves a for the sake of balance 3000 ms after/);
});
