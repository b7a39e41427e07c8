import { describe, expect, test } from 'vitest';
import { brief } from '../../../node/agents/placement/placement.ts';
import { kv } from '../../../node/features/kv/module.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { EventHistory } from '../../../node/kernel/state/event-history.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';
import type { Decision } from '../../../strategies/strategy.ts';

const profile = { name: 'n', addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 10 };

function stateAfter(commands: readonly Draft[], state = new ClusterState(modules)): ClusterState {
  for (const command of commands) {
    state.index += 1;
    const applied = apply(state, { ...command, atMs: 0 }, state.index);
    if (!applied.ok) throw new Error(JSON.stringify(applied.error));
  }
  return state;
}

const deployed: Draft[] = [
  ...['n1', 'n2'].map((node): Draft => ({ kind: 'memberJoin', node, boot: 1, start: `${node}/1`, profile })),
  {
    kind: 'agentsCreate',
    agentType: 't',
    source: 'export default {}',
    base: 'a',
    count: 3,
    name: undefined,
    strategy: 'round_robin',
    capabilities: [],
    holders: 2,
    request: undefined,
  } as Draft,
  { kind: 'kvPut', key: 'k', value: new Uint8Array([1, 2, 3]) } as Draft,
];
const decision: Decision = { strategy: 'round_robin', node: 'n1', ranked: [], rejected: [] };
const placed: Draft[] = [
  {
    kind: 'agentPlace',
    agent: 'a-1',
    after: 0,
    host: 'n1',
    boot: 1,
    holders: ['n1', 'n2'],
    reason: 'deployed',
    decision,
  } as Draft,
];

function copyOf(state: ClusterState): ClusterState {
  const copy = new ClusterState(modules);
  loadState(copy, encodeState(state));
  return copy;
}

describe('a snapshot of the cluster state', () => {
  test('the state is restored from its snapshot', () => {
    const state = stateAfter(deployed);
    state.history.add({ index: 1, atMs: 7, kind: 'memberJoined', text: 'n1 joined', details: { node: 'n1' } });
    const copy = copyOf(state);
    expect(copy.history.reports).toEqual(state.history.reports);
    expect([...copy.agents.keys()]).toEqual(['a-1', 'a-2', 'a-3']);
    expect(copy.of(kv).byKey.get('k')).toEqual(state.of(kv).byKey.get('k'));
    expect(encodeState(copy)).toEqual(encodeState(state));
  });

  test('nodes that read the log and nodes that began with a snapshot write the same bytes', () => {
    const all = stateAfter([...deployed, ...placed]);
    const some = stateAfter(placed, copyOf(stateAfter(deployed)));
    expect(encodeState(some)).toEqual(encodeState(all));
    expect(some.agents.get('a-1')?.placement?.host).toBe('n1');
    const one = stateAfter([{ kind: 'agentActive', agent: 'a-1', epoch: 5 } as Draft], some);
    const other = stateAfter([{ kind: 'agentActive', agent: 'a-1', epoch: 5 } as Draft], all);
    expect(encodeState(one)).toEqual(encodeState(other));
    expect(encodeState(one)).not.toEqual(encodeState(copyOf(stateAfter([...deployed, ...placed]))));
  });
});

test('a drain that continues after a snapshot is written like one without a snapshot', () => {
  const begun: Draft[] = [...deployed, { kind: 'drainBegin', node: 'n1', boot: undefined, deadlineMs: 1 }];
  const overdue: Draft[] = [{ kind: 'drainOverdue', node: 'n1', since: begun.length, waitsFor: ['an agent'] }];
  const some = stateAfter(overdue, copyOf(stateAfter(begun)));
  expect(encodeState(some)).toEqual(encodeState(stateAfter([...begun, ...overdue])));
});

test("an agent's upgrade that continues after a snapshot is written like one without a snapshot", () => {
  const rules = { request: undefined, maxFailures: 1, settleMs: 10 };
  const begun: Draft[] = [
    ...deployed,
    ...placed,
    { kind: 'agentActive', agent: 'a-1', epoch: 5 } as Draft,
    { kind: 'rolloutBegin', type: 't', source: 'export default { handle() {} }', ...rules },
    { kind: 'migrationBegin', agent: 'a-1', after: 5, target: 'n1', boot: 1, reason: 'upgrade', version: 2 },
  ];
  const prepared: Draft[] = [{ kind: 'migrationPrepared', agent: 'a-1', since: begun.length, bytes: 1 }];
  const some = stateAfter(prepared, copyOf(stateAfter(begun)));
  expect(encodeState(some)).toEqual(encodeState(stateAfter([...begun, ...prepared])));
});

describe('limits of the cluster state', () => {
  test('a decision lists a limited number of nodes and counts the others', () => {
    const node = (n: number) => ({ node: `n${n}`, name: `node-${n}` });
    const ranked = Array.from({ length: 80 }, (_, n) => ({ ...node(n), score: 1 / (n + 1), why: 'idle' }));
    const rejected = Array.from({ length: 65 }, (_, n) => ({ ...node(n), reason: 'full' }));
    const whole = { strategy: 's', node: 'n0', ranked, rejected };
    const told = brief(whole);
    expect(told.ranked).toEqual(ranked.slice(0, limits.explainedMax));
    expect(told.omitted).toEqual({ ranked: 80 - limits.explainedMax, rejected: 65 - limits.explainedMax });
    const short = { strategy: 's', node: 'n0', ranked: ranked.slice(0, limits.explainedMax), rejected: [] };
    expect(brief(short)).toBe(short);
  });

  test('old reports are evicted for newer ones, except those of recoveries', () => {
    const audit = new EventHistory(modules);
    const add = (index: number, kind: string, details = {}) => audit.add({ index, atMs: 0, kind, text: '', details });
    add(1, 'clusterRecovered');
    add(2, 'kvChanged');
    for (let index = 3; index < limits.historyMax + 13; index++) add(index, 'memberJoined');
    expect(audit.reports).toHaveLength(limits.historyMax);
    expect(audit.reports.slice(0, 2).map(({ index }) => index)).toEqual([1, 14]);
    add(9_999, 'votersChanged', { learners: ['x'.repeat(limits.eventDetailsMax)] });
    expect(audit.reports.at(-1)).toMatchObject({ index: 9_999, details: {} });
  });
});
