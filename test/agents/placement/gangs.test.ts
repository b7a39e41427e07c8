import { describe, expect, test } from 'vitest';
import { GangScheduler, reservedNodeOf } from '../../../node/agents/placement/first-reservations.ts';
import { waitsForOthers } from '../../../node/agents/registry/group-apply.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { noLoads as loads } from '../../kernel/no-loads.ts';
import { proposals } from '../../kernel/proposals.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log whose nodes take two agents each, and a leader that looks for capacity for agents that are placed together. */
class Log {
  readonly state = new ClusterState();
  /** Degraded nodes, and whether each is a last resort. */
  readonly degraded = new Map<string, boolean>();
  readonly #context = { nowMs: 0 } as unknown as Context;
  readonly #proposed: [Draft, (result: { ok: boolean }) => void][] = [];
  readonly #together: GangScheduler;

  constructor(nodes: number) {
    for (let n = 1; n <= nodes; n++) this.join(`n${n}`);
    const propose = (draft: Draft, done: (result: { ok: boolean }) => void) => void this.#proposed.push([draft, done]);
    const log = { state: this.state, ...proposals(propose) } as unknown as ReplicatedLog;
    this.#together = new GangScheduler(this.#context, log, loads, {
      isSilent: () => false,
      isAvoided: (node) => this.degraded.has(node),
      isLastResort: (node) => this.degraded.get(node) === true,
    });
  }

  apply(draft: Draft) {
    this.state.index += 1;
    return apply(this.state, { ...draft, atMs: 0 }, this.state.index);
  }

  join(node: string): void {
    const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 2 };
    this.apply({ kind: 'memberJoin', node, boot: 1, start: node, profile });
  }

  deploy(base: string, count: number, together = true, priority = 5): void {
    const about = { agentType: 't', source: 'x', strategy: 'least_loaded', capabilities: [], holders: 1, together };
    this.apply({ kind: 'agentsCreate', request: undefined, name: undefined, base, count, priority, ...about });
  }

  /** Lets the leader look; returns its proposal. */
  look(afterMs = 10_000): Draft[] {
    this.#context.nowMs += afterMs;
    this.#together.tick();
    return this.#proposed.map(([draft]) => draft);
  }

  commit(): boolean[] {
    return this.#proposed.splice(0).map(([draft, done]) => {
      const result = this.apply(draft);
      done(result);
      return result.ok;
    });
  }

  /** The backlog is full. */
  putOff(): void {
    const result = { ok: false, error: { code: 'backlogFull' } };
    for (const [, done] of this.#proposed.splice(0)) done(result);
  }

  place(agent: string, host: string) {
    const placed = this.apply({
      kind: 'agentPlace',
      agent,
      after: 0,
      host,
      boot: 1,
      holders: [host],
      reason: 'why',
      decision,
    });
    return placed.ok ? placed.kind : placed.error.message;
  }

  get seats(): (string | undefined)[] {
    return [...this.state.agents.values()].map(({ seat }) => seat);
  }
}

