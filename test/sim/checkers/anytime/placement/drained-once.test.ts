import { expect, test } from 'vitest';
import { entryKinds } from '../../../../../consensus/entry.ts';
import { writeEntry } from '../../../../../node/kernel/log/records.ts';
import { DrainedOnce } from '../../../../../sim/checkers/anytime/placement/drained-once.ts';
import { bytes, report } from '../../planted.ts';

test('a second drain for one request id is a violation, as long as the log remembers the id', () => {
  const checker = new DrainedOnce((index) => index);
  const drain = (index: number, request?: string): void => {
    const data = bytes(JSON.stringify({ kind: 'drainBegin', plan: { request }, atMs: 1 }));
    checker.durable('n1', [writeEntry({ index, term: 1, kind: entryKinds.command, data })]);
    for (const node of ['n1', 'n2']) checker.queued(node, { type: 'report', report: report(index, 'drainBegun') });
  };
  for (const [at, request] of ['a', 'b', undefined, undefined].entries()) drain(at + 1, request);
  expect(() => drain(5, 'a')).toThrow('entry 5 begins the drain of request a again, after entry 1');
  drain(2_000, 'b');
});
