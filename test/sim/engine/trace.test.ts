import { expect, test } from 'vitest';
import { Trace } from '../../../sim/engine/trace.ts';

test('the trace has the last lines of a node in order, however many came before', () => {
  const trace = new Trace();
  const lines: string[] = [];
  for (let step = 1; step <= 600; step++) {
    trace.fault(step, 'n1', `fault ${step}`);
    lines.push(`${step}.000 n1 ** fault ${step}`);
    expect(trace.last('n1', 3)).toEqual(lines.slice(-3));
  }
  expect(trace.lineAt(500)).toBe('500.000 ms n1 ** fault 500');
  expect(trace.lineAt(1)).toBeUndefined();
});
