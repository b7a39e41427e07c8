import { expect, test } from 'vitest';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { writeMailbox } from '../../../node/agents/tasks/mail-table.ts';
import { ArrivingRows } from '../../../node/features/backup/restore/arriving-rows.ts';
import { piecesOf } from '../../../node/lib/rows/piece.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { rowsWith } from '../../../sim/workloads/backup/saved-agent.ts';

function sample() {
  const results = [{ task: 't', sequence: 1, ok: true, value: toBytes('1'), valueDropped: false }];
  const rows = rowsWith(new Uint8Array(50_000), { version: 3, results });
  const letters = [{ id: '~m:a:1-1-0-0', sequence: 1, to: 'b', task: 1, priority: 0, key: '', reply: 2 }];
  writeMailbox(rows, { letters, timers: [{ name: 'n', id: '~t:a:1-1-0', atMs: 5, task: 3 }] });
  return rows;
}

function arrived(pieces: Iterable<Uint8Array>): ArrivingRows {
  const rows = new ArrivingRows();
  for (const piece of pieces) rows.add(piece);
  return rows;
}

test('arriving rows have one checksum however they are cut, and other rows have another', () => {
  const rows = sample();
  const { checksum } = arrived(piecesOf(rows, 1e6));
  expect(arrived(piecesOf(rows, 1))).toMatchObject({ isComplete: true, version: 3, checksum });
  rows.put(`${spaces.own}key`, toBytes('value'));
  expect(arrived(piecesOf(rows, 1e6)).checksum).not.toBe(checksum);
});

test('arriving rows are refused if a piece is missing', () => {
  expect(() => arrived(piecesOf(sample(), 1).drop(1))).toThrow('out of order');
});

test.each([
  ['version', spaces.version, 'three'],
  ['retention', spaces.retention, '{}'],
  ['result', `${spaces.chosenId}t`, '\x7f'],
  ['summary of the mailbox', `${spaces.mailbox}s`, 'null'],
  ['payload of a message', `${spaces.mailbox}pm`, '{'],
  ['key of a timer', `${spaces.mailbox}wno tuple`, ''],
])('arriving rows are refused if the %s is malformed', (_, key, value) => {
  const rows = sample();
  rows.put(key, toBytes(value));
  expect(() => arrived(piecesOf(rows, 1e6))).toThrow(/./);
});
