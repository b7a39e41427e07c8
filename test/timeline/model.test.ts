import { describe, expect, test } from 'vitest';
import { historyOf } from '../../sim/report/run-history.ts';
import type { RecordedEvent, RecordedSpan, Recording } from '../../sim/run/recording.ts';
import { nearestEvent } from '../../timeline/chart/hit.ts';
import { elapsedClock, formatMs, wallClock } from '../../timeline/model/clock.ts';
import { Filter } from '../../timeline/model/filter.ts';
import type { History, Span } from '../../timeline/model/history.ts';
import { compact, firstFrom, lanesOf, place, roomy } from '../../timeline/model/lanes.ts';
import { Scale } from '../../timeline/model/scale.ts';
import { Traffic } from '../../timeline/model/traffic.ts';
import { recordingFixture } from '../sim/report/recording-fixture.ts';

describe('the time scale', () => {
  const whole = Scale.whole({ startMs: 0, endMs: 10_000 }, 500);

  test('the scale shows the whole run with some space at both ends', () => {
    expect(whole.fromMs).toBeLessThan(0);
    expect(whole.toMs).toBeGreaterThan(10_000);
    expect(whole.xOf(5_000)).toBeCloseTo(250);
    expect(whole.msAt(whole.xOf(1_234))).toBeCloseTo(1_234);
  });

  test('zooming keeps the time under the mouse in place', () => {
    const near = whole.zoomed(8, 3_000).zoomed(1.5, 3_000);
    expect(near.xOf(3_000)).toBeCloseTo(whole.xOf(3_000));
    expect(near.stretchMs).toBeCloseTo(whole.stretchMs / 12);
  });

  test('the scale never leaves the run, and never shows less than can be distinguished', () => {
    expect(whole.panned(1e9)).toMatchObject({ fromMs: whole.fromMs, toMs: whole.toMs });
    expect(whole.zoomed(4).panned(1e9).xOf(10_000)).toBeCloseTo(whole.xOf(10_000));
    expect(whole.zoomed(1e9).stretchMs).toBe(1);
    expect(whole.zoomed(1e-9).stretchMs).toBeCloseTo(whole.stretchMs);
    expect(Scale.whole({ startMs: 0, endMs: 0 }, 0).msPerPx).toBeGreaterThan(0);
  });

  test('the scale moves only when a time is out of view, and then centres it', () => {
    const near = whole.showing(2_000, 3_000);
    expect(near.reaching(2_500)).toBe(near);
    const moved = near.reaching(7_000);
    expect(moved.xOf(7_000)).toBeCloseTo(250);
  });

  test('the axis has round times with enough space for their labels', () => {
    expect(elapsedClock.ticks(whole).map(({ label }) => label)).toEqual(['0 s', '2 s', '4 s', '6 s', '8 s', '10 s']);
    const labels = elapsedClock.ticks(whole.showing(1_000, 1_003)).map(({ label }) => label);
    expect(labels).toEqual(['1.000 s', '1.001 s', '1.002 s', '1.003 s']);
    for (const factor of [1, 3, 17, 230, 4_000]) {
      const scale = whole.zoomed(factor, 3_210);
      const xs = elapsedClock.ticks(scale).map(({ atMs }) => scale.xOf(atMs));
      for (const [index, x] of xs.slice(1).entries()) expect(x - (xs[index] ?? 0)).toBeGreaterThanOrEqual(83.9);
    }
  });

  test('times are written with the requested precision', () => {
    expect([formatMs(12_345.678, 1), formatMs(12_345.678, 1_000), formatMs(-0.0001, 10)]).toEqual([
      '12.346 s',
      '12 s',
      '0.00 s',
    ]);
  });
});

