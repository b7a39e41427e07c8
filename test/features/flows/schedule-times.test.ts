import * as fc from 'fast-check';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { lastTime, nextTime, whatIsWrongWithSchedule } from '../../../node/features/flows/model/schedule.ts';

const minuteMs = 60_000;
const dayMs = 86_400_000;
const [berlin, newYork, lordHowe] = ['Europe/Berlin', 'America/New_York', 'Australia/Lord_Howe'];

function timesAfter(cron: string, timeZone: string, from: string, count: number): number[] {
  let atMs = Date.parse(from);
  return Array.from({ length: count }, () => (atMs = nextTime({ cron, timeZone }, atMs) ?? Number.NaN));
}

/** The first time is where the search begins. */
const nights: [what: string, cron: string, zone: string, times: string][] = [
  ['a missing time', '30 2 * * *', berlin, '03-27T02:30+01:00 03-28T03:00+02:00 03-29T02:30+02:00'],
  ['a missing time', '30 2 * * *', newYork, '03-13T02:30-05:00 03-14T03:00-04:00 03-15T02:30-04:00'],
  ['a missing time', '15 2 * * *', lordHowe, '10-02T02:15+10:30 10-03T02:30+11:00 10-04T02:15+11:00'],
  ['several missing times', '0,30 2,3 * * *', berlin, '03-28T01:00+01:00 03-28T03:00+02:00 03-28T03:30+02:00'],
  ['a double time', '30 2 * * *', berlin, '10-30T02:30+02:00 10-31T02:30+02:00 11-01T02:30+01:00'],
  ['a double time', '30 1 * * *', newYork, '11-06T01:30-04:00 11-07T01:30-04:00 11-08T01:30-05:00'],
  ['a double time', '45 1 * * *', lordHowe, '04-03T01:45+11:00 04-04T01:45+11:00 04-05T01:45+10:30'],
  ['a start in the repeated hour', '30 2 * * *', berlin, '10-31T02:10+01:00 11-01T02:30+01:00'],
  ['a wildcard in a gap', '30 * * * *', berlin, '03-28T01:30+01:00 03-28T03:30+02:00'],
  ['a wildcard in a gap', '0 * * * *', lordHowe, '10-03T01:00+10:30 10-03T03:00+11:00'],
  ['a wildcard in a double hour', '@hourly', newYork, '11-07T01:00-04:00 11-07T01:00-05:00 11-07T02:00-05:00'],
  ['a wildcard minute', '*/30 2 * * *', berlin, '10-31T02:30+02:00 10-31T02:00+01:00 10-31T02:30+01:00'],
];

describe.each(['UTC', berlin, 'Pacific/Kiritimati'])('on a host in %s', (hostZone) => {
  afterEach(() => void vi.unstubAllEnvs());

  test.each(nights)('%s: "%s" in %s fires at %s', (_what, cron, zone, times) => {
    vi.stubEnv('TZ', hostZone);
    expect(new Date(Date.UTC(2027, 0)).getTimezoneOffset() === 0).toBe(hostZone === 'UTC');
    const [from = '', ...expected] = times.split(' ').map((time) => `2027-${time}`);
    expect(timesAfter(cron, zone, from, expected.length)).toEqual(expected.map(Date.parse));
  });
});

// ---- the oracle: a cron daemon that looks at the clock on the wall every five minutes ----

const tickMs = 5 * minuteMs;
const changes: [zone: string, day: string][] = [
  [berlin, '2027-03-28'],
  [berlin, '2027-10-31'],
  [newYork, '2027-03-14'],
  [newYork, '2027-11-07'],
  [lordHowe, '2027-04-03'],
  [lordHowe, '2027-10-02'],
  // A gap at midnight, and a day that was left out.
  ['America/Santiago', '2027-09-05'],
  ['Pacific/Apia', '2011-12-30'],
];

const spans = changes.map(([timeZone, day]) => {
  const clock = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' });
  const ticks = Array.from({ length: (9 * dayMs) / tickMs }, (_, tick) => {
    const atMs = Date.parse(day) - 5 * dayMs + tick * tickMs;
    return { atMs, reading: Date.parse(`${clock.format(atMs).replace(' ', 'T')}Z`) };
  });
  const change = ticks.find(({ reading }, at) => at > 0 && reading - tickMs !== ticks[at - 1]?.reading);
  return { timeZone, ticks, changeMs: change?.atMs ?? Number.NaN };
});

interface Field {
  text: string;
  has(value: number): boolean;
}

const every = (step: number): Field => ({ text: step === 1 ? '*' : `*/${step}`, has: (value) => value % step === 0 });
const someOf = (values: number[]): fc.Arbitrary<Field> =>
  fc
    .subarray(values, { minLength: 1, maxLength: 3 })
    .map((some) => ({ text: `${some}`, has: (v) => some.includes(v) }));

