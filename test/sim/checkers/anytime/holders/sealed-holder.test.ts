import { expect, test } from 'vitest';
import { keys } from '../../../../../node/kernel/log/records.ts';
import { SealedHolder } from '../../../../../sim/checkers/anytime/holders/sealed-holder.ts';
import { created, ledgerOf, putHolder } from '../../planted.ts';

/** By the log n1 is a holder of a in epoch 3 and in no later one; epoch 5 is active. */
function sealedHolder(isOlder = false, { agents } = ledgerOf()): SealedHolder {
  const holders = (epoch: number): string[] => (epoch <= 3 ? ['n1', 'n2'] : ['n2', 'n3']);
  const placement = (_agent: string, epoch: number) => ({ epoch, host: 'n2', holders: holders(epoch) });
  const checker = new SealedHolder({ placement, agents }, () => isOlder);
  for (const epoch of [3, 5]) {
    checker.reported('n2', { index: 9, kind: 'agentActive', details: { agent: 'a', epoch } } as never);
  }
  return checker;
}

/** n1 holds a: step 7 of epoch 3, sealed at 4. */
function holder(): SealedHolder {
  const checker = sealedHolder();
  checker.durable('n1', [putHolder('a', 3, 3, 6)]);
  checker.durable('n1', [putHolder('a', 3, 3, 7)]);
  checker.durable('n1', [putHolder('a', 4, 3, 7)]);
  return checker;
}

test('a holder that advances, is sealed and accepts a later epoch is accepted', () => {
  const checker = holder();
  checker.durable('n1', [putHolder('a', 4, 4, 7)]);
  checker.durable('n1', [putHolder('a', 4, 4, 8)]);
  checker.durable('n2', [putHolder('a', 1, 1, 1)]);
});

test('a holder that forgot the agent may begin anew', () => {
  const checker = holder();
  checker.durable('n1', [{ key: keys.holder('a'), value: undefined }]);
  checker.durable('n1', [putHolder('a', 1, 1, 0)]);
});

test('a holder forgets only an agent that was deleted', () => {
  const forget = (createdAt: number): void => {
    const checker = sealedHolder(false, ledgerOf(created(createdAt, 'a')));
    checker.durable('n1', [putHolder('a', 4, 3, 7)]);
    checker.durable('n1', [{ key: keys.holder('a'), value: undefined }]);
    checker.finish();
  };
  forget(5);
  forget(4);
  expect(() => forget(2)).toThrow('n1 forgot step 7 of epoch 3, sealed at 4, though a was not deleted since');
});

test('a node whose disk was replaced by an older copy is not held to the seals that it has forgotten', () => {
  const checker = sealedHolder(true);
  checker.durable('n1', [putHolder('a', 6, 3, 7)]);
  checker.durable('n1', [putHolder('a', 5, 3, 7)]);
});

test('a former holder may delete a state that a later epoch has taken over', () => {
  const checker = holder();
  checker.durable('n1', [putHolder('a', 5, 0, 0)]);
  checker.durable('n1', [putHolder('a', 6, 6, 1)]);
});

test.each([
  ['it let go of what no active epoch', putHolder('a', 3, 3, 7), putHolder('a', 3, 0, 0)],
  ['it let go of what no active epoch', putHolder('a', 4, 3, 7), putHolder('a', 4, 0, 0)],
  ['it let go of what no active epoch', putHolder('a', 6, 6, 7), putHolder('a', 6, 0, 0)],
  ['its seal was taken back', putHolder('a', 6, 3, 7), putHolder('a', 5, 0, 0)],
  ['it took an epoch below its seal', putHolder('a', 5, 0, 0), putHolder('a', 5, 4, 1)],
  ['its seal was taken back', putHolder('a', 4, 3, 7), putHolder('a', 3, 3, 7)],
  ['it took an epoch below its seal', putHolder('a', 4, 3, 7), putHolder('a', 4, 3, 8)],
  ['it went back', putHolder('a', 2, 5, 9), putHolder('a', 2, 3, 10)],
  ['it went back', putHolder('a', 3, 3, 7), putHolder('a', 3, 3, 6)],
])('a violation: %s', (what, before, now) => {
  const checker = sealedHolder();
  checker.durable('n1', [before]);
  const judge = (): void => {
    checker.durable('n1', [now]);
    checker.finish();
  };
  expect(judge).toThrow(what);
});

test('an epoch may be reported active right after the sync that deleted a state', () => {
  const checker = holder();
  checker.durable('n1', [putHolder('a', 6, 6, 7)]);
  checker.durable('n1', [putHolder('a', 7, 0, 0)]);
  checker.reported('n1', { index: 12, kind: 'agentActive', details: { agent: 'a', epoch: 7 } } as never);
  checker.durable('n2', [putHolder('a', 7, 7, 1)]);
});