describe('agents that are placed together', () => {
  test('all agents wait, with the reason, while there is no capacity for all', () => {
    const log = new Log(2);
    log.deploy('a', 5);
    expect(log.look().map(({ kind }) => kind)).toEqual(Array(5).fill('agentPending'));
    log.commit();
    expect(log.state.agents.get('a-1')?.reason).toBe('there is no room for all 5 of them at once');
    expect(log.look(), 'it is said once').toEqual([]);
    log.join('n3');
    expect(log.look()).toMatchObject([{ kind: 'agentsSeat' }]);
    expect(log.commit()).toEqual([true]);
    expect(log.seats.toSorted()).toEqual(['n1', 'n1', 'n2', 'n2', 'n3']);
  });

  test.each([
    { count: 4, isLastResort: true, seats: 'n2 n2 n3 n3' },
    { count: 5, isLastResort: true, seats: 'n1 n2 n2 n3 n3' },
    { count: 5, isLastResort: false, seats: '' },
    { count: 7, isLastResort: true, seats: '' },
  ])('a degraded node gets only the agents that no other node can take: %o', ({ count, isLastResort, seats }) => {
    const log = new Log(3);
    log.degraded.set('n1', isLastResort);
    log.deploy('a', count);
    log.look();
    log.commit();
    expect(log.seats.filter(Boolean).toSorted().join(' ')).toBe(seats);
  });

  test('all agents keep their reservations until each is placed, also under another leader', () => {
    const log = new Log(2);
    log.deploy('a', 4);
    log.look();
    log.commit();
    log.deploy('b', 1, false);
    expect(log.place('b-1', 'n1')).toMatch(/host .*2/);
    const copy = new ClusterState();
    loadState(copy, encodeState(log.state));
    expect(copy.reservations.on('n1').agents).toBe(2);
    for (const agent of [...log.state.agents.values()].slice(0, 4)) {
      expect(waitsForOthers(agent)).toBe(false);
      expect(log.place(agent.id, reservedNodeOf(log.state, agent) ?? '')).toBe('agentPlaced');
    }
    expect(['n1', 'n2'].map((node) => log.state.reservations.on(node).agents)).toEqual([2, 2]);
  });

  test('gangs that fit wait only once for the searches of higher ones that do not', () => {
    const log = new Log(3);
    for (let n = 0; n < 5; n++) log.deploy(`high${n}`, 100, true, 9);
    for (let n = 0; n < 5; n++) log.deploy(`low${n}`, 1, true, 0);
    // Five searches without capacity, one that finds some, and one round of all ten sets.
    for (let passes = 0; passes < 16; passes++) void [log.look(1), log.commit()];
    expect([...log.state.agents.values()].filter(({ seat }) => seat !== undefined)).toHaveLength(5);
  });

  test.each([
    { high: 4, seated: 'high' },
    { high: 5, seated: 'low' },
  ])(
    'new capacity goes to the gang with the highest priority that fits, even if it has just had an attempt: %o',
    (example) => {
      const log = new Log(1);
      const pass = (afterMs: number): void => void [log.look(afterMs), log.commit()];
      log.deploy('low', 4, true, 0);
      log.deploy('high', example.high, true, 9);
      pass(10_000);
      pass(10_000);
      log.join('n2');
      for (let passes = 0; passes < 3; passes++) pass(1);
      const seated = [...log.state.agents.values()].filter(({ seat }) => seat !== undefined);
      expect(seated.map(({ id }) => id)).toEqual([1, 2, 3, 4].map((n) => `${example.seated}-${n}`));
    },
  );

  test('a full backlog delays the next search by half a second, however long it has been full', () => {
    const log = new Log(2);
    log.deploy('a', 4);
    for (let refusals = 0; refusals < 6; refusals++) void [log.look(5_000), log.putOff()];
    let waitedMs = 100;
    while (log.look(100).length === 0) waitedMs += 100;
    expect(waitedMs).toBe(500);
  });

  test('a gang does not lose its capacity to a lower one because the backlog was full', () => {
    const log = new Log(2);
    log.deploy('low', 4, true, 0);
    log.deploy('high', 4, true, 9);
    log.look();
    expect(log.look(1)).toMatchObject([{ seats: { 0: { agent: 'high-1' } } }]);
    log.putOff();
    for (let passes = 0; passes < 10; passes++) void [log.look(200), log.commit()];
    expect(log.seats.map(Boolean)).toEqual([false, false, false, false, true, true, true, true]);
  });

  test('no agent gets a reservation if one of them does not fit when the command is applied', () => {
    const log = new Log(2);
    log.deploy('a', 4);
    log.look();
    log.deploy('b', 1, false);
    expect(log.place('b-1', 'n2')).toBe('agentPlaced');
    expect(log.commit()).toEqual([false]);
    expect(log.seats.filter(Boolean)).toEqual([]);
    expect(log.state.reservations.on('n1').agents).toBe(0);
  });

  test('agents lose their reservations on a lost node, and are then placed like all others', () => {
    const log = new Log(2);
    log.deploy('a', 2);
    log.look();
    log.commit();
    const [first] = [...log.state.agents.values()];
    log.apply({ kind: 'memberDead', node: first?.seat ?? '', boot: 1, accusers: [] });
    expect(first && [reservedNodeOf(log.state, first), waitsForOthers(first)]).toEqual([undefined, false]);
  });
});
