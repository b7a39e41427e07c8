import { expect, test } from 'vitest';
import { DeletionSealed } from '../../../../../sim/checkers/anytime/holders/deletion-sealed.ts';
import { activated, created, ledgerOf, placed, putHolder, report } from '../../planted.ts';

const deletion = (index: number) => report(index, 'agentDeleted', { agent: 'a' });
const replacement = report(4, 'agentsRestoring', { agents: ['a'], replaced: ['a'], type: 'counter' });

/** An agent on three holders, whose end was proposed at index 4 and time 0. */
function deleted(ends = [deletion(4)]) {
  const holders = ['n1', 'n2', 'n3'];
  const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, holders), activated(3, 'a', 2), ...ends);
  const times = { sealMs: 0, goneMs: 0 };
  const proposedMs = (index: number): number => (index === 4 ? 0 : times.goneMs);
  const checker = new DeletionSealed(ledger, { nowMs: () => times.sealMs, proposedMs, fenceMs: 8_000 });
  return {
    seal(node: string, atMs: number, epoch = 4): void {
      times.sealMs = atMs;
      checker.durable(node, [putHolder('a', epoch, 2, 7)]);
    },
    callGone(atMs: number): void {
      times.goneMs = atMs;
      checker.reported('n1', report(9, 'agentGone', { agent: 'a', index: ends.at(-1)?.index }));
    },
  };
}

test('an agent may be called gone when two of its three holders are sealed, or when the fence is over', () => {
  const { seal, callGone } = deleted();
  seal('n1', 10);
  seal('n3', 20);
  callGone(20);
  deleted().callGone(8_000);
});

test('a seal that follows the proposal, or is of an earlier epoch, does not count', () => {
  const { seal, callGone } = deleted();
  seal('n1', 10);
  seal('n2', 10, 3);
  seal('n3', 21);
  expect(() => callGone(20)).toThrow('calls a gone while n2, n3, a majority of its holders, are not sealed');
});

test.each([
  ['was replaced', [replacement]],
  ['was replaced, and whose successor was deleted before it ran,', [replacement, deletion(6)]],
])('an agent that %s needs its seals too', (_, ends) => {
  const { seal, callGone } = deleted(ends);
  seal('n1', 10);
  expect(() => callGone(20)).toThrow('n2, n3, a majority of its holders, are not sealed');
  seal('n2', 30, ends.at(-1)?.index);
  callGone(30);
});

test('the fence of a replaced agent is counted from the replacement, not from a later deletion', () => {
  expect(() => deleted([replacement, deletion(6)]).callGone(8_000)).not.toThrow();
});
