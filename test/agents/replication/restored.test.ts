import { expect, test } from 'vitest';
import { restore } from '../../../node/agents/replication/restored.ts';
import { keys, writeResult } from '../../../node/kernel/log/records.ts';
import { ReplicaRecord } from '../../../node/kernel/wire/messages.ts';
import { noBytes } from '../../../node/lib/text.ts';

test.each([0, 3])("a result beyond its replica's step in table %i is a stray", (table) => {
  const record = ReplicaRecord.encode({ sealedEpoch: 9, epoch: 9, sequence: 2, state: noBytes, table });
  const results = [1, 2, 5_000].map((sequence) =>
    writeResult('a', { task: `t${sequence}`, sequence, ok: true, value: noBytes, valueDropped: false }, table),
  );
  const { holders, strays } = restore(
    new Map([[keys.replica('a'), record], ...results.map(({ key, value }) => [key, value ?? noBytes] as const)]),
  );
  expect(holders.get('a')?.results.map(({ task }) => task)).toEqual(['t1', 't2']);
  expect(strays).toEqual([keys.result('a', 5_000, table)]);
});
