import { expect, test } from 'vitest';
import { OneNumber } from '../../../../../sim/checkers/anytime/upgrade/one-number.ts';
import { Ledger } from '../../../../../sim/oracle/ledger.ts';
import { created, joined, report } from '../../planted.ts';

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
