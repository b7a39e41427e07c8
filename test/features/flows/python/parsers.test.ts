import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { createParser } from 'eventsource-parser';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { msOf } from '../../../../sdk/flow/duration.ts';
import { nextTry } from '../../../../sdk/flow/failures.ts';
import { python, withPackage } from './python-cluster.ts';

const seed = 30;

/** Python answers all cases in one process. Returns each case with its answer. */
async function answers<T>(name: string, arbitrary: fc.Arbitrary<T>, numRuns = 500): Promise<[T, unknown][]> {
  const cases = await fc.sample(arbitrary, { seed, numRuns });
  const options = { input: JSON.stringify(cases), env: withPackage, encoding: 'utf8' } as const;
  const all = JSON.parse(execFileSync(python as string, [join(import.meta.dirname, 'pure-parts.py'), name], options));
  return cases.map((one, at) => [one, all[at]]);
}

const textOf = (parts: string[], maxLength: number) =>
  fc.array(fc.constantFrom(...parts), { maxLength, size: 'max' }).map((chosen) => chosen.join(''));

describe.skipIf(python === undefined)('the pure parts of the Python package (needs python3)', () => {
  test('a text is the same duration as in JavaScript, or none in both', async () => {
    const parts = [
      '1 ms',
      '2.5s',
      '0.0005 sec',
      '90 Minutes',
      '3 days',
      '9999 w',
      '1h',
      ' ',
      ', ',
      '7',
      '.',
      '-',
      '٣ s',
      'x',
    ];
    const found = await answers('duration', textOf(parts, 4));
    for (const [text, ms] of found) {
      if (ms === null) expect(() => msOf(text), text).toThrow('not a duration');
      else expect(ms, text).toBe(msOf(text));
    }
    expect(found.filter(([, ms]) => ms !== null).length).toBeGreaterThan(50);
  });

  test('server-sent events are those that another parser reads, wherever the bytes are cut', async () => {
    const parts = ['data: é😀', 'data:', 'data', 'event: piece', 'id: 7', ': comment', ' ', '\u2028'];
    const stream = textOf([...parts, '\n', '\n', '\r\n', '\r', '\n\n', '\r\n\r\n'], 30).map((text) => `${text}\n:`);
    const cut = fc.tuple(stream, fc.integer({ min: 1, max: 9 })).map(([text, size]) => {
      const bytes = [...Buffer.from(text)];
      return Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) => bytes.slice(at * size, (at + 1) * size));
    });
    const found = await answers('events', cut);
    for (const [chunks, events] of found) {
      const [text, expected] = [Buffer.from(chunks.flat()).toString(), [] as unknown[]];
      createParser({ onEvent: ({ event, data, id }) => expected.push([event ?? 'message', data, id ?? null]) }).feed(
        text,
      );
      expect(events, JSON.stringify(text)).toEqual(expected);
    }
    expect(found.flatMap(([, events]) => events).length).toBeGreaterThan(200);
  });

  test('JSON that is read and written again is the same text', async () => {
    const number = fc.stringMatching(/^-?[1-9]\d{0,30}(\.\d{1,30})?([eE][+-]?\d{1,3})?$/);
    const text = fc.tuple(fc.json({ stringUnit: 'binary' }), number).map((parts) => `[${parts}]`);
    for (const [given, written] of await answers('value', text, 200)) expect(written).toBe(given);
  });

  test('an error of an HTTP library is retried as in JavaScript', async () => {
    const nowMs = Date.UTC(2027, 0, 4);
    const after = fc.constantFrom('0', '2', '1.5', '9999999', new Date(nowMs + 90_000).toUTCString(), 'soon');
    const failure = fc.record({
      library: fc.constantFrom('urllib', 'httpx', 'openai'),
      isWrapped: fc.boolean(),
      status: fc.constantFrom(400, 404, 408, 429, 500, 503, 529),
      code: fc.constantFrom('rate_limit_exceeded', 'insufficient_quota'),
      headers: fc.record({ 'retry-after': after, 'retry-after-ms': fc.constant('250') }, { requiredKeys: [] }),
      tries: fc.constantFrom(1, 2, 9, 99, 100),
      failures: fc.nat(4),
      retries: fc.nat(4),
      nowMs: fc.constant(nowMs),
    });
    for (const [one, again] of await answers('again', failure))
      expect(again, JSON.stringify(one)).toEqual(nextTry(one, one) ?? null);
  });

  test('the text of a stream is that of its last attempt, and starts anew only if an attempt says something else', async () => {
    const pieces = fc.array(fc.constantFrom('a', 'aa', 'aaa', 'a', 'ab'), { maxLength: 4 });
    for (const [tries, answer] of await answers('shown', fc.array(pieces, { minLength: 1, maxLength: 3 }))) {
      const [[page, cleared], texts] = [answer as [string, number], tries.map((one) => one.join(''))];
      expect(page, JSON.stringify(tries)).toBe(texts.at(-1));
      expect(cleared === 0, JSON.stringify(tries)).toBe(texts.every((text) => page.startsWith(text)));
    }
  });
});
