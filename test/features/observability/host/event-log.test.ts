import { pino } from 'pino';
import { expect, test } from 'vitest';
import { logReport } from '../../../../node/features/observability/host/event-log.ts';
import type { Report } from '../../../../node/kernel/interface/effect.ts';
import { Cluster } from '../../../sim/cluster.ts';

interface Line {
  level: number;
  kind: string;
  index: number;
  history?: boolean;
}

/** The lines that a node logs for these events, at all levels. */
function linesOf(reports: readonly Report[]): Line[] {
  const lines: Line[] = [];
  const log = pino({ base: null, level: 'debug' }, { write: (line) => void lines.push(JSON.parse(line) as Line) });
  for (const report of reports) logReport(report, log);
  return lines;
}

test('a restarted node logs events from before its start at the level debug, and only these', () => {
  const { world } = new Cluster('a log after a restart', { nodes: 3 }).begin();
  const [node = ''] = world.nodes;
  const before = [...(world.reports.get(node) ?? [])];
  const { debug, info } = pino.levels.values;
  expect(linesOf(before).filter(({ level }) => level === debug)).toEqual([]);

  const last = Math.max(...before.map(({ index }) => index));
  const isBack = ({ kind, index }: { kind: string; index: number }): boolean => kind === 'memberJoined' && index > last;
  world.crash(node);
  world.restart(node);
  const since = (): Report[] => (world.reports.get(node) ?? []).slice(before.length);
  world.runUntil(() => since().some(isBack), 20_000, 'its return');
  const after = linesOf(since());
  const past = after.filter(({ index }) => index > 0 && index <= last);
  expect(past.map(({ kind }) => kind)).toContain('leaderElected');
  expect(past.filter(({ level, history }) => level !== debug || history !== true)).toEqual([]);
  expect(after.find(isBack)).toMatchObject({ level: info });
});

test('an event that an operator must act on is logged as an error', () => {
  const report = { index: 7, atMs: 1, text: 'why', details: {} };
  const lines = linesOf(['nodeEnded', 'memberDead', 'memberJoined'].map((kind) => ({ ...report, kind })));
  const { error, warn, info } = pino.levels.values;
  expect(lines.map(({ level }) => level)).toEqual([error, warn, info]);
});

test('the events of a rotation are logged under their codes', () => {
  const cluster = new Cluster('a rotation in the log', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  cluster.ask(leader, { type: 'rotateKey', kind: 'network' });
  world.runFor(1_000);
  const reports = (world.reports.get(leader) ?? []).filter(({ kind }) => /^key(Rotated|sRetired)$/.test(kind));
  expect(linesOf(reports).map(({ kind }) => kind)).toEqual(['keyRotated', 'keysRetired']);
});
