import { expect, test } from 'vitest';
import { TurnedBack } from '../../../../sim/checkers/anytime/turned-back.ts';
import { report } from '../planted.ts';

/** Agents a and b of one type, which is being upgraded. */
function upgrading() {
  const checker = new TurnedBack(() => 'counter');
  let index = 0;
  const say = (kind: string, details: object): void =>
    checker.reported('n1', report(++index, kind, { type: 'counter', ...details }));
  /** One preparation of an agent, which fails for this reason. */
  const fail = (agent: string, reason = 'no thread', isOfHost = true, goal: object = { version: 2 }): void => {
    say('migrationBegun', { agent, ...goal });
    const since = index;
    if (isOfHost) checker.happened('n1', { type: 'agentPrepared', agent, migration: since, reason });
    say('migrationFailed', { agent, since, reason: `it failed: ${reason}` });
  };
  say('rolloutBegun', { since: 1, to: 2 });
  return { say, fail };
}

test('a rollout that tries an agent once more after three failures is a violation', () => {
  const { fail } = upgrading();
  for (let i = 0; i < 3; i++) fail('a');
  expect(() => fail('a')).toThrow('a is prepared for a new version once more after 3 failures');
});

test('a rollout that goes back in time may prepare agents for the earlier version', () => {
  const { say, fail } = upgrading();
  for (let i = 0; i < 3; i++) fail('a');
  say('rolloutTurned', {});
  for (let i = 0; i < 5; i++) fail('a');
});

test('failures of several agents, of several rollouts, and of no host are not added up', () => {
  const { say, fail } = upgrading();
  for (const agent of ['a', 'a', 'b', 'b', 'a', 'a']) fail(agent);
  say('rolloutBegun', { since: 20, to: 3 });
  fail('a');
  for (let i = 0; i < 5; i++) fail('a', 'n1 died', false);
});

test('a failed move to another node is no failure of the new version', () => {
  const { fail } = upgrading();
  fail('a');
  fail('a');
  fail('a', 'no thread', true, {});
  fail('a');
  expect(() => fail('a')).toThrow('after 3 failures');
});
