import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { readReport } from '../../../node/features/flows/host/reports.ts';
import { manifestIn, whatIsWrongWithManifest } from '../../../node/features/flows/model/manifest.ts';
import { msOf } from '../../../sdk/flow/duration.ts';
import { nextTry } from '../../../sdk/flow/failures.ts';

const seeded = { seed: 30, numRuns: 300 };

test('a duration is the sum of its parts, however they are spaced', async () => {
  const units = [
    ['ms', 1],
    ['s', 1_000],
    ['Min', 60_000],
    ['hours', 3_600_000],
    ['day', 86_400_000],
  ] as const;
  const part = fc.tuple(fc.nat(999), fc.constantFrom('', ' '), fc.constantFrom(...units));
  const property = fc.property(
    fc.array(part, { minLength: 1, maxLength: 3 }),
    fc.constantFrom('', ' ', ', '),
    (parts, gap) => {
      const text = parts.map(([amount, space, [unit]]) => `${amount}${space}${unit}`).join(gap);
      expect(msOf(text)).toBe(parts.reduce((sum, [amount, , [, ms]]) => sum + amount * ms, 0));
    },
  );
  await fc.assert(property, seeded);
});

test.for(['', '5', '3 months', '-1 s', '1 s and', -1, Number.NaN, Number.POSITIVE_INFINITY])(
  '%j is no duration',
  (text) => {
    expect(() => msOf(text)).toThrow('is not a duration');
  },
);

test('Retry-After counts as seconds or as a date, also in an error that a library has wrapped', () => {
  const counts = { tries: 1, failures: 0, retries: 0, nowMs: Date.UTC(2027, 0, 1) };
  const after = (value: string) =>
    nextTry({ lastError: { statusCode: 503, responseHeaders: { 'retry-after': value } } }, counts);
  expect(['7', 'Fri, 01 Jan 2027 00:01:00 GMT', 'soon'].map((value) => after(value)?.afterMs)).toEqual([
    7_000, 60_000, 500,
  ]);
});

test('an account without credit is final, also in a stream, unless the provider names a time to wait', () => {
  const counts = { tries: 1, failures: 0, retries: 3, nowMs: 0 };
  const code = 'insufficient_quota';
  const errors = [{ status: 429, code }, { cause: { code } }, { status: 429, code, headers: { 'retry-after': '5' } }];
  expect(errors.map((error) => nextTry(error, counts)?.afterMs)).toEqual([undefined, undefined, 5_000]);
});

test.for([429, 503, 529])('from the hundredth attempt a %i counts as a failure', (status) => {
  const after = (tries: number, failures: number) => nextTry({ status }, { tries, failures, retries: 1, nowMs: 0 });
  expect([after(99, 0)?.counts, after(100, 0)?.counts, after(101, 1)]).toEqual([false, true, undefined]);
});

test("any line of an executor is a message with a valid key, is printed, or is refused with the field's name", async () => {
  const types = fc.constantFrom('open', 'done', 'threw', 'piece', 'end', 'idle', 'other');
  const field = fc.oneof(
    fc.jsonValue({ maxDepth: 1 }),
    fc.constantFrom('1', 1, { kind: 'step', name: 'a' }, { name: 'E', message: 'm' }),
  );
  const fields = { key: field, value: field, error: field, operation: field, again: field, text: field, seen: field };
  const property = fc.property(
    fc.record({ type: types, execution: fc.nat(), ...fields }, { requiredKeys: ['type'] }),
    (message) => {
      try {
        const report = readReport(JSON.stringify(message));
        if (report !== undefined && 'key' in report) expect(report.key).toMatch(/^[\d.]+$/);
      } catch (error) {
        expect((error as Error).message).toMatch(/^its \w+ is invalid$/);
      }
    },
  );
  await fc.assert(property, seeded);
});

test('any JSON that is no manifest gets a reason', async () => {
  const code = { blob: '0'.repeat(64), runtime: 'node' };
  const flow = fc.record({ name: fc.constant('a'), budget: fc.jsonValue(), schedule: fc.jsonValue() });
  const property = fc.property(fc.jsonValue(), flow, (value, one) => {
    expect(manifestIn(`//conclave:flows ${JSON.stringify(value)}`)).toBeTypeOf('string');
    expect(whatIsWrongWithManifest({ code, flows: [one] })).toContain('in the flow "a"');
  });
  await fc.assert(property, seeded);
});
