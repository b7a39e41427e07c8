import { expect, test } from 'vitest';
import { siteFrames } from '../../../node/features/sites/link/frames.ts';

const answerWith = (code: string) => ({ id: 1, outcome: { ok: false, error: { code, message: 'no', details: {} } } });

test.each(['backlogFull', 'taskOver', 'homeRefuses'])("accepts a site's answer with the error %s", (code) => {
  expect(siteFrames.answer(answerWith(code))).toBe(true);
});

test('refuses an answer with an unknown error', () => {
  expect(siteFrames.answer(answerWith('toString'))).toBe(false);
});
