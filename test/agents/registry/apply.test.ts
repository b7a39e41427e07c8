import { describe, expect, test } from 'vitest';
import { limits } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log in which `a`, `b` and `c` are members and agents are deployed. */
class Log {
  readonly state = new ClusterState();
  index = 0;

  constructor() {
    for (const node of ['a', 'b', 'c']) this.join(node, 1);
  }

  apply(draft: Draft) {
    this.index += 1;
    this.state.index = this.index;
    return apply(this.state, { ...draft, atMs: 0 }, this.index);
  }

  join(node: string, boot: number) {
    const profile = { name: node, addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 10 };
    return this.apply({ kind: 'memberJoin', node, boot, start: `${node}-${boot}`, profile });
  }

  deploy(name: string | undefined, base = name ?? 'agent') {
    const wanted = { request: undefined, agentType: 't', source: 's', name, base, count: 1, holders: 2 };
    return this.apply({ kind: 'agentsCreate', ...wanted, strategy: 'least_loaded', capabilities: [] });
  }

  /** An agent with a type of its own, or a group without agents. */
  define(type: string, isGroup = false) {
    const wanted = { agentType: type, source: type, strategy: 'least_loaded', capabilities: [], holders: 1 };
    if (isGroup) return this.apply({ kind: 'groupSet', ...wanted, group: type, replicas: 0 });
    const named = { request: undefined, name: type, base: type, count: 1 };
    return this.apply({ kind: 'agentsCreate', ...wanted, ...named });
  }

  /** Returns the outcome, and the epoch that the agent would have. */
  place(agent: string, host: string, holders: string[], boot = 1) {
    const after = this.state.agents.get(agent)?.placement?.epoch ?? 0;
    const applied = this.apply({ kind: 'agentPlace', agent, after, host, boot, holders, reason: 'why', decision });
    return { ok: applied.ok, epoch: this.index };
  }

  activate(agent: string, epoch: number) {
    return this.apply({ kind: 'agentActive', agent, epoch });
  }
}

describe('applying a placement', () => {
  test('a placement on a host that died after the proposal is refused, even if the host is back', () => {
    const log = new Log();
    log.deploy('x');
    log.apply({ kind: 'memberDead', node: 'a', boot: 1, accusers: ['b'] });
    expect(log.place('x', 'a', ['a', 'b']).ok).toBe(false);
    log.join('a', 2);
    expect(log.place('x', 'a', ['a', 'b'], 1).ok).toBe(false);
    expect(log.state.agents.get('x')?.placement).toBeUndefined();
    expect(log.place('x', 'a', ['a', 'b'], 2).ok).toBe(true);
  });

  test('a placement does not become active by a late report about the previous one', () => {
    const log = new Log();
    log.deploy('x');
    const first = log.place('x', 'a', ['a', 'b']);
    log.activate('x', first.epoch);
    const second = log.place('x', 'b', ['b', 'c']);
    const third = log.place('x', 'c', ['c', 'b']);
    expect(log.activate('x', second.epoch).ok).toBe(false);
    expect(log.state.agents.get('x')?.active).toMatchObject({ epoch: first.epoch, host: 'a' });
    expect(log.activate('x', third.epoch).ok).toBe(true);
    expect(log.state.agents.get('x')?.active).toMatchObject({ epoch: third.epoch, host: 'c' });
  });

  test('an agent that is closed for its deletion is recovered, but is not activated for the first time', () => {
    const log = new Log();
    log.deploy('x');
    const first = log.place('x', 'a', ['a', 'b']);
    log.apply({ kind: 'agentsClose', agents: ['x'] });
    expect(log.activate('x', first.epoch).ok).toBe(false);
    log.apply({ kind: 'agentsReopen', agents: ['x'] });
    expect(log.activate('x', first.epoch).ok).toBe(true);
    log.apply({ kind: 'agentsClose', agents: ['x'] });
    expect(log.activate('x', log.place('x', 'b', ['b', 'c']).epoch).ok).toBe(true);
  });
});

describe('the name of a deleted agent', () => {
  test('the name stays taken until the deletion is complete, also for explicitly named agents', () => {
    const log = new Log();
    log.deploy('x-1');
    const { epoch } = log.place('x-1', 'a', ['a', 'b']);
    log.activate('x-1', epoch);
    log.apply({ kind: 'agentDelete', agent: 'x-1' });
    const index = log.index;
    expect(log.deploy('x-1')).toMatchObject({ ok: false, error: { code: 'agentExists' } });
    expect(log.deploy(undefined, 'x').ok).toBe(true);
    expect([...log.state.agents.keys()]).toEqual(['x-2']);
    log.apply({ kind: 'agentGone', agent: 'x-1', index });
    expect(log.deploy('x-1').ok).toBe(true);
  });
});

describe('a type beyond the limit', () => {
  function full(): Log {
    const log = new Log();
    log.define('grouped', true);
    for (let i = 1; i < limits.typesMax; i++) log.define(`t${i}`);
    return log;
  }

  test('a new type is refused while all others are used by agents or groups', () => {
    const log = full();
    expect(log.define('new')).toMatchObject({ ok: false });
    expect([log.state.types.size, log.state.agents.has('new')]).toEqual([limits.typesMax, false]);
  });

  test('a new type replaces the oldest unused one', () => {
    const log = full();
    for (const agent of ['t9', 't5']) log.apply({ kind: 'agentDelete', agent });
    expect(log.define('new')).toMatchObject({ ok: true });
    expect([log.state.types.has('t5'), log.state.types.has('t9')]).toEqual([false, true]);
    expect(log.state.types.size).toBe(limits.typesMax);
  });
});
