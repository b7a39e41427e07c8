import { describe, expect, test } from 'vitest';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { prefixed, type RowWriter } from '../../../node/lib/rows/rows.ts';
import { tuple } from '../../../node/lib/rows/tuple.ts';
import { KeptUntilSettled, SameState } from '../../../sim/invariants/replicas.ts';
import { at, batchOf, bytes, changeOf, created, ledgerOf, resultOf } from './planted.ts';

describe('anytime-same-state', () => {
  const step = (epoch: number, sequence: number, checksum: number) =>
    changeOf('a', epoch, epoch, sequence, { checksum });

  test('replicas with equal states at the same step are accepted, whatever an older epoch had', () => {
    const checker = new SameState();
    checker.replicaChanged('n1', step(2, 2, 12));
    checker.replicaChanged('n2', step(2, 2, 12));
    checker.replicaChanged('n2', step(3, 2, 99));
    checker.replicaChanged('n1', step(2, 3, 13));
    expect(() => checker.replicaChanged('n1', step(3, 2, 99))).not.toThrow();
  });

  test('two replicas that differ at a step are a violation', () => {
    const checker = new SameState();
    checker.replicaChanged('n1', step(2, 2, 12));
    expect(() => checker.replicaChanged('n2', step(2, 2, 13))).toThrow(
      'n2 and n1 keep different states as step 2 of epoch 2',
    );
  });
});

describe('anytime-kept-until-settled', () => {
  const sent = '~m:b:10-5-0-0';
  const deleteResults = (rows: RowWriter): void => rows.deleteRange(prefixed(spaces.message));

  /** `a` has the result of a message from step 5 of the `b` that was created at index 10. Then it writes this. */
  const next =
    (write: (rows: RowWriter) => void, createdAt = 10) =>
    () => {
      const checker = new KeptUntilSettled(ledgerOf(created(createdAt, 'b')));
      checker.replicaChanged('n1', changeOf('a', 1, 1, 1, { results: [resultOf(sent, 1)] }));
      checker.replicaChanged('n1', changeOf('a', 1, 1, 9, { previous: at(1, 1), writes: batchOf(write) }));
    };

  const settling = (sender: string, below: number) => (rows: RowWriter) => {
    deleteResults(rows);
    rows.put(spaces.sender + tuple(sender), bytes(String(below)));
  };

  test.each([
    ['for no reason', deleteResults],
    ['with a mark that does not cover it', settling('b:10', 5)],
    ['for a namesake of its sender', settling('b:20', 7)],
  ])('the result of a message that is deleted %s is a violation', (_what, write) => {
    expect(next(write)).toThrow(`with step 9 of a, n1 deleted the result of ${sent}, which has not settled`);
  });

  test('the result of a message may be deleted when it has settled, or its sender is gone', () => {
    expect(next(settling('b:10', 6))).not.toThrow();
    expect(next(deleteResults, 20)).not.toThrow();
  });

  test.each(['b:10', 'b:10.14', 'b:branch:10'])(
    'forgetting %s is a violation while the log has that agent',
    (sender) => {
      const forget = (rows: RowWriter): void => rows.delete(spaces.sender + tuple(sender));
      expect(next(forget)).toThrow(`with step 9 of a, n1 forgets ${sender}, which was not deleted`);
      expect(next(forget, 20)).not.toThrow();
    },
  );
});