const fields = fc.record({
  minute: fc.oneof(someOf([0, 15, 30]), someOf([0, 25, 45, 55]), fc.constantFrom(every(15), every(20))),
  hour: fc.oneof(someOf([1, 2, 3]), someOf([0, 1, 2, 23]), fc.constantFrom(every(1), every(2))),
  weekday: fc.oneof(fc.constant(every(1)), someOf([0, 5, 6])),
});

function firings(
  ticks: (typeof spans)[0]['ticks'],
  { minute, hour, weekday }: Record<'minute' | 'hour' | 'weekday', Field>,
) {
  const matches = (reading: number): boolean => {
    const date = new Date(reading);
    return minute.has(date.getUTCMinutes()) && hour.has(date.getUTCHours()) && weekday.has(date.getUTCDay());
  };
  const isFixed = !minute.text.startsWith('*') && !hour.text.startsWith('*');
  let handled = (ticks[0]?.reading ?? 0) - tickMs;
  return ticks.flatMap(({ atMs, reading }) => {
    let isDue = !isFixed && matches(reading);
    for (; isFixed && handled < reading; handled += tickMs) isDue ||= matches(handled + tickMs);
    return isDue ? [atMs] : [];
  });
}

test('the next and the last time are those of a daemon that watches the clock', async () => {
  const offsetMs = fc.oneof(
    fc.integer({ min: -8, max: 8 }).map((quarters) => quarters * 15 * minuteMs),
    fc.integer({ min: -90 * minuteMs, max: 90 * minuteMs }),
    fc.integer({ min: -1_500, max: 1_500 }),
    fc.integer({ min: -4 * dayMs, max: 3 * dayMs }),
  );
  const property = fc.property(fc.constantFrom(...spans.keys()), fields, offsetMs, offsetMs, (at, drawn, a, b) => {
    const { timeZone, ticks, changeMs } = spans[at] as (typeof spans)[0];
    const schedule = { cron: `${drawn.minute.text} ${drawn.hour.text} * * ${drawn.weekday.text}`, timeZone };
    const [fromMs, untilMs] = [changeMs + Math.min(a, b), changeMs + Math.max(a, b)];
    const later = firings(ticks, drawn).filter((atMs) => atMs > fromMs);
    const next = nextTime(schedule, fromMs);
    if (later.length > 0) expect(next).toBe(later[0]);
    else expect(next).toBeGreaterThan(ticks.at(-1)?.atMs ?? 0);
    expect(lastTime(schedule, fromMs, untilMs)).toBe(later.findLast((atMs) => atMs <= untilMs));
  });
  await fc.assert(property, { seed: 30, numRuns: Number(process.env.SCHEDULE_RUNS ?? 400) });
});

test('a time that is years away is found, with the offset of its own season', () => {
  expect(timesAfter('0 12 29 2 *', berlin, '2028-07-01T00:00Z', 1)).toEqual([Date.parse('2032-02-29T12:00+01:00')]);
});

test('the last of a year of seconds is found', () => {
  const untilMs = Date.parse('2027-10-31T02:20:07.500+01:00');
  expect(lastTime({ cron: '* * * * * *', timeZone: berlin }, untilMs - 365 * dayMs, untilMs)).toBe(untilMs - 500);
});

test('a day of the month and a weekday fire on either', () => {
  const days = timesAfter('0 0 13 * FRI', 'UTC', '2027-01-09T00:00Z', 2).map((atMs) => new Date(atMs).getUTCDate());
  expect(days).toEqual([13, 15]);
});

test.each([
  ['61 * * * *', 'UTC', '"61 * * * *" is no cron expression: its minute cannot be "61". Write minute, hour, day,'],
  ['0 7 * * MON-FRY', 'UTC', 'its day of the week cannot be "MON-FRY".'],
  ['0 7 * *', 'UTC', '"0 7 * *" is no cron expression: it needs five fields.'],
  ['2027-01-01T00:00:00', 'UTC', 'is no cron expression: it needs five fields.'],
  ['', 'UTC', '"" is no cron expression'],
  ['0 7 * * *', 'Europe/Bonn', '"Europe/Bonn" is no time zone. Write an IANA name, such as "Europe/Berlin"'],
  ['0 7 * * *', '', '"" is no time zone.'],
  ['0 0 30 2 *', 'UTC', '"0 0 30 2 *" names no time in the future'],
  ['* 2 * 3 SUN#L', berlin, 'names no time in the future'],
])('"%s" in "%s" is refused in plain words', (cron, timeZone, message) => {
  expect(whatIsWrongWithSchedule({ cron, timeZone }, Date.UTC(2027, 0))).toContain(message);
});

test('an alias that only Intl knows has the times of its zone', () => {
  expect(timesAfter('0 7 * * *', 'PST', '2027-07-01T00:00Z', 1)).toEqual([Date.parse('2027-07-01T07:00-07:00')]);
});