describe('a history that grows', () => {
  const startMs = new Date(2031, 4, 6, 23, 58).getTime();
  const until = (lastsMs: number) => ({ startMs, endMs: startMs + lastsMs });
  const whole = Scale.whole(until(60_000), 600);

  test('a following scale keeps its zoom and shows the new end, also of a long history', () => {
    const later = whole.zoomed(6, whole.endMs).following(until(86_400_000));
    expect(later.stretchMs).toBeCloseTo(whole.stretchMs / 6);
    expect(later.xOf(startMs + 86_400_000)).toBeGreaterThan(590);
    expect(later.showsEnd).toBe(true);
  });

  test('a scale that showed everything continues to', () => {
    expect(whole.following(until(90_000))).toEqual(Scale.whole(until(90_000), 600));
  });

  test('a scale that does not follow stays, unless its range was forgotten', () => {
    const early = whole.showing(startMs + 1_000, startMs + 2_000);
    expect(early.within(until(90_000))).toMatchObject({ fromMs: early.fromMs, endMs: startMs + 90_000 });
    expect(early.within({ startMs: startMs + 30_000, endMs: startMs + 90_000 }).contains(startMs + 30_000)).toBe(true);
  });

  test('the axis has round times of day, and the date at midnight', () => {
    const labels = (lastsMs: number) => wallClock.ticks(Scale.whole(until(lastsMs), 600)).map(({ label }) => label);
    expect(labels(240_000)).toEqual(['23:58', '23:59', '2031-05-07', '00:01', '00:02']);
    expect(labels(45_000)).toEqual(['23:58:00', '23:58:10', '23:58:20', '23:58:30', '23:58:40']);
    expect(labels(10 * 86_400_000).join(' ')).toMatch(/^(2031-05-\d\d ?){5}$/);
    expect([1_500, 61_000, 90_000_000].map(wallClock.duration)).toEqual(['1.500 s', '1 min 1 s', '1 d 1 h']);
  });
});

describe('a lane with more agents than rows', () => {
  const spans = Array.from({ length: 30 }, (_, at): Span => {
    return { kind: 'agent', node: 'n1', agent: `a${at}`, fromMs: at, toMs: Number.POSITIVE_INFINITY, text: '' };
  });
  const history: History = { startMs: 0, endMs: 99, nodes: [], events: [], spans, moves: [] };

  test('the last row counts the agents without a row', () => {
    const bars = lanesOf(history, 'World')[1]?.agents ?? [];
    expect(bars.filter(({ span }) => span.kind === 'agent')).toHaveLength(11);
    expect(bars.at(-1)).toMatchObject({ row: 11, span: { kind: 'crowd', text: '19', fromMs: 29 } });
  });

  test('an agent that the filter names gets the first row, and its lane stays among many', () => {
    const filter = new Filter('World');
    filter.text = 'a27';
    const nodes = Array.from({ length: 50 }, (_, at) => ({ id: `n${at}`, joinedMs: 0 }));
    const all = lanesOf({ ...history, nodes }, 'World', (stay) => filter.finds(stay));
    const lanes = filter.lanes(all, []);
    expect(lanes.map(({ name }) => name)).toEqual(['World', 'n1']);
    expect(lanes[1]?.agents.find(({ span }) => span.agent === 'a27')?.row).toBe(0);
  });
});

describe('the lanes', () => {
  const span = (fromMs: number, toMs: number, kind: RecordedSpan['kind'], agent?: string): RecordedSpan => ({
    fromMs,
    toMs,
    kind,
    node: 'n1',
    ...(agent === undefined ? {} : { agent }),
    text: '1',
  });
  const recording: Recording = {
    ...recordingFixture(),
    nodes: [{ id: 'n1', joinedMs: 5 }],
    events: [{ step: 0, atMs: 1, kind: 'report', node: 'n9', text: 'from a node that never joined' }],
    spans: [
      span(0, 10, 'agent', 'a'),
      span(5, 15, 'agent', 'b'),
      span(10, 20, 'agent', 'c'),
      span(0, 20, 'leading'),
      span(8, 12, 'cut'),
    ],
  };

  test('there is a lane for the world and for every node with an event', () => {
    expect(lanesOf(historyOf(recording), 'World').map(({ name }) => name)).toEqual(['World', 'n1', 'n9']);
  });

  test('overlapping spans of a lane get rows of their own, and others share one', () => {
    const lane = lanesOf(historyOf(recording), 'World')[1];
    expect(lane?.agents.map(({ span: { agent }, row }) => [agent, row])).toEqual([
      ['a', 0],
      ['b', 1],
      ['c', 0],
    ]);
    expect(lane).toMatchObject({ agentRows: 2, stateRows: 2 });
  });

  test('lanes have no gap between them, are lower when there are many, and fill the height', () => {
    const lanes = lanesOf(historyOf(recordingFixture({ nodes: 40 })), 'World');
    for (const density of [roomy, compact]) {
      const placed = place(lanes, density, 0);
      for (const [index, { topPx }] of placed.entries()) {
        const before = placed[index - 1];
        expect(topPx).toBe(before === undefined ? 0 : before.topPx + before.heightPx);
      }
    }
    const bottomPx = (placed: ReturnType<typeof place>): number => placed.reduce((sum, each) => sum + each.heightPx, 0);
    expect(bottomPx(place(lanes, compact, 0))).toBeLessThan(bottomPx(place(lanes, roomy, 0)) * 0.7);
    const few = lanesOf(historyOf(recordingFixture({ nodes: 3 })), 'World');
    expect(bottomPx(place(few, roomy, 500))).toBeGreaterThan(bottomPx(place(few, roomy, 0)));
    expect(bottomPx(place(few, roomy, 500))).toBeLessThanOrEqual(500);
  });

  test('a click finds the nearest mark, and of two equally near ones the upper one', () => {
    const event = (atMs: number, kind: RecordedEvent['kind']): RecordedEvent => ({ step: 0, atMs, kind, text: kind });
    const events = [event(100, 'acknowledged'), event(101, 'fault'), event(160, 'report')];
    const scale = Scale.whole({ startMs: 0, endMs: 1_000 }, 1_000).showing(0, 1_000);
    expect(nearestEvent(events, scale, scale.xOf(100))?.kind).toBe('fault');
    expect(nearestEvent(events, scale, scale.xOf(157))?.kind).toBe('report');
    expect(nearestEvent(events, scale, scale.xOf(130))).toBeUndefined();
  });
});

