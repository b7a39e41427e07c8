import type { Key } from 'node:readline';
import { describe, expect, it } from 'vitest';
import { clipped, columnsOf } from '../../../node/cli/output/terminal-text.ts';
import { frameOf, reportOf } from '../../../node/cli/top/frame.ts';
import type { Snapshot } from '../../../node/cli/top/snapshot.ts';
import { afterKey, firstView, type View } from '../../../node/cli/top/view.ts';
import { agentJson, nodeJson } from '../../../node/http/json/views.ts';
import { agentView, nodeView } from '../../fixtures/views.ts';

const size = { columns: 80, rows: 24 };
const traffic = { answered_per_s: 1_234, failed_per_s: 0, p50_ms: 4.2, p99_ms: 120 };

/** Three nodes and 100 agents, with `text` wherever users and agents choose the words. */
function snapshotWith(text = ''): Snapshot {
  const nodes = [1, 2, 3].map((number) => {
    const load = { cpu: number / 10, memoryBytes: 2 ** 30, loopDelayMs: 1, tasksPerS: 1_234, queueDepth: 0 };
    const health = { score: 90, degradedSinceMs: undefined, reason: text };
    return { ...nodeJson(nodeView(number, { name: `node-${number}${text}`, site: text, load, health })), traffic };
  });
  const agents = Array.from({ length: 100 }, (_, at) => {
    const view = agentView(`desk-${at + 1}`, { status: at === 76 ? 'pending' : 'active', reason: text });
    return { ...agentJson(view), host_up: true, holders_up: 2 };
  });
  return {
    at_ms: 1_000,
    source: { name: `node-1${text}`, address: '', ready: true },
    problem: null,
    leader: { name: `node-1${text}`, term: 7 },
    agent_counts: { active: 99, pending: 1 },
    tasks: { run_per_s: 3_702, waiting: 0 },
    traffic: { ...traffic, nodes: 3 },
    nodes,
    agents,
    agents_complete: true,
    events: [{ index: 1, at_ms: 1_000, level: 'warn', kind: 'agentFailed', text: `it said ${text}`, details: {} }],
  };
}

/** Presses keys, given by their names or as the character that they type, and returns the screen. */
function screenAfter(...keys: string[]): string[] {
  const snapshot = snapshotWith();
  let view = firstView({});
  for (const name of keys) {
    const key: Key = name.length === 1 ? { sequence: name, ...(/\w/.test(name) && { name }) } : { name };
    view = afterKey(view, key, frameOf(snapshot, view, size).extent) as View;
  }
  return frameOf(snapshot, view, size).lines;
}

const namesIn = (lines: string[], kind: 'node' | 'desk'): string[] =>
  lines.flatMap((line) => new RegExp(`^${kind}-(\\d+) `).exec(line)?.[1] ?? []);

describe('the screen of top', () => {
  it('80 columns show rates, latency, nodes, agents, events and the keys', () => {
    const text = screenAfter().join('\n');
    expect(text).toMatch(/1234\/s ok, 0\/s failed {2}p50 4\.2ms {2}p99 120ms/);
    expect(text).toMatch(/node-1 +active +leader +1 +10% +1024M +1234 +0 +1234 +120ms/);
    expect(text).toMatch(/desk-1 +active +counter +node-2 +2\/3/);
    expect(text).toMatch(/00:00:01 +warn +it said/);
    expect(text).toMatch(/s sort .* \/ filter .* q quit *$/);
  });

  it('an agent with trouble comes first', () => {
    expect(namesIn(screenAfter(), 'desk').slice(0, 2)).toEqual(['77', '1']);
  });

  it('keys sort by the next column, from the largest number, and reverse the order', () => {
    const byCpu = ['s', 's', 's', 's'];
    expect(namesIn(screenAfter(...byCpu), 'node')).toEqual(['3', '2', '1']);
    expect(namesIn(screenAfter(...byCpu, 'r'), 'node')).toEqual(['1', '2', '3']);
  });

  it('a filter takes every key as text, and escape clears it', () => {
    expect(namesIn(screenAfter('/', ...'PEND desq', 'backspace', 'return'), 'desk')).toEqual(['77']);
    expect(screenAfter('/', 'x', 'return', 'escape')).toEqual(screenAfter());
  });

  it('scrolling stops at the last row, and comes back at once', () => {
    expect(namesIn(screenAfter('a', 'end', 'down', 'down'), 'desk').at(-1)).toBe('100');
    expect(namesIn(screenAfter('tab', 'end', 'down', 'up'), 'desk').at(-1)).toBe('99');
  });

  it.each([
    [1, 1],
    [20, 8],
    [79, 24],
    [80, 24],
    [120, 40],
    [300, 200],
  ])('a frame for %i columns and %i rows has that size, whatever the texts are', (columns, rows) => {
    for (const mode of ['browse', 'filter', 'help'] as const) {
      const { lines } = frameOf(snapshotWith('東京🚀'.repeat(40)), { ...firstView({}), mode }, { columns, rows });
      expect(lines).toHaveLength(rows);
      expect(Math.max(...lines.map(columnsOf))).toBeLessThanOrEqual(columns);
    }
  });

  it("users' text cannot control the terminal", () => {
    const hostile = '\u001b]0;x\u0007\u009b2J\r\n\u202e';
    const view = firstView({});
    const snapshots = [snapshotWith(hostile), { ...snapshotWith(), problem: hostile }];
    const lines = snapshots.flatMap((snapshot) => [
      ...frameOf(snapshot, view, { columns: 200, rows: 40 }).lines,
      ...frameOf(snapshot, { ...view, filter: hostile, mode: 'filter' }, size).lines,
      reportOf(snapshot, view, Number.POSITIVE_INFINITY).replaceAll('\n', ''),
    ]);
    expect(lines.join('')).toContain('it said  ]0;x');
    expect(lines.join('')).not.toMatch(/[\p{Cc}\u202e]/u);
  });

  it('wide characters take two columns, and a cut splits none', () => {
    expect(['東京', 'e\u0301', '👩‍👩‍👧', 'né'].map(columnsOf)).toEqual([4, 1, 2, 2]);
    expect(clipped('東京都', 4)).toBe('東…');
  });
});
