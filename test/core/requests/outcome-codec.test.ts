import { expect, test } from 'vitest';
import { frameBytesMax } from '../../../node/core/interface/codec.ts';
import type { Operation, Outcome } from '../../../node/core/interface/operation.ts';
import { errors, refusal } from '../../../node/core/model/errors.ts';
import { limits } from '../../../node/core/model/settings.ts';
import { reasonBytes } from '../../../node/core/primitives/text.ts';
import { validate } from '../../../node/core/requests/operation-table.ts';
import {
  decodeOutcome,
  encodeOutcome,
  explainOlderNode,
  outcomeOf,
  tooLargeToTell,
} from '../../../node/core/requests/outcome-codec.ts';

const codeOf = (outcome: Outcome): string => (outcome.ok ? 'ok' : outcome.error.code);

test('an outcome is decoded as it was encoded, with its bytes and its age', () => {
  const outcomes: Outcome[] = [
    { ok: true, result: { key: 'a', value: Uint8Array.of(0, 255), index: 7 }, asOf: { index: 9, ageMs: 3 } },
    refusal(errors.keyUnknown({ key: 'a' })),
  ];
  for (const outcome of outcomes) expect(decodeOutcome(encodeOutcome(outcome))).toEqual(outcome);
});

test('an outcome that is too large is reported as such, never as a failed command', () => {
  const put: Operation = { type: 'kvPut', key: 'a', value: new Uint8Array(1) };
  expect(codeOf(tooLargeToTell({ type: 'agents', consistency: 'leader' }))).toBe('answerTooLarge');
  expect(codeOf(tooLargeToTell({ type: 'delete', agent: 'x' }))).toBe('outcomeUnknown');
  expect(codeOf(tooLargeToTell(put))).toBe('outcomeUnknown');
  expect(encodeOutcome(tooLargeToTell(put)).byteLength).toBeLessThan(limits.answerBytesMax);
  expect(limits.answerBytesMax).toBeLessThan(frameBytesMax);
});

test('a host that does not know a read of an agent is reported as too old', () => {
  const read: Operation = { type: 'history', agent: 'a', ttlMs: 1 };
  const refusalOf = (operation: object) =>
    refusal(errors.bodyMalformed({ reason: validate(operation as Operation) ?? '' }));
  expect(explainOlderNode(refusalOf({ type: 'of a later version' }), read, 'node-2')).toMatchObject({
    error: {
      code: 'hostTooOld',
      message: expect.stringMatching(/^node-2 runs an older version.*history of agent "a"/),
    },
  });
  expect(codeOf(explainOlderNode(refusalOf({ ...read, ttlMs: -1 }), read, 'node-2'))).toBe('bodyMalformed');
  const change: Operation = { type: 'revokeToken', token: 'a', revokedBy: 'b' };
  expect(codeOf(explainOlderNode(refusalOf({ type: 'of a later version' }), change, 'node-2'))).toBe('nodeTooOld');
});

test.each([
  ['', 'taskFailed'],
  ['taskCancelled', 'taskCancelled'],
  ['taskSetAside', 'taskSetAside'],
])("a branch's refusal %j says that it is provisional, and the majority's does not", (kind, code) => {
  const answer = { agent: 'a', task: 't', ok: false, value: reasonBytes('no'), refusal: kind };
  const details = { agent: 'a', task: 't', provisional: true, branch: 'b1' };
  expect(outcomeOf({ ...answer, branch: 'b1' })).toMatchObject({ error: { code, details } });
  expect(outcomeOf(answer)).not.toHaveProperty('error.details.provisional');
});
