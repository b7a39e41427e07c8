import { describe, expect, test } from 'vitest';
import { Addressing } from '../../../node/agents/requests/addressing.ts';
import { sitesOf } from '../../../node/features/sites/state.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import { type AgentRecord, ClusterState, type Member } from '../../../node/kernel/state/cluster-state.ts';
import { modules } from '../../../node/modules.ts';

/** Agents by name: type, host and topics. `waits`: queued tasks by node and by agent. */
function addressing(
  agents: Record<string, [type: string, host: string, ...topics: string[]]>,
  waits: Record<string, number>,
) {
  const state = new ClusterState(modules);
  for (const [id, [type, host, ...topics]] of Object.entries(agents)) {
    state.members.set(host, { node: host, boot: 1, membership: 'alive' } as Member);
    const placement = { epoch: 1, host, boot: 1, holders: [host] };
    state.agents.set(id, { id, type, topics, placement, active: placement } as unknown as AgentRecord);
  }
  let drawn = 0;
  const context = { self: 'sender', nowMs: 0, random: () => (drawn = (drawn + 0.37) % 1) } as unknown as Context;
  const agentsOn = Map.groupBy(Object.values(agents), ([, host]) => host);
  const loads = {
    of: (node: string) => ({ queueDepth: waits[node] ?? 0, cpu: 0, agents: agentsOn.get(node)?.length ?? 0 }),
  } as unknown as LoadBoard;
  const to = new Addressing(context, state, loads, (agent) => waits[agent] ?? 0);
  const change = (id: string, changes: Partial<AgentRecord>): void => {
    state.index += 1;
    state.agents.set(id, { ...(state.agents.get(id) as AgentRecord), ...changes });
  };
  /** How often each agent is chosen. */
  const chosen = (): Record<string, number> => {
    const counts: Record<string, number> = {};
    for (let i = 0; i < 300; i++) for (const id of to.resolve({ type: 'counter' })) counts[id] = (counts[id] ?? 0) + 1;
    return counts;
  };
  return { state, to, change, chosen };
}

const crashLoop = { since: 1, sinceMs: 1, failures: 3, earlier: 0, placements: 0, epoch: 1, reason: 'x', nextMs: 1 };
const elsewhere = { epoch: 2, host: 'n1', boot: 1, holders: ['n1'] };
const gone = { ...elsewhere, host: 'gone' };
/** The reason why an agent does not answer, and what the log says in that case. */
const silent: [string, Partial<AgentRecord>][] = [
  ['is nowhere', { placement: undefined, active: undefined }],
  ['is being recovered', { placement: elsewhere }],
  ['made room for another', { placement: elsewhere, gaveWay: 'x' }],
  ['is in a crash loop', { crashLoop }],
  ['was on a node that is gone', { placement: gone, active: gone }],
];

const many = Object.fromEntries(
  Array.from({ length: 10 }, (_, i) => [`c${i}`, ['counter', `n${i}`] as [string, string]]),
);

