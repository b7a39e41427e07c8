import { afterEach, expect, test, vi } from 'vitest';
import { JoinedPieces } from '../../../../node/features/flows/host/process-executor.ts';

afterEach(() => void vi.useRealTimers());

function joining() {
  vi.useFakeTimers();
  const passed: string[] = [];
  const pieces = new JoinedPieces((report) =>
    passed.push(report.type === 'piece' ? `${report.key} ${report.text}` : report.type),
  );
  const add = (text: string, key = '1') => pieces.add({ type: 'piece', execution: 1, key, text });
  return { passed, pieces, add };
}

test('the first piece passes at once, and those close behind it are joined for each stream', () => {
  const { passed, add } = joining();
  for (const [text, key] of [['a'], ['b'], ['x', '2'], ['c']]) add(text ?? '', key);
  expect(passed).toEqual(['1 a']);
  vi.runAllTimers();
  add('d');
  expect(passed).toEqual(['1 a', '1 bc', '2 x', '1 d']);
});

test('the end of a step follows its pieces, and no piece grows beyond the limit', () => {
  const { passed, pieces, add } = joining();
  for (const letter of 'abcd') add(letter.repeat(4_096));
  pieces.add({ type: 'done', execution: 1, key: '1', value: '' });
  expect(passed.map((text) => text.replace(/([a-d])\1+/g, '$1'))).toEqual(['1 a', '1 bc', '1 d', 'done']);
});
