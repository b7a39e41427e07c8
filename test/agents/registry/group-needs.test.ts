import { describe, expect, test } from 'vitest';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { decision, GroupLog } from '../../kernel/group-log.ts';

describe('changed requirements of a group', () => {
  const ssd = { affinities: [{ kind: 'label' as const, to: 'disk=ssd', weight: 100, required: true }] };

  test('agents get new requirements in place if their node meets them', () => {
    const log = new GroupLog();
    log.set({ replicas: 2 });
    log.correct();
    log.place('web-1', 'n2');
    log.set({ replicas: 2, constraints: ssd, topics: ['a'] });
    expect(log.view()).toMatchObject({ outdated: 2 });
    log.correct();
    expect(log.view()).toMatchObject({ outdated: 0, active: 1, reason: 'web-2: deployed' });
    expect(log.state.agents.get('web-1')).toMatchObject({ constraints: ssd, topics: ['a'], placement: { host: 'n2' } });
  });

  test('other agents move one after the other to a node that meets them', () => {
    const log = new GroupLog();
    log.set({ replicas: 2 });
    log.correct();
    log.place('web-1', 'n1');
    log.place('web-2', 'n1');
    log.set({ replicas: 2, constraints: ssd });
    const since = log.state.groups.get('web')?.since ?? 0;
    expect(log.codeOf({ kind: 'groupAdopt', agent: 'web-1', since, mayDrain: true })).toMatch(/its host .*disk=ssd/);
    log.correct();
    expect(log.moving).toEqual(['web-1 to n2']);
    log.arrive('web-1');
    log.correct();
    expect([log.moving, log.view()?.outdated]).toEqual([['web-2 to n2'], 1]);
    log.arrive('web-2');
    log.correct();
    expect(log.view()).toMatchObject({ outdated: 0, active: 2 });
    expect(log.state.agents.get('web-2')).toMatchObject({ placement: { host: 'n2' }, constraints: ssd });
  });

  test('a moving agent reserves the new requirements on its target, and the old ones on its host', () => {
    const log = new GroupLog();
    const needs = (port: number) => ({ replicas: 1, constraints: { ports: [port] } });
    const ports = () => ['n1', 'n2'].map((node) => [...log.state.reservations.on(node).portsUsed]);
    log.set(needs(9_000));
    log.correct();
    log.place('web-1', 'n1');
    log.set({ ...needs(9_001), capabilities: ['gpu'] });
    log.correct();
    expect(ports()).toEqual([[9_000], [9_001]]);
    log.arrive('web-1');
    expect(ports()).toEqual([[], [9_001]]);
  });

  test('a node that learned of the move from a snapshot has the same reservations', () => {
    const log = new GroupLog();
    log.set({ replicas: 1, constraints: { perNodeMax: 3 } });
    log.correct();
    log.place('web-1', 'n1');
    log.set({ replicas: 1, capabilities: ['gpu'] });
    log.correct();
    const copy = new ClusterState();
    loadState(copy, encodeState(log.state));
    const { placement, migration } = copy.agents.get('web-1') ?? {};
    const what = { after: placement?.epoch ?? 0, host: 'n2', boot: 1, holders: ['n2'], reason: 'why', decision };
    for (const state of [log.state, copy]) {
      const place: Draft = { kind: 'agentPlace', agent: 'web-1', ...what, migration: migration?.since };
      expect(apply(state, { ...place, atMs: 0 }, 99).ok).toBe(true);
    }
    expect(encodeState(copy)).toEqual(encodeState(log.state));
    expect(copy.agents.get('web-1')).toMatchObject({ capabilities: ['gpu'] });
    expect(copy.agents.get('web-1')?.constraints).toBeUndefined();
  });

  test.each<[string, (log: GroupLog) => unknown, number]>([
    ['is not retried at once', (log) => Object.assign(log.proposed[0] ?? {}, { target: 'gone' }), 0],
    ['for its needs is retried with the new ones', (log) => log.set({ replicas: 1, constraints: ssd, holders: 2 }), 1],
  ])('a move that the log refused %s', (_name, spoil, retries) => {
    const log = new GroupLog();
    log.set({ replicas: 1 });
    log.correct();
    log.place('web-1', 'n1');
    log.set({ replicas: 1, constraints: ssd });
    log.groups.tick();
    expect(log.proposed).toMatchObject([{ kind: 'migrationBegin', agent: 'web-1', target: 'n2' }]);
    spoil(log);
    log.take();
    expect(log.moving).toEqual([]);
    log.groups.tick();
    expect(log.proposed).toHaveLength(retries);
    log.correct();
    expect(log.moving).toEqual(['web-1 to n2']);
  });

  test('agents do not move to nodes that get no agents', () => {
    const log = new GroupLog();
    log.set({ replicas: 1 });
    log.correct();
    log.place('web-1', 'n1');
    log.degraded.add('n2');
    log.set({ replicas: 1, constraints: ssd });
    log.correct();
    expect(log.moving).toEqual([]);
    log.degraded.clear();
    log.correct();
    expect(log.moving).toEqual(['web-1 to n2']);
  });

  test('agents may stop waiting for each other', () => {
    const log = new GroupLog();
    log.set({ replicas: 2, together: true });
    log.correct();
    log.place('web-1', 'n1');
    const waits = () => [...log.state.agents.values()].map(({ together }) => together);
    expect(waits()).toEqual([true, true]);
    log.set({ replicas: 2 });
    expect(waits()).toEqual([true, undefined]);
    log.set({ replicas: 2, together: true });
    expect(waits()).toEqual([true, true]);
  });

  test('agents of a lost host are placed by the new requirements', () => {
    const log = new GroupLog();
    log.set({ replicas: 1, constraints: ssd });
    log.correct();
    log.place('web-1', 'n2');
    log.apply({ kind: 'memberDead', node: 'n2', boot: 1, accusers: [] });
    log.set({ replicas: 1 });
    log.correct();
    expect(log.view()).toMatchObject({ outdated: 0 });
    expect(log.state.agents.get('web-1')?.constraints).toBeUndefined();
  });

  test('agents leave a draining host even if it meets the new requirements', () => {
    const log = new GroupLog();
    const gpu = { replicas: 1, capabilities: ['gpu'] };
    log.set(gpu);
    log.correct();
    log.place('web-1', 'n2');
    log.apply({ kind: 'drainBegin', node: 'n2', boot: undefined, deadlineMs: undefined });
    log.set({ replicas: 1 });
    log.correct();
    expect(log.view()).toMatchObject({ outdated: 0 });
    expect(log.state.agents.get('web-1')?.capabilities).toEqual([]);
  });

  test('agents of a draining host that does not meet them find another node', () => {
    const log = new GroupLog();
    log.set({ replicas: 1 });
    log.correct();
    log.place('web-1', 'n1');
    log.apply({ kind: 'drainBegin', node: 'n1', boot: undefined, deadlineMs: undefined });
    log.set({ replicas: 1, constraints: ssd });
    log.correct();
    expect(log.moving).toEqual(['web-1 to n2']);
  });

  test('the old reservation is released as it was made, so that the remaining capacity is right', () => {
    const log = new GroupLog();
    const ports = (port: number) => ({ constraints: { ports: [port] }, replicas: 1 });
    log.set(ports(9_000));
    log.correct();
    log.place('web-1', 'n1');
    log.set(ports(9_001));
    log.correct();
    expect([...log.state.reservations.on('n1').portsUsed]).toEqual([9_001]);
    log.apply({ kind: 'groupDelete', group: 'web' });
    log.correct();
    expect(log.state.reservations.on('n1')).toMatchObject({ agents: 0, portsUsed: new Set() });
  });

  test('agents get the new requirements, however many others have no suitable node', () => {
    const log = new GroupLog();
    const offer = { labels: [], taints: [], dedicated: [], capacity: [] };
    const [count, stuck] = [69, 64];
    for (const [node, capabilities] of [
      ['n3', []],
      ['n4', ['tape']],
    ] as const) {
      const profile = { name: node, addresses: [], site: 'a', capabilities: [...capabilities], admin: '', offer };
      log.apply({
        kind: 'memberJoin',
        node,
        boot: 1,
        start: node,
        profile: { ...profile, agentsMax: node === 'n3' ? 500 : count - stuck },
      });
    }
    log.set({ replicas: count });
    for (let i = 0; i < 5; i++) log.correct();
    for (const [at, id] of [...log.state.agents.keys()].entries()) log.place(id, at < stuck ? 'n3' : 'n4');
    log.set({ replicas: count, capabilities: ['tape'] });
    for (let i = 0; i < 10; i++) log.correct();
    expect(log.view()).toMatchObject({ outdated: stuck });
  });
});