describe('addresses of messages', () => {
  test('a name addresses that agent, whether it exists or not', () => {
    expect(addressing({}, {}).to.resolve('x')).toEqual(['x']);
  });

  test('a paused copy is addressed by its name only, and an agent that is paused under its own name as before', () => {
    const { to, change, chosen } = addressing({ a: ['counter', 'n1', 'news'], copy: ['counter', 'n1', 'news'] }, {});
    change('a', { pause: 'original' });
    change('copy', { pause: 'copy' });
    expect([to.resolve('copy'), to.resolve({ topic: 'news' }), chosen()]).toEqual([['copy'], ['a'], { a: 300 }]);
    change('copy', { pause: undefined });
    to.onApplied('restoreResumed');
    expect([to.resolve({ topic: 'news' }), chosen()]).toEqual([['a', 'copy'], { copy: 300 }]);
  });

  test('a topic addresses all agents that have it', () => {
    const { to } = addressing({ a: ['t', 'n1', 'prices', 'news'], b: ['u', 'n1', 'prices'], c: ['t', 'n1'] }, {});
    expect(to.resolve({ topic: 'prices' })).toEqual(['a', 'b']);
    expect(to.resolve({ topic: 'weather' })).toEqual([]);
  });

  test('a type without agents addresses nobody, and later ones once they are known', () => {
    const { to, state } = addressing({}, {});
    expect(to.resolve({ type: 'counter' })).toEqual([]);
    state.agents.set('c', { id: 'c', type: 'counter' } as AgentRecord);
    to.forget();
    expect(to.resolve({ type: 'counter' })).toEqual(['c']);
  });

  test('a type addresses the less busy of two agents drawn at random', () => {
    const two = addressing({ busy: ['counter', 'n1'], idle: ['counter', 'n2'] }, { n1: 50 });
    expect(two.chosen()).toEqual({ idle: 300 });
    const { busy, ...others } = addressing({ ...many, busy: ['counter', 'x'] }, { x: 50 }).chosen();
    expect(busy).toBeUndefined();
    expect(Object.keys(others)).toHaveLength(10);
  });

  /** The messages of one step: the sender also counts those that have not left yet. */
  function sendAtOnce(to: Addressing, messages: number): Record<string, number> {
    const sent: Record<string, number> = {};
    for (let i = 0; i < messages; i++) {
      for (const id of to.resolve({ type: 'counter' }, (agent) => sent[agent] ?? 0)) sent[id] = (sent[id] ?? 0) + 1;
    }
    return sent;
  }
  const six = (hostOf: (at: number) => string): Record<string, [string, string]> =>
    Object.fromEntries([0, 1, 2, 3, 4, 5].map((at) => [`c${at}`, ['counter', hostOf(at)]]));

  test.each([
    ['on one node', six(() => 'n1')],
    ['on two nodes', six((at) => `n${at % 2}`)],
    ['on six nodes', six((at) => `n${at}`)],
  ])('the messages of one step to a type are spread evenly over idle agents %s', (_where, agents) => {
    const { to } = addressing(agents, { other: 3 });
    expect(Object.values(sendAtOnce(to, 6))).toEqual([1, 1, 1, 1, 1, 1]);
    expect(Object.values(sendAtOnce(to, 18))).toEqual([3, 3, 3, 3, 3, 3]);
  });

  test('the messages of one step reach a busy agent of a type only when the idle ones have as many', () => {
    const { to } = addressing(
      six(() => 'n1'),
      { c2: 4 },
    );
    const first = sendAtOnce(to, 10);
    expect([first['c2'], ...Object.values(first)]).toEqual([undefined, 2, 2, 2, 2, 2]);
    expect(sendAtOnce(to, 26)).toEqual({ c0: 5, c1: 5, c2: 1, c3: 5, c4: 5, c5: 5 });
  });

  test('single messages of several senders on a node are spread over the agents of a type', () => {
    const { to } = addressing(
      six(() => 'n2'),
      {},
    );
    const chosen = [1, 2, 3, 4, 5, 6].flatMap(() => to.resolve({ type: 'counter' }));
    expect(new Set(chosen).size).toBe(6);
  });

  test('the messages of one step are spread over thousands of agents without a look at each', () => {
    const agents = Object.fromEntries(
      Array.from({ length: 5_000 }, (_, at) => [`c${at}`, ['counter', `n${at % 50}`] as [string, string]]),
    );
    const sent = sendAtOnce(addressing(agents, {}).to, 256);
    expect(Math.max(...Object.values(sent))).toBe(1);
  });

  test('the queue lengths of agents on one node are told apart', () => {
    const { chosen } = addressing({ busy: ['counter', 'n1'], idle: ['counter', 'n1'] }, { busy: 1 });
    expect(chosen()).toEqual({ idle: 300 });
  });

  test.each(silent)('a type does not address an agent that %s while another answers', (_why, changes) => {
    const { chosen, change } = addressing(many, {});
    for (const id of Object.keys(many)) if (id !== 'c3' && id !== 'c7') change(id, changes);
    expect(Object.keys(chosen()).sort()).toEqual(['c3', 'c7']);
    change('c3', changes);
    expect(chosen()).toEqual({ c7: 300 });
    change('c7', changes);
    expect(Object.keys(chosen()).length).toBeGreaterThan(2);
  });

  test('a key addresses always the same agent, and only the keys of a deleted agent move', () => {
    const before = addressing(many, {}).to;
    const { c3: _, ...others } = many;
    const after = addressing(others, {}).to;
    const keys = Array.from({ length: 500 }, (_, i) => `customer-${i}`);
    const of = (to: Addressing) => keys.map((key) => to.resolve({ type: 'counter', key })[0]);
    const [first, second] = [of(before), of(after)];
    expect(of(before)).toEqual(first);
    for (const [i, agent] of first.entries()) if (agent !== 'c3') expect(second[i]).toBe(agent);
    // All agents get their share.
    for (const agent of Object.keys(many)) expect(first.filter((one) => one === agent).length).toBeGreaterThan(20);
  });
});

test('if no agent of a type answers, one in a crash loop comes before those that wait for their state', () => {
  const { change, chosen } = addressing(many, {});
  for (const id of Object.keys(many)) change(id, id === 'c7' ? { crashLoop } : { placement: elsewhere });
  expect(chosen()).toEqual({ c7: 300 });
});

test.each<[string, Partial<AgentRecord>]>([
  ['has lost its holders', { placement: elsewhere, active: { ...gone, epoch: 1, holders: ['gone'] } as never }],
  ['is nowhere', { placement: undefined, active: undefined }],
  ['made room for another', { placement: elsewhere, gaveWay: 'x' }],
])('if no agent of a type is active, one that is being recovered comes before one that %s', (_why, changes) => {
  const { change, chosen } = addressing(many, {});
  for (const id of Object.keys(many)) change(id, id === 'c7' ? { placement: elsewhere } : changes);
  expect(chosen()).toEqual({ c7: 300 });
});

test.each([
  ['eu:w-1', 'w-1', 'has that name at home'],
  ['us:w-1', 'us:w-1', 'is a namesake in a group at another site'],
  ['us:arriving', 'arriving', 'is on its way to the site'],
  ['eu:left', 'left', 'has left the site'],
  ['user:7', 'user:7', 'has a colon in its own name'],
  ['user:8', 'user:8', 'is unknown, and its prefix is no site'],
  ['asia:w-1', 'asia:w-1', 'is unknown, and its plain name means a member of a group at another site'],
  ['conclave.inbox:w-1', 'conclave.inbox:w-1', 'is an inbox'],
])('the receiver of %s is %s if the agent %s', (name, receiver) => {
  const { state } = addressing({ 'user:7': ['t', 'n1'], arriving: ['t', 'n1'], left: ['t', 'n1'] }, {});
  const member = { id: 'w-1', type: 't', group: 'w' };
  sitesOf(state).set({ name: 'eu', id: '1', named: [{ id: 'w-1', type: 't' }], status: { agents: [member] } } as never);
  sitesOf(state).set({ name: 'us', id: '2', status: { agents: [member, { id: 'arriving', type: 't' }] } } as never);
  sitesOf(state).set({ name: 'asia', id: '3' } as never);
  expect(state.federation.receiverOf(name)).toBe(receiver);
});
