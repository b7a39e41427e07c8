import { expect, test } from 'vitest';
import { toBytes } from '../../../node/lib/text.ts';
import { StaysForgotten } from '../../../sim/flows/checkers/stays-forgotten.ts';

const started = '1 {"t":"started","atMs":0,"id":"r"}\n';
const ended = '1 {"t":"ended","atMs":1,"status":"succeeded","value":""}\n';
const deny = (run: string, text: string) => () =>
  new StaysForgotten().denied({ type: 'denied', agent: 'flow', run, to: 'a user', state: toBytes(text) });

test('the checker reports a run that is said to be gone while the state still has it', () => {
  expect(deny('r', started + ended)).toThrow('flow tells a user that r is gone, and a restart would bring it back');
});

test('the checker accepts a run that never began, is recorded as forgotten, or is partly cleaned away', () => {
  expect(deny('other', started + ended)).not.toThrow();
  expect(deny('r', `${started}${ended}2 {"t":"forgot","serial":1}\n`)).not.toThrow();
  expect(deny('r', ended)).not.toThrow();
});
