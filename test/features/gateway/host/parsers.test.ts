import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { JsonOutline } from '../../../../node/features/gateway/host/json-outline.ts';
import { readRequest } from '../../../../node/features/gateway/host/model-request.ts';
import { StreamReader } from '../../../../node/features/gateway/host/stream-reader.ts';

const seeded = { seed: 1, numRuns: 200 };
const sizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 });
const request = readRequest('/chat/completions', '{"model":"gpt-5"}');
const eventOf = (content: string, reason: string | null, end = '\n\n'): string =>
  `data: ${JSON.stringify({ choices: [{ delta: { content }, finish_reason: reason }] })}${end}`;

function* cuts(length: number, pieceSizes: number[]): Generator<[number, number]> {
  for (let from = 0, turn = 0; from < length; turn++) yield [from, (from += pieceSizes[turn % pieceSizes.length] ?? 1)];
}

test('a stream that is cut anywhere passes unchanged, and only its end is held back', async () => {
  const ends = fc.constantFrom('\n\n', '\r\n\r\n', '\n\n\n');
  const property = fc.property(fc.array(fc.string({ unit: 'binary' })), ends, sizes, (texts, end, pieceSizes) => {
    const head = `: hello${end}${texts.map((text) => eventOf(text, null, end)).join('')}`;
    const whole = `${head}${eventOf('', 'stop', end)}data: [DONE]\n\n`;
    const reader = new StreamReader(request, false);
    const passed = [...cuts(whole.length, pieceSizes)].map((cut) => reader.add(whole.slice(...cut))).join('');
    expect([passed.trimEnd(), passed + reader.end(), reader.isFinished]).toEqual([head.trimEnd(), whole, true]);
  });
  await fc.assert(property, seeded);
});

// A reader that searches the whole event again for each piece needs many minutes, and so runs into the test's timeout.
test('an event of 8 MiB is read in pieces of 256 characters', () => {
  const event = eventOf('x'.repeat(8 * 1024 * 1024), null);
  const reader = new StreamReader(request, false);
  const passed = [...cuts(event.length, [256])].map((cut) => reader.add(event.slice(...cut)));
  expect(passed.at(-1) === event).toBe(true);
});

test('the outline of JSON that is cut anywhere lacks only deep containers and long strings', async () => {
  const shortened = (value: unknown, depth: number): unknown => {
    if (typeof value === 'string') return Buffer.byteLength(JSON.stringify(value)) - 2 > 1_024 ? '' : value;
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return depth > 3 ? [] : value.map((item) => shortened(item, depth + 1));
    const entries = depth > 3 ? [] : Object.entries(value);
    return Object.fromEntries(entries.map(([name, item]) => [name, shortened(item, depth + 1)]));
  };
  const long = fc.integer({ min: 100, max: 300 }).map((count) => '"\\é]'.repeat(count));
  const values = fc.tuple(fc.jsonValue({ stringUnit: 'binary' }), long).map((pair) => [pair, [[pair]], ...pair]);
  const property = fc.property(values, sizes, (value, pieceSizes) => {
    const bytes = Buffer.from(JSON.stringify(value, undefined, 1));
    const outline = new JsonOutline();
    for (const cut of cuts(bytes.length, pieceSizes)) outline.add(bytes.subarray(...cut));
    expect(outline.text).toBe(JSON.stringify(shortened(value, 1)));
  });
  await fc.assert(property, seeded);
});
