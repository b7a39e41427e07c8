import { describe, expect, test, vi } from 'vitest';
import type { Health } from '../../../node/agents/placement/health.ts';
import { LastResort } from '../../../node/agents/placement/last-resort.ts';
import type { Placer } from '../../../node/agents/placement/placer.ts';
import { byPriority, findPreemption, mayFitByPreemption, tenantsOf } from '../../../node/agents/registry/preemption.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft, PreemptedAgent } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { createAgent } from '../../kernel/create-agent.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log of nodes with 1,000 MB each; `sites` has the site of each node. */
class Log {
  readonly state = new ClusterState();

  constructor(sites: Record<string, string> = { n1: 's', n2: 's' }) {
    for (const [node, site] of Object.entries(sites)) {
      const offer = { labels: [], taints: [], dedicated: [], capacity: [{ name: 'memory', amount: 1_000 }] };
      const profile = { name: node, addresses: [], site, capabilities: [], admin: '', agentsMax: 10, offer };
      this.apply({ kind: 'memberJoin', node, boot: 1, start: node, profile });
    }
  }

  apply(draft: Draft) {
    const index = this.state.index + 1;
    this.state.index = index;
    return apply(this.state, { ...draft, atMs: 0 }, index);
  }

  create(name: string, priority: number, memory: number, preempts = false) {
    this.apply(createAgent(name, { constraints: { resources: { memory } }, priority, preempts }));
    return this.agent(name);
  }

  run(name: string, priority: number, memory: number, host: string): void {
    this.create(name, priority, memory);
    if (!this.place(name, host).ok) throw new Error(`${name} has no room`);
    this.apply({ kind: 'agentActive', agent: name, epoch: this.state.index });
  }

  place(agent: string, host: string, yielding?: readonly PreemptedAgent[]) {
    const after = this.agent(agent).placement?.epoch ?? 0;
    const what = { agent, after, host, boot: 1, holders: [host], reason: 'why', decision };
    return this.apply({ kind: 'agentPlace', ...what, ...(yielding && { yielding }) });
  }

  agent(name: string) {
    const agent = this.state.agents.get(name);
    if (agent === undefined) throw new Error(`there is no ${name}`);
    return agent;
  }

  at(name: string): PreemptedAgent {
    return { agent: name, epoch: this.agent(name).placement?.epoch ?? 0 };
  }
}

const refused = (message: RegExp) => ({ ok: false, error: { message: expect.stringMatching(message) } });

test('the most important agents come first, and of those the oldest', () => {
  const log = new Log();
  for (const [name, priority] of [
    ['a', 5],
    ['b', 9],
    ['c', 0],
    ['d', 9],
  ] as const)
    log.create(name, priority, 1);
  expect(byPriority(log.state.agents.values()).map(({ id }) => id)).toEqual(['b', 'd', 'a', 'c']);
});

describe('preemption when a command is applied', () => {
  test('an agent takes the capacity of a less important one, which waits and loses nothing', () => {
    const log = new Log();
    log.run('low', 3, 800, 'n1');
    log.create('high', 7, 600, true);
    expect(log.place('high', 'n1')).toMatchObject(refused(/lacks 400 MB/));
    const placed = log.place('high', 'n1', [log.at('low')]);
    expect(placed).toMatchObject({ ok: true, text: 'high on n1: why; it preempted low', agents: ['low', 'high'] });
    expect(log.agent('low')).toMatchObject({
      gaveWay: 'high',
      reason: 'was preempted by high',
      active: { host: 'n1' },
    });
    expect(log.state.reservations.on('n1').used).toEqual({ memory: 600 });
    const copy = new ClusterState();
    loadState(copy, encodeState(log.state));
    expect(copy.agents.get('low')).toEqual(log.agent('low'));
    expect(copy.reservations.on('n1').used).toEqual({ memory: 600 });
    // Not back on its former node without capacity, although its placement still names that node.
    expect(log.place('low', 'n1')).toMatchObject(refused(/lacks/));
    expect(log.place('low', 'n2')).toMatchObject({ ok: true });
    expect(log.agent('low').gaveWay).toBeUndefined();
    expect(log.state.reservations.on('n2').used).toEqual({ memory: 800 });
  });

  test('no agent is preempted by one of equal priority, without "preempt", or after a change', () => {
    const log = new Log();
    log.run('low', 3, 800, 'n1');
    log.create('same', 3, 600, true);
    log.create('shy', 7, 600);
    log.create('high', 7, 600, true);
    const there = log.at('low');
    expect(log.place('same', 'n1', [there])).toMatchObject(refused(/it has the same priority or a higher one/));
    expect(log.place('shy', 'n1', [there])).toMatchObject(refused(/may not preempt other agents/));
    expect(log.place('high', 'n2', [there])).toMatchObject(refused(/it is not there/));
    expect(log.place('high', 'n1', [there, there])).toMatchObject(refused(/only once/));
    log.place('low', 'n2');
    expect(log.place('high', 'n1', [there])).toMatchObject(refused(/it is not there/));
    expect(log.agent('low').gaveWay).toBeUndefined();
  });
});

