import { expect, test } from 'vitest';
import { encodeConfiguration } from '../../../consensus/configuration.ts';
import { entryKinds } from '../../../consensus/raft.ts';
import { reportJson } from '../../../node/http/json/report-json.ts';
import type { Report } from '../../../node/kernel/interface/effect.ts';
import { keys, writeEntry, writeJson } from '../../../node/kernel/log/records.ts';
import type { Settings } from '../../../node/kernel/model/settings.ts';
import { modules } from '../../../node/modules.ts';
import { Node } from '../../../node/node.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';

const profile = { name: 'one', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };
const hourMs = 3_600_000;

/** A cluster of one node, whose disk survives it. */
class Machine {
  readonly records = new Map<string, Uint8Array>();

  /** Runs a start of the node for some seconds from a time of day, and returns its events. */
  run(start: string, wallMs: number, settings: Partial<Settings> = {}, keysPut = 0): Report[] {
    const at = (nowMs: number) => ({ nowMs, wallMs: wallMs + nowMs });
    const records = new Map(this.records);
    const node = new Node({
      modules,
      id: 'n1',
      start,
      profile,
      records,
      rows: new MemoryRows(),
      join: [],
      expect: 1,
      random: () => 0.5,
      at: at(0),
      settings,
    });
    const reports: Report[] = [];
    for (let nowMs = 0; nowMs <= 5_000; nowMs += 50) {
      const effects = node.handle({ type: 'wake' }, at(nowMs));
      if (nowMs === 3_000) {
        for (let put = 0; put < keysPut; put++) {
          const operation = { type: 'kvPut', key: 'k', value: new Uint8Array([put]) } as const;
          effects.push(...node.handle({ type: 'request', request: `r${put}`, operation }, at(nowMs)));
        }
      }
      for (const effect of effects) {
        if (effect.type === 'report') reports.push(effect.report);
        if (effect.type !== 'persist') continue;
        for (const { key, value } of effect.writes) {
          if (value === undefined) this.records.delete(key);
          else this.records.set(key, value);
        }
        effects.push(...node.handle({ type: 'persisted', id: effect.id }, at(nowMs)));
      }
    }
    return reports;
  }
}

const told = (reports: Report[], kind: string): (Report | undefined)[] => reports.filter((each) => each.kind === kind);

test('elections and voter changes carry the time at which they happened, also after a restart', () => {
  const machine = new Machine();
  const first = machine.run('s1', hourMs);
  const [elected] = told(first, 'leaderElected');
  const [changed] = told(first, 'votersChanged');
  for (const report of [elected, changed]) {
    expect(report?.atMs).toBeGreaterThanOrEqual(hourMs);
    expect(report?.atMs).toBeLessThan(hourMs + 5_000);
  }
  const second = machine.run('s2', 9 * hourMs);
  expect(told(second, 'leaderElected')[0]).toEqual({ ...elected, isHistory: true });
  expect(told(second, 'votersChanged')[0]).toEqual({ ...changed, isHistory: true });
});

test('a restarted node marks only events from before its start as history', () => {
  const machine = new Machine();
  const before = machine.run('s1', hourMs).filter(({ index }) => index > 0);
  expect(before.filter(({ isHistory }) => isHistory)).toEqual([]);
  const after = machine.run('s2', 9 * hourMs).filter(({ index }) => index > 0);
  const lastIndex = Math.max(...before.map(({ index }) => index));
  expect(after.filter(({ isHistory }) => isHistory).map(({ index }) => index)).toEqual(
    before.map(({ index }) => index),
  );
  expect(after.filter(({ index }) => index > lastIndex).map(({ kind }) => kind)).toEqual([
    'leaderElected',
    'memberJoined',
  ]);
});

test('the time of an event is kept after the log was truncated', () => {
  const machine = new Machine();
  const [changed] = told(machine.run('s1', hourMs, { compactEntries: 20, keptEntries: 0 }, 40), 'votersChanged');
  expect(machine.records.has(keys.entry(1))).toBe(false);
  expect(told(machine.run('s2', 9 * hourMs), 'votersChanged')[0]).toEqual({ ...changed, isHistory: true });
});

test('an event from a log without times has no time', () => {
  const machine = new Machine();
  const data = encodeConfiguration({ voters: ['n1'], learners: [] });
  const writes = [
    writeJson(keys.boot, 1),
    writeJson(keys.cluster, 'c.1'),
    writeJson(keys.hardState, { term: 1, vote: '' }),
    writeEntry({ index: 1, term: 1, kind: entryKinds.configuration, data }),
  ];
  for (const { key, value } of writes) if (value !== undefined) machine.records.set(key, value);
  const [changed] = told(machine.run('s2', 9 * hourMs), 'votersChanged');
  expect(changed).toMatchObject({ atMs: 0, isHistory: true });
  expect(changed && reportJson(changed)).toMatchObject({ at_ms: null, level: 'info' });
});
