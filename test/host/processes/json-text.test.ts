import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { readMessage, readResult, readState, restoreLine } from '../../../node/host/json-rpc/process-protocol.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';

/** A JSON value as a program may write it, and as it is to be stored. */
type Written = { sent: string; stored: string };

const gap = fc.constantFrom('', '', ' ', '\t\r ');
const escaped = (text: string): string =>
  `"${text.replace(/[\s\S]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)}"`;
const texts = fc
  .tuple(fc.string({ unit: fc.constantFrom(...'"\\{}[]:, \n7é😀\u2028\ud800', 'state'), maxLength: 4 }), fc.boolean())
  .map(([text, isEscaped]) => ({ sent: (isEscaped ? escaped : JSON.stringify)(text), stored: JSON.stringify(text) }));
const literals = fc
  .constantFrom('100.0', '-0.0', '1E+400', '9007199254740993', '7', 'null', 'true')
  .map((text) => ({ sent: text, stored: text }));

const join = (open: string, parts: Written[], between: string, close: string): Written => ({
  sent: open + parts.map(({ sent }) => sent).join(between) + close,
  stored: open + parts.map(({ stored }) => stored).join(between) + close,
});
const spaced = (values: fc.Arbitrary<Written>): fc.Arbitrary<Written> =>
  fc.tuple(gap, values, gap).map(([before, { sent, stored }, after]) => ({ sent: before + sent + after, stored }));
const { value: values } = fc.letrec<{ value: Written }>((tie) => {
  const field = fc.tuple(spaced(texts), tie('value')).map((pair) => join('', pair, ':', ''));
  const list = fc.array(tie('value'), { maxLength: 3 }).map((parts) => join('[', parts, ',', ']'));
  const object = fc.array(field, { maxLength: 3 }).map((parts) => join('{', parts, ',', '}'));
  return { value: spaced(fc.oneof({ maxDepth: 3 }, literals, texts, list, object)) };
});

function read(result: string): (string | undefined)[] {
  const answer = readMessage(`{"result":{"state":0}, "result" :${result},"jsonrpc":"2.0","id":1}`);
  if (answer?.kind !== 'answer' || !answer.ok) throw new Error(`no answer: ${result}`);
  return [readState('json', answer), readResult(answer)].map((bytes) => bytes && fromBytes(bytes));
}

test('a state and a result keep their numbers and their order of keys, without white space and needless escapes', async () => {
  const names = fc.constantFrom('"state"', escaped('state'));
  await fc.assert(
    fc.property(values, values, values, names, (state, result, other, name) => {
      const answer = `{"state":${other.sent}, ${name} :${state.sent},"result":${result.sent},"x":{"state":${other.sent}}}`;
      expect(read(answer)).toEqual([state.stored, result.stored]);
    }),
    { seed: 1, numRuns: 300 },
  );
});

test.each(['{}', 'null', '"state"', '["state",{"state":1}]'])('the answer %s has no state and no result', (result) => {
  expect(read(result)).toEqual([undefined, 'null']);
});

test.each([
  ['state', 0, limits.lineStateBytesMax],
  ['result', 1, limits.lineStateBytesMax],
])('a %s stays as it was written, also if only another form would fit its limit', (name, at, bytesMax) => {
  // Bytes count, not characters.
  const textOf = (bytes: number): string => `[1.0,"é${'x'.repeat(bytes - 10)}"]`;
  const startOf = (bytes: number) => read(`{"${name}":${textOf(bytes)}}`)[at]?.slice(0, 4);
  expect([0, 1, 2, 3].map((more) => startOf(bytesMax + more))).toEqual(Array(4).fill('[1.0'));
});

test('an answer is not scanned for its fields unless one of them is read as JSON', () => {
  // The scan parses the name of each field.
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const answer = readMessage('{"jsonrpc":"2.0","id":1,"result":{"state":"AQ=="}}');
  expect(answer?.kind === 'answer' && answer.ok && readState('base64', answer)).toEqual(Uint8Array.of(1));
  expect(parse).toHaveBeenCalledOnce();
});

test('a stored state with line breaks is restored in one line', () => {
  const context = { agent: 'a', type: 't', epoch: 1 };
  const line = restoreLine(1, context, 'json', toBytes('{\r\n"30":100.0,\n"7":"\u2028\u2029"}'));
  expect(line).toContain('"state":{  "30":100.0, "7":"\\u2028\\u2029"}');
});