describe('the messages', () => {
  const recording = recordingFixture();
  const traffic = new Traffic(recording);
  const sum = (each: readonly { sent: number }[]): number => each.reduce((total, { sent }) => total + sent, 0);

  test('the number of messages is the same at every zoom', () => {
    for (const msPerPx of [0.1, 5, 50, 400]) {
      const flows = traffic.flows(0, recording.durationMs, msPerPx, undefined);
      expect(sum(flows)).toBe(sum(recording.traffic));
      expect(flows.reduce((lost, flow) => lost + flow.lost, 0)).toBe(
        recording.traffic.reduce((lost, each) => lost + each.lost, 0),
      );
    }
    const [near, far] = [5, 400].map((msPerPx) => traffic.flows(0, recording.durationMs, msPerPx, undefined).length);
    expect(far).toBeLessThan(near ?? 0);
  });

  test('messages can be filtered by type, and list their types', () => {
    const probes = traffic.flows(0, recording.durationMs, 100, 'probe');
    expect(sum(probes)).toBe(sum(recording.traffic.filter(({ type }) => type === 'probe')));
    const flow = traffic.flows(0, recording.durationMs, 100, undefined)[0];
    if (flow === undefined) throw new Error('the fixture has messages');
    expect(sum(traffic.typesOf(flow, undefined))).toBe(flow.sent);
    expect(traffic.types[0]?.type).toBe('appendRequest');
  });
});

describe('the filter', () => {
  const { events } = recordingFixture();

  test('the filter lets everything pass at first', () => {
    expect(new Filter('World').passing(events)).toBe(events);
  });

  test('the filter needs all words somewhere in text, node, agent or kind, in any case', () => {
    const filter = new Filter('World');
    filter.text = '  DEPLOY   n2 ';
    expect(filter.passing(events).map(({ text }) => text)).toEqual(
      ['counter-1', 'ledger-1', 'watcher-1', 'trader-1'].map((agent) => `deploy ${agent}`),
    );
  });

  test('the filter hides kinds, and shows them again', () => {
    const filter = new Filter('World');
    filter.show('acknowledged', false);
    expect(filter.passing(events).filter(({ kind }) => kind === 'acknowledged')).toEqual([]);
    expect(filter.passing(events).length).toBeGreaterThan(0);
    filter.show('acknowledged', true);
    expect(filter.passing(events)).toBe(events);
  });
});

describe('the search for a time', () => {
  test('an index into events finds the first one at or after a time', () => {
    const events = [1, 3, 3, 7].map((atMs) => ({ atMs }));
    expect([0, 1, 2, 3, 4, 8].map((atMs) => firstFrom(events, atMs))).toEqual([0, 0, 1, 1, 3, 4]);
  });
});
