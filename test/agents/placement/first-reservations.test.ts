import { describe, expect, test } from 'vitest';
import { FirstReservations, reservedNodeOf } from '../../../node/agents/placement/first-reservations.ts';
import { Placer } from '../../../node/agents/placement/placer.ts';
import { byPriority } from '../../../node/agents/registry/preemption.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { noLoads as loads } from '../../kernel/no-loads.ts';

/** A log with nodes of these sizes in MB, and the leader that reads it. */
class Log {
  readonly state = new ClusterState();
  readonly #placer = new Placer(this.state, loads);
  readonly #proposed: [Draft, (result: object) => void][] = [];
  stepMs = 1_000;
  readonly #context = { nowMs: 0 } as Context;
  readonly #reservations = new FirstReservations(
    this.#context,
    {
      state: this.state,
      propose: (draft: Draft, done: (result: object) => void) => void this.#proposed.push([draft, done]),
    } as unknown as ReplicatedLog,
    this.#placer,
  );

  constructor(...memory: number[]) {
    for (const amount of memory) this.join(amount);
  }

  join(amount: number, capabilities: string[] = [], node = `n${this.state.members.size + 1}`): void {
    const boot = (this.state.members.get(node)?.boot ?? 0) + 1;
    const offer = { labels: [], taints: [], dedicated: [], capacity: [{ name: 'memory', amount }] };
    const profile = { name: node, addresses: [], site: 's', capabilities, admin: '', agentsMax: 100, offer };
    this.#apply({ kind: 'memberJoin', node, boot, start: `${node}/${boot}`, profile });
  }

  lose(node: string): void {
    this.#apply({ kind: 'memberDead', node, boot: this.#bootOf(node), accusers: [] });
  }

  delete(agent: string): void {
    this.#apply({ kind: 'agentDelete', agent });
  }

  #bootOf = (node: string): number => this.state.members.get(node)?.boot ?? 0;

  #apply(draft: Draft): void {
    this.state.index += 1;
    const applied = apply(this.state, { ...draft, atMs: 0 }, this.state.index);
    if (!applied.ok) throw new Error(applied.error.message);
  }

  create(name: string, memory: number, count = 1, priority = 5, capabilities: string[] = []): void {
    this.#apply({
      kind: 'agentsCreate',
      request: undefined,
      agentType: name,
      source: 's',
      base: name,
      count,
      strategy: 'least_loaded',
      capabilities,
      constraints: { resources: { memory } },
      holders: 1,
      priority,
      name: count === 1 ? name : undefined,
    });
  }

  #isWaiting = ({ placement }: AgentRecord): boolean => placement === undefined || !this.state.stands(placement);

  /** The leader's next decisions, for `atOnce` agents. */
  decide(atOnce: number): Draft[] {
    this.#context.nowMs += this.stepMs;
    this.#placer.look();
    this.#reservations.look();
    const decided: Draft[] = [];
    for (const agent of byPriority(this.state.agents.values())) {
      if (
        !this.#isWaiting(agent) ||
        this.#placer.isExpected(agent.id) ||
        this.#reservations.holds(agent) ||
        decided.length === atOnce
      )
        continue;
      const host =
        reservedNodeOf(this.state, agent) ?? this.#placer.decideInTurn(agent, this.state.placementCount).node;
      if (host === undefined && this.#reservations.requestCapacity(agent)) continue;
      if (host === undefined) continue;
      this.#placer.expect(agent, host);
      const after = agent.placement?.epoch ?? 0;
      const decision = { strategy: 'least_loaded', node: host, ranked: [], rejected: [] };
      const what = { after, host, boot: this.#bootOf(host), holders: [host], reason: 'why', decision };
      decided.push({ kind: 'agentPlace', agent: agent.id, ...what });
    }
    return decided;
  }

  /** Runs this number of rounds with `atOnce` placements each, after the previous ones; returns the hosts. */
  place(atOnce = 100, rounds = 20, before: Draft[] = []): string {
    for (let round = 0; round < rounds; round++) {
      for (const draft of [...before.splice(0), ...this.decide(atOnce)]) {
        this.#apply(draft);
        if (draft.kind === 'agentPlace') this.#placer.arrived(draft.agent);
      }
      for (const [draft, done] of this.#proposed.splice(0)) {
        this.#apply(draft);
        done({ ok: true });
      }
    }
    return this.hosts;
  }

  /** The backlog is full. */
  putOff(): void {
    for (const [, done] of this.#proposed.splice(0)) done({ ok: false, error: { code: 'backlogFull' } });
  }

  get hosts(): string {
    const hostOf = (agent: AgentRecord): string => (this.#isWaiting(agent) ? 'nowhere' : (agent.placement?.host ?? ''));
    return [...this.state.agents.values()].map((agent) => `${agent.id} ${hostOf(agent)}`).join(', ');
  }
}

describe('agents that wait for their first node at the same time', () => {
  test('small agents leave capacity for large ones that come last', () => {
    const log = new Log(1_000, 1_000);
    log.create('small', 200, 4);
    log.create('large', 900);
    expect(log.place()).not.toContain('nowhere');
    const small = [1, 2, 3, 4].map((n) => log.state.agents.get(`small-${n}`)?.placement?.host);
    expect(new Set(small).size).toBe(1);
  });

  test('small agents leave capacity for large ones although the backlog was full', () => {
    const log = new Log(1_000, 1_000);
    log.create('small', 200, 4);
    log.create('large', 900);
    log.decide(0);
    log.putOff();
    log.stepMs = 1;
    expect(log.place()).not.toContain('nowhere');
  });

  test('the capacity stays reserved when few agents are placed at a time and others arrive', () => {
    const log = new Log(1_000, 1_000);
    log.create('small', 200, 3);
    log.create('large', 900);
    log.place(1, 2);
    log.create('late', 200);
    expect(log.place(1)).not.toContain('nowhere');
  });

  test('agents without capacity do not delay the others, and are placed when a node joins', () => {
    const log = new Log(1_000);
    log.create('large', 900);
    log.create('small', 300, 3);
    expect(log.place()).toBe('large nowhere, small-1 n1, small-2 n1, small-3 n1');
    log.join(1_000);
    expect(log.place()).toBe('large n2, small-1 n1, small-2 n1, small-3 n1');
  });

  test('a reservation is lost to a more important agent that arrives before the placement', () => {
    const log = new Log(1_000);
    log.create('low', 600, 1, 1);
    log.create('small', 200, 1, 1);
    log.place(0, 2);
    expect(log.state.agents.get('low')?.seat).toBe('n1');
    log.create('high', 700, 1, 9);
    expect(log.place()).toBe('low nowhere, small n1, high n1');
  });

  test('a reservation is lost to agents that lost their node, which are placed when theirs is lost', () => {
    const log = new Log(1_000, 1_000);
    log.create('old', 900);
    log.place();
    const host = log.state.agents.get('old')?.placement?.host ?? '';
    log.create('new', 600);
    log.create('other', 300);
    log.place(0, 2);
    const seat = log.state.agents.get('new')?.seat ?? '';
    expect(seat).not.toBe(host);
    log.lose(host);
    expect(log.place()).toBe(`old ${seat}, new nowhere, other nowhere`);
    log.join(1_000);
    log.lose(seat);
    expect(log.place()).toBe('old n3, new nowhere, other nowhere');
  });

  test('agents are placed by priority, even if the more important ones wait for their turn', () => {
    const log = new Log(1_000);
    log.create('high', 200, 5, 9);
    log.place(2, 1);
    log.create('low', 300, 2, 1);
    expect(log.place(2)).toMatch(/^(high-\d n1, ){5}low-1 nowhere, low-2 nowhere$/);
  });

  test('agents keep their reservation beside an agent that no node can take any more', () => {
    const log = new Log(1_000);
    log.join(1_000, ['gpu']);
    log.create('old', 100, 1, 5, ['gpu']);
    log.place();
    log.lose('n2');
    log.join(1_000);
    log.place();
    log.create('small', 200, 4);
    log.create('large', 900);
    expect(log.place().match(/nowhere/g)).toHaveLength(1);
  });

  test('agents release reservations that they can no longer use', () => {
    const log = new Log();
    log.join(1_000, ['gpu']);
    log.create('choosy', 900, 1, 5, ['gpu']);
    log.create('other', 50);
    log.place(0, 2);
    expect(log.state.agents.get('choosy')?.seat).toBe('n1');
    log.lose('n1');
    log.join(1_000, [], 'n1');
    log.create('late', 500);
    expect(log.place()).toBe('choosy nowhere, other n1, late n1');
  });

  test('agents take the capacity of less important ones when their own is lost', () => {
    const log = new Log(1_000, 1_000);
    log.create('high', 950, 1, 9);
    log.create('low', 600, 1, 1);
    log.place(0, 2);
    log.lose(log.state.agents.get('high')?.seat ?? '');
    expect(log.place()).toMatch(/^high n\d, low nowhere$/);
  });

  test('agents keep their reservation when one of them is deleted before the log has it', () => {
    const log = new Log(1_000, 1_000);
    log.create('small', 200, 4);
    log.create('large', 900);
    log.decide(0);
    log.delete('small-1');
    expect(log.place()).not.toContain('nowhere');
  });

  test('reservations do not count twice while a placement is proposed but not applied', () => {
    const log = new Log(400);
    log.join(1_000, ['gpu']);
    log.create('one', 400);
    log.create('two', 400);
    log.create('key', 10, 1, 5, ['gpu']);
    log.place(0, 2);
    const onTheWay = log.decide(2);
    log.create('late', 500, 1, 5, ['gpu']);
    log.decide(0);
    expect(log.place(100, 20, onTheWay)).not.toContain('nowhere');
  });

  test('agents do not take capacity that a more important one requests between two batches', () => {
    const log = new Log(10_000);
    log.join(100, ['gpu']);
    log.create('low', 100, 100, 1);
    log.create('key', 10, 1, 1, ['gpu']);
    log.place(0, 2);
    log.stepMs = 1;
    log.place(10, 1);
    log.create('high', 900, 1, 9);
    expect(log.place(10, 100)).toContain('high n1');
  });
});
