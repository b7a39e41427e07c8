import { expect, test } from 'vitest';
import { finalOutcomeOf } from '../../../node/agents/requests/task-route.ts';
import { kvErrors } from '../../../node/features/kv/module.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../node/kernel/model/errors.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { noModules } from '../../../node/kernel/registry.ts';
import {
  decodeOperation,
  decodeOutcome,
  encodeOperation,
  encodeOutcome,
  tooLargeToTell,
} from '../../../node/kernel/rpc/codec.ts';
import { reasonBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';

const codeOf = (outcome: Outcome): string => (outcome.ok ? 'ok' : outcome.error.code);

test('an outcome is decoded as it was encoded, with its bytes and its age', () => {
  const outcomes: Outcome[] = [
    { ok: true, result: { key: 'a', value: Uint8Array.of(0, 255), index: 7 }, asOf: { index: 9, ageMs: 3 } },
    refusal(kvErrors.keyUnknown({ key: 'a' })),
  ];
  for (const outcome of outcomes) expect(decodeOutcome(encodeOutcome(outcome))).toEqual(outcome);
});

test('an outcome that is too large is reported as such, never as a failed command', () => {
  const put: Operation = { type: 'kvPut', key: 'a', value: new Uint8Array(1) };
  const tooLarge = (operation: Operation) => tooLargeToTell(operation, modules.declarationOf(operation));
  expect(codeOf(tooLarge({ type: 'agents', consistency: 'leader' }))).toBe('answerTooLarge');
  expect(codeOf(tooLarge({ type: 'delete', agent: 'x' }))).toBe('outcomeUnknown');
  expect(codeOf(tooLarge(put))).toBe('outcomeUnknown');
  expect(encodeOutcome(tooLarge(put)).byteLength).toBeLessThan(limits.answerBytesMax);
  expect(limits.answerBytesMax).toBeLessThan(limits.messageBytesMax);
});

test.each([
  ['', 'taskFailed'],
  ['taskCancelled', 'taskCancelled'],
  ['taskSetAside', 'taskSetAside'],
])("a branch's refusal %j says that it is provisional, and the majority's does not", (kind, code) => {
  const answer = { agent: 'a', task: 't', ok: false, value: reasonBytes('no'), refusal: kind };
  const details = { agent: 'a', task: 't', provisional: true, branch: 'b1' };
  expect(finalOutcomeOf({ ...answer, branch: 'b1' })).toMatchObject({ error: { code, details } });
  expect(finalOutcomeOf(answer)).not.toHaveProperty('error.details.provisional');
});

test('large bytes in an operation travel as they are, whatever they contain', () => {
  const piece = new Uint8Array(70_000).map((_, at) => at);
  const operation = { type: 'restoreState', agent: 'a\nb', id: 'r', piece } as const;
  const encoded = encodeOperation(operation);
  expect(encoded.length).toBeLessThan(piece.length + 200);
  expect(decodeOperation(encoded, noModules)).toEqual(operation);
  expect(() => decodeOperation(encoded.subarray(0, 20), noModules)).toThrow(SyntaxError);
});
