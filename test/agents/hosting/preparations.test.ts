import { beforeEach, describe, expect, test } from 'vitest';
import { ThreadReserve } from '../../../node/agents/hosting/preparations.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import type { Drain } from '../../../node/kernel/model/node-status.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import {
  type AgentRecord,
  ClusterState,
  type Member,
  type TypeRecord,
} from '../../../node/kernel/state/cluster-state.ts';

let state: ClusterState;
let context: Context;
let reserve: ThreadReserve;

function join(node: string, agentsMax = 1_000): void {
  const profile = { name: node, addresses: [], site: 's', capabilities: [], admin: '', agentsMax };
  state.members.set(node, { node, boot: 1, start: '1', profile, membership: 'alive', since: 1 });
}

function define(type: string, how: Partial<TypeRecord> = {}): void {
  state.types.set(type, { type, source: '', defined: 1, ...how });
}

function place(count: number, type: string, host: string): void {
  for (let at = 0; at < count; at++) {
    const placement = { epoch: 1, host, boot: 1, holders: [] };
    state.changeAgent({ id: `${type}-${host}-${at}`, type, capabilities: [], placement } as unknown as AgentRecord, {});
  }
}

/** The number of spare threads after this time, ms, if one was reported. */
function after(ms: number): number[] {
  // The test changes the state without entries.
  state.index += 1;
  for (const untilMs = context.nowMs + ms; context.nowMs < untilMs;) {
    context.nowMs += 50;
    reserve.tick();
  }
  return context.out.take().flatMap((effect) => (effect.type === 'keepThreads' ? effect.threads : []));
}

beforeEach(() => {
  state = new ClusterState();
  for (const node of ['n1', 'n2', 'n3', 'n4', 'n5']) join(node);
  const { profile } = state.members.get('n1') ?? {};
  context = {
    self: 'n1',
    nowMs: 0,
    out: new Outbox(),
    profile,
    settings: defaultSettings,
    random: () => 0.5,
  } as Context;
  reserve = new ThreadReserve(context, state);
});

describe('spare threads of a node', () => {
  test('the nodes of a large cluster start their first threads at different times', () => {
    for (let n = 6; n <= 20; n++) join(`n${n}`);
    define('t');
    expect(after(9_000)).toEqual([]);
    expect(after(2_000)).toEqual([2]);
  });

  test("a node keeps spare threads for its share of the fullest node's agents, and two more", () => {
    define('a');
    place(50, 'a', 'n2');
    place(7, 'a', 'n3');
    expect(after(5_000)).toEqual([15]);
  });

  test('the threads are divided among the types by their agents on other nodes', () => {
    define('many');
    define('none');
    define('shared', { isolation: 'type' });
    define('python', { interpreter: 'python3' });
    place(9, 'many', 'n2');
    place(4, 'many', 'n3');
    place(30, 'none', 'n1');
    reserve.tick();
    const weights = new Map(Object.entries({ many: 10, none: 1, shared: 0 }));
    expect(context.out.take()).toEqual([{ type: 'keepThreads', threads: 5, weights }]);
  });

  test('a node keeps no spare threads before a type needs threads', () => {
    define('python', { interpreter: 'python3' });
    place(50, 'python', 'n2');
    expect(after(5_000)).toEqual([]);
    define('a');
    expect(after(5_000)).toEqual([2]);
  });

  test('a node keeps no spare threads for agents that share one', () => {
    define('a', { isolation: 'type' });
    place(50, 'a', 'n2');
    expect(after(5_000)).toEqual([0]);
  });

  test('a node keeps no more spare threads than it has capacity for agents', () => {
    context = { ...context, profile: { ...context.profile, agentsMax: 9 } };
    reserve = new ThreadReserve(context, state);
    define('a');
    place(50, 'a', 'n2');
    place(4, 'a', 'n1');
    expect(after(5_000)).toEqual([5]);
    place(9, 'a', 'n1');
    expect(after(20_000)).toEqual([0]);
  });

  test('a draining node keeps no spare threads, and the others keep more', () => {
    define('a');
    place(50, 'a', 'n2');
    const [n1, n3] = ['n1', 'n3'].map((node) => state.members.get(node) as Member);
    state.members.change(n3 as Member, { drain: {} as Drain });
    expect(after(5_000)).toEqual([19]);
    state.members.change(n1 as Member, { drain: {} as Drain });
    expect(after(5_000)).toEqual([0]);
  });

  test('a node adds spare threads as soon as more may be needed', () => {
    define('a');
    expect(after(1_000)).toEqual([2]);
    place(8, 'a', 'n2');
    expect(after(1_000)).toEqual([4]);
  });
});
