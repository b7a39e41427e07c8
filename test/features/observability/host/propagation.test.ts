import { describe, expect, test } from 'vitest';
import { readContext, writeContext } from '../../../../node/features/observability/host/spans.ts';

const traceId = '4bf92f3577b34da6a3ce929d0e0e4736';
const spanId = '00f067aa0ba902b7';
const valid = `00-${traceId}-${spanId}-01`;

function passedOn(headers: Record<string, unknown>): object | undefined {
  const context = readContext(headers);
  return context && writeContext(context);
}

describe('the headers of W3C Trace Context', () => {
  test.each([
    ['is missing', undefined],
    ['has capital letters', valid.toUpperCase()],
    ['has the version ff', `ff${valid.slice(2)}`],
    ['has a further field in version 00', `${valid}-more`],
    ['has a trace id of zeros', valid.replace(traceId, '0'.repeat(32))],
    ['has a parent id of zeros', valid.replace(spanId, '0'.repeat(16))],
    ['is too short', valid.slice(0, -1)],
    ['came twice', `${valid}, ${valid}`],
    ['has no dash before the fields of a later version', `01${valid.slice(2)}.more`],
  ])('a traceparent that %s is ignored, with its tracestate', (_what, traceparent) => {
    expect(passedOn({ traceparent, tracestate: 'a=1' })).toBeUndefined();
  });

  test('a later version is read as far as version 00 goes', () => {
    expect(passedOn({ traceparent: `cc${valid.slice(2)}-more` })).toEqual({ traceparent: valid });
  });

  test('the valid members of tracestate are passed on in their order', () => {
    expect(passedOn({ traceparent: valid, tracestate: 'b=2, NO, a=1' })).toEqual({
      traceparent: valid,
      tracestate: 'b=2,a=1',
    });
    expect(passedOn({ traceparent: valid, tracestate: 'NO' })).toEqual({ traceparent: valid });
  });
});
