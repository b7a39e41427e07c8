import { expect, test } from 'vitest';
import { toBytes } from '../../../node/lib/text.ts';
import { BoundedJournal } from '../../../sim/flows/checkers/bounded-journal.ts';

const checker = new BoundedJournal({
  operationsMax: 1,
  runBytesMax: 10_000,
  unfinishedBytesMax: 15_000,
  unfinishedBytesHardMax: 20_000,
  finishedBytesMax: 0,
});
const started = (serial: number, bytes: number): string =>
  `${serial} {"t":"started","atMs":0,"id":"r${serial}","input":"${'x'.repeat(bytes)}"}\n`;
const ended = (serial: number): string => `${serial} {"t":"ended","atMs":1,"status":"succeeded","value":""}\n`;
const opened = (key: string): string => `1 {"t":"opened","atMs":0,"key":"${key}","kind":"step","name":"s"}\n`;
const grow = (text: string) => () => checker.grown({ type: 'grown', agent: 'flow', state: toBytes(text) });
const refuse = (text: string) => () => checker.full({ type: 'full', agent: 'flow', state: toBytes(text) });
const three = started(1, 10_000) + started(2, 10_000) + started(3, 10_000);

test('the checker reports a run that resends have grown far beyond its limit', () => {
  const resend = '1 {"t":"sent","link":"1","count":1,"bytes":9}\n1 {"t":"delivered","link":"1","count":0}\n';
  expect(grow(started(1, 0) + resend.repeat(120))).not.toThrow();
  expect(grow(started(1, 0) + resend.repeat(250))).toThrow(/r1 takes \d+ bytes at flow, and the limit is 10000/);
});

test('the checker reports a run with too many operations', () => {
  expect(grow(started(1, 0) + opened('1'))).not.toThrow();
  expect(grow(started(1, 0) + opened('1') + opened('2'))).toThrow('r1 has 2 operations, and the limit is 1');
});

test('the checker reports unfinished runs that are too large together', () => {
  expect(grow(three + ended(1))).not.toThrow();
  expect(grow(three)).toThrow(/the unfinished runs of flow take \d+ bytes, and the limit is 20000/);
});

test('the checker reports a start that an agent with room refuses', () => {
  expect(refuse(three + ended(1))).not.toThrow();
  expect(refuse(three + ended(1) + ended(2))).toThrow('flow refuses a start');
});
