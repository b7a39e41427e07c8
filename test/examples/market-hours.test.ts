import { expect, test } from 'vitest';
import { marketAt } from '../../examples/trading-desk/market.ts';

test.for([
  ['2009-09-01T13:29:59Z', '2009-09-01', false],
  ['2009-09-01T13:30:00Z', '2009-09-01', true],
  ['2009-09-01T20:00:00Z', '2009-09-01', false],
  ['2009-09-02T03:00:00Z', '2009-09-01', false],
  ['2009-09-05T15:00:00Z', '2009-09-05', false],
  // The clocks of New York went back on the Sunday between.
  ['2009-10-30T13:45:00Z', '2009-10-30', true],
  ['2009-11-02T13:45:00Z', '2009-11-02', false],
  ['2009-11-02T20:45:00Z', '2009-11-02', true],
] as const)('at %s it is %s in New York, and the exchange is open: %s', ([time, day, isOpen]) => {
  expect(marketAt(new Date(time))).toEqual({ day, isOpen });
});
