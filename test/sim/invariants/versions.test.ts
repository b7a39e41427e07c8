import { describe, expect, test } from 'vitest';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import { OneNumber, OneVersion, TurnedBack } from '../../../sim/invariants/versions.ts';
import { Ledger } from '../../../sim/world/oracle/ledger.ts';
import { created, joined, report } from './planted.ts';

describe('anytime-one-version', () => {
  type Report = EffectOf<'report'>['report'];

  /** Agents a and b of a type, both placed in version 1. */
  function watching() {
    const ledger = new Ledger();
    const checker = new OneVersion(ledger);
    let index = 3;
    const tell = (...reports: Report[]): void => {
      for (const one of reports) {
        index = one.index;
        ledger.reported('n1', one);
        checker.reported('n1', one);
      }
    };
    const say = (kind: string, details: object): void => tell(report(index + 1, kind, { type: 'counter', ...details }));
    const place = (agent: string, version?: number): void =>
      say('agentPlaced', { agent, host: 'n1', epoch: index + 1, holders: ['n1'], version });
    const start = (agent: string, version?: number): void => {
      const effect = {
        agent,
        agentType: 'counter',
        epoch: ledger.agents.get(agent)?.placement?.epoch ?? 0,
        source: '',
      };
      checker.did('n1', { type: 'startAgent', ...effect, version, state: undefined });
    };
    tell(joined(1, 'n1'), created(2, 'a', 'b'));
    place('a');
    place('b');
    return { say, place, start };
  }

  const end = (outcome: string, stays: string[] = []) => ({ since: 5, to: 2, outcome, reason: 'why', stays });

  test('a rollout that upgrades one agent after the other, or goes back, is accepted', () => {
    const { say, place, start } = watching();
    start('a');
    say('rolloutBegun', { since: 5, to: 2 });
    for (const agent of ['a', 'b']) {
      place(agent, 2);
      start(agent, 2);
      place(agent);
      start(agent, 2);
      say('rolloutSettled', { agent });
    }
    say('rolloutEnded', end('complete'));
    say('rolloutBegun', { since: 20, to: 3 });
    place('a', 3);
    say('rolloutTurned', {});
    place('a', 2);
    say('rolloutEnded', { ...end('rolledBack'), to: 3 });
  });

  test('an agent that runs another version than the log assigned is a violation', () => {
    const { say, place, start } = watching();
    expect(() => start('a', 2)).toThrow('n1 starts version 2 of a in epoch 3, which the log placed in version 1');
    say('rolloutBegun', { since: 5, to: 2 });
    place('a', 2);
    expect(() => start('a')).toThrow('which the log placed in version 2');
  });

  test('a deleted agent need not hold, even if another one gets its name', () => {
    const { say, place } = watching();
    say('rolloutBegun', { since: 5, to: 2 });
    place('a', 2);
    say('agentDeleted', { agent: 'a' });
    say('agentsCreated', { agents: ['a'] });
    place('b', 2);
    expect(() => place('a', 2)).toThrow('a is upgraded although b has not held yet');
  });

  test('two agents that are upgraded at a time are a violation', () => {
    const { say, place } = watching();
    say('rolloutBegun', { since: 5, to: 2 });
    place('a', 2);
    expect(() => place('b', 2)).toThrow('b is upgraded although a has not held yet');
  });

  test('the end of a rollout with agents on the wrong version, or without a reason, is a violation', () => {
    const upgraded = () => {
      const stage = watching();
      stage.say('rolloutBegun', { since: 5, to: 2 });
      stage.place('a', 2);
      stage.say('rolloutSettled', { agent: 'a' });
      return stage;
    };
    expect(() => upgraded().say('rolloutEnded', end('complete'))).toThrow('ended as complete with b on version 1');
    expect(() => upgraded().say('rolloutEnded', end('rolledBack'))).toThrow('ended as rolledBack with a on version 2');
    expect(() => upgraded().say('rolloutEnded', end('rolledBack', ['a']))).not.toThrow();
    expect(() => upgraded().say('rolloutEnded', { ...end('rolledBack', ['a']), reason: '' })).toThrow(
      'without a reason',
    );
  });

  test('a rollout that ends before its last agent has held is a violation', () => {
    const { say, place } = watching();
    say('rolloutBegun', { since: 5, to: 2 });
    place('a', 2);
    say('rolloutSettled', { agent: 'a' });
    place('b', 2);
    expect(() => say('rolloutEnded', end('complete'))).toThrow('is complete although b has not held yet');
  });
});

describe('anytime-turned-back', () => {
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

  test('a rollout that retries an agent after three failures is a violation', () => {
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
});

describe('anytime-one-number', () => {
  /** Returns a function that places agent a or b, and starts it with this version and source. */
  function starter() {
    const ledger = new Ledger();
    const checker = new OneNumber(ledger);
    for (const one of [joined(1, 'n1'), created(2, 'a', 'b')]) ledger.reported('n1', one);
    let epoch = 2;
    return (agent: string, version: number, source: string): void => {
      epoch += 1;
      ledger.reported('n1', report(epoch, 'agentPlaced', { agent, host: 'n1', epoch, holders: ['n1'], version }));
      checker.did('n1', { type: 'startAgent', agent, agentType: 'counter', epoch, source, version, state: undefined });
    };
  }

  test('code may get another number once no agent runs it', () => {
    const start = starter();
    start('a', 1, 'old');
    start('a', 2, 'new');
    start('b', 3, 'old');
  });

  test('two agents that run the same code as different versions are a violation', () => {
    const start = starter();
    start('a', 1, 'old');
    expect(() => start('b', 3, 'old')).toThrow('b runs version 3 of counter, and a runs the same code as version 1');
  });
});
