import { expect, test } from 'vitest';
import { DurableRead } from '../../../../../sim/checkers/anytime/holders/durable-read.ts';
import { bytes, created, ledgerOf, placed, putHolder } from '../../planted.ts';

function confirm(checker: DurableRead, node: string, epoch: number, standing = true): void {
  checker.sent(node, 'c', { type: 'confirmed', body: { agent: 'a', epoch, round: 1, standing, sealedEpoch: epoch } });
}

/** In epoch 2 the holders of a are n1, n2 and n3. Step 8 is on n1, step 7 on n2, and n4 is no holder. */
function read(step: { epoch: number; sequence: number; provisional?: true }, others: DurableRead[] = []): void {
  const checker = new DurableRead(ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1', 'n2', 'n3'])), () => 0);
  checker.others = others;
  confirm(checker, 'n2', 2);
  checker.durable('n1', [putHolder('a', 2, 2, 8)]);
  checker.durable('n2', [putHolder('a', 2, 2, 7)]);
  checker.durable('n3', [putHolder('a', 2, 1, 9)]);
  checker.durable('n4', [putHolder('a', 2, 2, 8)]);
  const result = { agent: 'a', state: bytes('{}'), ...step };
  checker.answered('n5', 'q1', { type: 'state', agent: 'a', ttlMs: 1_000 }, { ok: true, result });
}

test('a read may return a step that a majority has or has passed', () => {
  read({ epoch: 2, sequence: 7 });
  read({ epoch: 2, sequence: 3 });
});

test('a read of a step that only one holder has in its epoch is a violation', () => {
  expect(() => read({ epoch: 2, sequence: 8 })).toThrow('n5 returned step 8 of epoch 2 of a, which is on 1 of 3');
});

test('a read of a branch needs no majority', () => {
  read({ epoch: 2, sequence: 8, provisional: true });
});

test('a read that was passed on needs a majority at the other cluster, which may have an epoch of the same number', () => {
  const site = new DurableRead(ledgerOf(created(1, 'a'), placed(2, 'a', 'a1', 2, ['a1'])), () => 0);
  expect(() => read({ epoch: 2, sequence: 8 }, [site])).toThrow('step 8 of epoch 2');
  site.durable('a1', [putHolder('a', 2, 2, 8)]);
  read({ epoch: 2, sequence: 8 }, [site]);
});

test('a read is a violation unless a majority of the holders has confirmed its epoch since it was asked', () => {
  let nowMs = 0;
  const checker = new DurableRead(ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1', 'n2', 'n3'])), () => nowMs);
  for (const node of ['n1', 'n2']) checker.durable(node, [putHolder('a', 2, 2, 7)]);
  const operation = { type: 'state', agent: 'a', ttlMs: 1_000 } as const;
  const result = { agent: 'a', state: bytes('{}'), epoch: 2, sequence: 7 };
  const answer = (request: string) => () => checker.answered('n5', request, operation, { ok: true, result });
  confirm(checker, 'n2', 2);
  nowMs = 1;
  for (const request of ['q1', 'q2']) checker.asked('n5', request, operation);
  confirm(checker, 'n2', 2, false);
  confirm(checker, 'n3', 1);
  confirm(checker, 'n4', 2);
  expect(answer('q1')).toThrow('which 1 of 3 holders have confirmed since the read was asked');
  confirm(checker, 'n3', 2);
  expect(answer('q2')).not.toThrow();
});
