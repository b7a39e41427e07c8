import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type TextOptions, textOf } from '../../../sdk/client/run-text.ts';
import type { RunEvent } from '../../../sdk/client/wire.ts';

/** What `text()` gives for a stream with these tries, in a run that succeeds. */
async function given(
  tries: string[][],
  options: TextOptions = {},
  others: RunEvent[] = [],
  position = 0,
): Promise<string> {
  async function* events(): AsyncGenerator<RunEvent> {
    for (const [at, pieces] of tries.entries()) {
      if (at > 0) yield { type: 'restarted', stream: 'r/1', name: 'report' };
      for (const text of pieces) yield { type: 'piece', stream: 'r/1', name: 'report', text };
      yield* others;
    }
    yield { type: 'ended', at: '', status: 'succeeded', error: null };
  }
  let text = '';
  for await (const part of textOf({ position }, events(), options)) text += part;
  return text;
}

it('a new attempt that says the same goes on where the text was', async () => {
  expect(await given([['ab', 'c'], ['a'], ['a', 'bcd', 'e']])).toBe('abcde');
});

it.each([[[['abc'], ['a', 'bx']]], [[['abc'], ['ab']]]])('the attempts %j throw without a handler', async (tries) => {
  await expect(given(tries)).rejects.toMatchObject({ name: 'StreamRestarted', change: { discarded: 'abc' } });
});

it('the text of a stream that is given up is void', async () => {
  await expect(given([['half'], []])).rejects.toThrow('is void');
  expect(await given([['half'], []], {}, [], 3)).toBe('');
});

it('a reader who comes after a restart gets only the present attempt', async () => {
  for (const position of [2, 3, 4, 5]) expect(await given([['abc'], ['x', 'y']], {}, [], position)).toBe('xy');
});

it('the text behind the last mark is that of the last attempt', async () => {
  const tries = fc.array(fc.array(fc.stringMatching(/^[ab]{0,3}$/), { maxLength: 4 }), { minLength: 1, maxLength: 4 });
  await fc.assert(
    fc.property(tries, async (all) => {
      expect((await given(all, { onRestart: () => '|' })).split('|').at(-1)).toBe(all.at(-1)?.join(''));
    }),
  );
});

it('streams are compared apart, and can be chosen by name', async () => {
  const other: RunEvent[] = [{ type: 'piece', stream: 't', name: 'notes', text: '.' }];
  expect(await given([['a'], ['ab']], {}, other)).toBe('a.b.');
  expect(await given([['a'], ['ab']], { name: 'report' }, other)).toBe('ab');
});

it('a handler learns the void text, and may end the iteration', async () => {
  const onRestart = ({ discarded }: { discarded: string }) => {
    throw new Error(`void: ${discarded}`);
  };
  await expect(given([['ab'], ['x']], { onRestart })).rejects.toThrow('void: ab');
});
