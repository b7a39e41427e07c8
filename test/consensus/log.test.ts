import { expect, test } from 'vitest';
import { Log } from '../../consensus/log.ts';
import { type Entry, entryKinds } from '../../consensus/message.ts';

const entry = (index: number, bytes: number): Entry => ({
  index,
  term: 1,
  kind: entryKinds.command,
  data: new Uint8Array(bytes),
});

test('the size of the log follows every change of its entries', () => {
  const log = new Log([entry(1, 1), entry(2, 20)], 1);
  log.append([entry(3, 300), entry(4, 4_000)]);
  expect(log.bytes).toBe(4_321);
  log.truncateFrom(4);
  expect(log.bytes).toBe(321);
  log.compactTo(2);
  expect(log.bytes).toBe(300);
  log.resetTo({ index: 9, term: 1 });
  expect(log.bytes).toBe(0);
});