describe('the choice of preempted agents', () => {
  test('as few agents as possible are preempted, of those the least important and youngest', () => {
    const log = new Log();
    for (const name of ['a', 'b']) log.run(name, 1, 500, 'n1');
    log.run('c', 4, 900, 'n2');
    expect(findPreemption(log.state, log.create('x', 7, 500, true))).toEqual({ node: 'n1', preempted: [log.at('b')] });
    // Two equal agents or one more important one: one is preempted.
    expect(findPreemption(log.state, log.create('y', 7, 900, true))).toEqual({ node: 'n2', preempted: [log.at('c')] });
    expect(
      findPreemption(
        log.state,
        log.create('y', 7, 900, true),
        tenantsOf(log.state, (node) => node === 'n1'),
      ),
    ).toEqual({
      node: 'n1',
      preempted: [log.at('a'), log.at('b')],
    });
  });

  test('no agent is preempted on a node that has capacity beside it', () => {
    const log = new Log();
    log.run('a', 1, 100, 'n1');
    expect(findPreemption(log.state, log.create('x', 7, 500, true))).toBeUndefined();
    expect(mayFitByPreemption(log.state, log.agent('x'))).toBe(true);
    log.run('b', 4, 900, 'n2');
    expect(findPreemption(log.state, log.agent('x'))).toEqual({ node: 'n2', preempted: [log.at('b')] });
  });

  test('no agent of equal priority is preempted, nor one whose capacity would not be enough', () => {
    const log = new Log();
    log.run('a', 5, 900, 'n1');
    log.run('b', 2, 300, 'n2');
    log.run('c', 5, 600, 'n2');
    expect(findPreemption(log.state, log.create('x', 5, 500, true))).toBeUndefined();
    expect(findPreemption(log.state, log.create('y', 5, 400, true))).toEqual({ node: 'n2', preempted: [log.at('b')] });
    expect(findPreemption(log.state, log.create('z', 9, 1_001, true))).toBeUndefined();
  });
});

describe('preemption for an agent with a spread', () => {
  const constraints = { resources: { memory: 500 }, spread: { skewMax: 1 } };

  /** Creates an agent of the type "web", and places it if a host is given. */
  function web(log: Log, name: string, host?: string) {
    log.apply(createAgent(name, { agentType: 'web', constraints, priority: 7, preempts: true }));
    if (host !== undefined) expect(log.place(name, host).ok).toBe(true);
    return log.agent(name);
  }

  const drain = (log: Log, node: string) =>
    log.apply({ kind: 'drainBegin', node, boot: undefined, deadlineMs: undefined });

  test('does not count the agent on the site that it leaves', () => {
    const log = new Log({ n1: 'a', n2: 'a', n3: 'b' });
    log.run('low', 1, 900, 'n2');
    log.run('high', 9, 900, 'n3');
    const agent = web(log, 'web-1', 'n1');
    drain(log, 'n1');
    expect(findPreemption(log.state, agent)).toEqual({ node: 'n2', preempted: [log.at('low')] });
  });

  test('counts the agents on nodes that do not answer', () => {
    const log = new Log({ n1: 'a', n2: 'a', n3: 'b' });
    web(log, 'web-1', 'n1');
    log.run('lowest', 1, 900, 'n2');
    log.run('low', 2, 900, 'n3');
    const tenants = tenantsOf(log.state, (node) => node !== 'n1');
    expect(findPreemption(log.state, web(log, 'web-2'), tenants)).toEqual({ node: 'n3', preempted: [log.at('low')] });
  });

  test.each(['drains', 'does not answer'])('does not compare with a site whose only node %s', (how) => {
    const log = new Log({ n1: 'a', n2: 'b' });
    web(log, 'web-1', 'n1');
    log.run('low', 1, 500, 'n1');
    const agent = web(log, 'web-2');
    expect(findPreemption(log.state, agent)).toBeUndefined();
    if (how === 'drains') drain(log, 'n2');
    const tenants = tenantsOf(log.state, (node) => how === 'drains' || node !== 'n2');
    expect(findPreemption(log.state, agent, tenants)).toEqual({ node: 'n1', preempted: [log.at('low')] });
  });
});

test('waiting agents with the same needs look for capacity together, and rarely', () => {
  const log = new Log();
  for (const host of ['n1', 'n2']) log.run(`on-${host}`, 9, 900, host);
  const context = { nowMs: 0 } as Context;
  const isAvoided = vi.fn<() => boolean>(() => false);
  const health = { isAvoided, isLastResort: () => false } as unknown as Health;
  const placer = { lacksEngine: () => false } as unknown as Placer;
  const resort = new LastResort(context, log.state, health, placer, () => false);
  const waiting = ['a', 'b', 'c'].map((name) => log.create(name, 5, 500, true));
  const look = (): number => {
    isAvoided.mockClear();
    for (const agent of waiting) expect(resort.find(agent, decision, 0)).toEqual({ decision });
    return isAvoided.mock.calls.length;
  };
  expect([look(), look()]).toEqual([2, 0]);
  context.nowMs += 1_000;
  expect(look()).toBe(2);
});
