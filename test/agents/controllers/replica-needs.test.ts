import { describe, expect, test } from 'vitest';
import { majorityOf } from '../../../consensus/quorum.ts';
import { BrokenLinks } from '../../../node/agents/controllers/broken-links.ts';
import {
  ReplicaNeeds,
  type ReplicaReconfiguration,
  type ReplicaReportSource,
  stepTo,
} from '../../../node/agents/controllers/replica-needs.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import type { Drain } from '../../../node/kernel/model/node-status.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Member } from '../../../node/kernel/state/member-table.ts';
import type { ReplicasOfAgent } from '../../../node/kernel/wire/message.ts';

const patienceMs = defaultSettings.migrationTimeoutMs;

/** An agent on n1 whose replicas get its state when the test says so. */
class Scene {
  readonly state = new ClusterState();
  readonly context = { nowMs: 0, settings: defaultSettings } as Context;
  readonly having: Set<string>;
  /** Nodes without capacity for the state. */
  readonly full = new Set<string>();
  /** Nodes that the next pass of the leader finds silent. */
  readonly unheard = new Set<string>();
  isTold = true;
  rowBytes = 0;
  isUnmovable = false;
  agent: AgentRecord;
  readonly links = new BrokenLinks(this.context, this.state);
  readonly #needs: ReplicaNeeds;
  #isContent = false;
  readonly #steps: ReplicaReconfiguration;

  constructor(nodes: number, holders: string[], sites: Record<string, string> = {}) {
    for (let n = 1; n <= nodes; n++) this.join(`n${n}`, sites[`n${n}`]);
    this.having = new Set(holders);
    this.agent = { id: 'a', type: 't', capabilities: [], holdersWanted: holders.length } as unknown as AgentRecord;
    this.place(holders);
    const board: ReplicaReportSource = {
      of: () => {
        const told = this.#told();
        return told && { holders: told, ageMs: 0 };
      },
      refusedAsFullBy: ({ placement }) => (placement?.holders ?? []).filter((node) => this.full.has(node)),
      withoutCapacity: () => this.full,
      rowBytes: () => this.rowBytes,
      upToDate: () => [...this.having],
    };
    this.#needs = new ReplicaNeeds(this.context, { state: this.state } as ReplicatedLog, {
      deadForMs: () => this.context.nowMs,
      uncertain: () => [],
      silent: () => [...this.unheard],
      isUnmovable: () => this.isUnmovable,
      board,
      links: this.links,
    });
    this.#steps = this.#needs.steps;
  }

  /** Why the agent needs other replicas, after one more pass of the leader, which skips an agent that was content. */
  need(): string | undefined {
    if (!this.#needs.look() && this.#isContent) return undefined;
    this.#isContent = this.#needs.isOptimal(this.agent);
    return this.#needs.of(this.agent, new Map());
  }

  join(node: string, site = 'a'): void {
    const profile = { name: node, addresses: [], site, capabilities: [], admin: '', agentsMax: 10 };
    this.state.members.set(node, { node, boot: 1, start: '1', profile, membership: 'alive', since: 1 });
  }

  #change(node: string, changes: Partial<Member>): void {
    this.state.members.change(this.state.members.get(node) as Member, changes);
  }

  drain(...nodes: string[]): this {
    for (const node of nodes) this.#change(node, { drain: { since: 1 } as Drain });
    return this;
  }

  stop(node: string, asked = false): this {
    this.#change(node, { drain: { since: 1, stopping: true, asked } as Drain });
    return this;
  }

  kill(...nodes: string[]): this {
    for (const node of nodes) {
      this.#change(node, { membership: 'dead' });
      this.having.delete(node);
    }
    return this;
  }

  place(holders: string[], learners?: string[]): void {
    const placement = {
      epoch: (this.agent?.placement?.epoch ?? 0) + 1,
      host: 'n1',
      boot: 1,
      holders,
      ...(learners && { learners }),
    };
    this.agent = { ...this.agent, placement, active: placement };
    for (const node of this.having) if (!holders.includes(node) && !learners?.includes(node)) this.having.delete(node);
  }

  #told(): ReplicasOfAgent | undefined {
    const { epoch = 0, holders = [], learners = [] } = this.agent.placement ?? {};
    const stepOf = (node: string) => {
      const known = this.having.has(node);
      return { node, known, epoch, sequence: 0, ageMs: 0, keepsPace: known };
    };
    const steps = { holders: holders.map(stepOf), learners: { steps: learners.map(stepOf) } };
    return this.isTold ? { agent: 'a', epoch, sequence: 0, sealing: false, ...steps } : undefined;
  }

  /** Takes the next step; undefined if it waits. */
  step(): string | undefined {
    if (!this.#steps.isDue(this.agent, new Map())) return undefined;
    const { holders: next, learners } = this.#steps.nextWithLearners(this.agent, 'n1', new Map());
    const there = next.filter((node) => this.having.has(node));
    const needed = Math.min(this.having.size, majorityOf(next.length));
    if (there.length < needed) throw new Error(`${next.join(' ')} have no majority with the state`);
    this.place(next, learners);
    return [...next, ...(learners ?? []).map((node) => `(${node})`)].join(' ');
  }

  /** These nodes have not answered the leader for long. */
  silence(...nodes: string[]): this {
    this.#steps.silentNodes = new Set(nodes);
    for (const node of nodes) this.having.delete(node);
    return this;
  }

  pass(ms: number): this {
    this.context.nowMs += ms;
    return this;
  }
}

describe('replacement of the replicas of an agent that stays', () => {
  test('replicas are replaced so that a majority always has the state', () => {
    const scene = new Scene(5, ['n1', 'n2', 'n3']).drain('n2', 'n3');
    expect(scene.step()).toBe('n1 n2 n4');
    expect(scene.step()).toBeUndefined();
    scene.having.add('n4');
    expect(scene.step()).toBe('n1 n4 n5');
  });

  test('an agent that should have two replicas has three for a while during a replacement', () => {
    const scene = new Scene(4, ['n1', 'n2']).drain('n2');
    expect(scene.step()).toBe('n1 n2 n3');
    expect(scene.step()).toBeUndefined();
    scene.having.add('n3');
    expect(scene.step()).toBe('n1 n3');
  });

  test('replicas move to other sites one after the other', () => {
    const scene = new Scene(5, ['n1', 'n2', 'n3'], { n4: 'b', n5: 'c' });
    expect(scene.step()).toBe('n1 n2 n4');
    scene.having.add('n4');
    expect(scene.step()).toBe('n1 n4 n5');
  });

  test('a replica moves to another site once the link to that site works again, although the log is unchanged', () => {
    const scene = new Scene(4, ['n1', 'n2', 'n3'], { n4: 'b' });
    scene.links.add({ host: 'n1', epoch: 1 }, ['n4']);
    expect(scene.need()).toBeUndefined();
    expect(scene.pass(45_000).need()).toBe('its holders can be on more sites now');
  });

  test('a replica moves to another site as soon as a node there answers again, whose silence looked like a broken link', () => {
    const scene = new Scene(4, ['n1', 'n2', 'n3'], { n4: 'b' });
    scene.unheard.add('n4');
    scene.links.add({ host: 'n1', epoch: 1 }, ['n4']);
    expect(scene.need()).toBeUndefined();
    scene.unheard.clear();
    expect(scene.need()).toBe('its holders can be on more sites now');
  });

  /** An agent on n1 whose `silent` replicas do not answer the leader, beside one more node, which is drained. */
  const withSilent = (holders: string[], silent: string[], leader = 'n1'): Scene => {
    const scene = new Scene(holders.length + 1, holders).drain(`n${holders.length + 1}`);
    Object.assign(scene.context, { self: leader });
    for (const node of silent) scene.unheard.add(node);
    return scene;
  };

  test.each([
    { holders: ['n1', 'n2'], silent: ['n2'], next: 'n1' },
    { holders: ['n1', 'n2', 'n3', 'n4'], silent: ['n2', 'n3'], next: 'n1 n4' },
  ])('an agent on the leader continues with $next while $silent are silent', ({ holders, silent, next }) => {
    const scene = withSilent(holders, silent);
    expect(scene.need()).toBe('too few of its holders answer');
    expect(scene.step()).toBe(next);
    expect(scene.need()).toBeUndefined();
    scene.unheard.clear();
    expect(scene.need()).toBe('there are enough nodes for all its holders now');
  });

  test('a silent replica stays if another host may reach it, or a new epoch could not seal enough replicas', () => {
    expect(withSilent(['n1', 'n2'], ['n2'], 'n3').need()).toBeUndefined();
    expect(withSilent(['n1', 'n2', 'n3'], ['n2', 'n3']).need()).toBeUndefined();
  });

  test('a silent replica stays if a full node would take its place, or a draining replica completes a majority', () => {
    const full = withSilent(['n1', 'n2'], ['n2']);
    full.join('n4');
    full.full.add('n4');
    expect(full.need()).toBeUndefined();
    const draining = withSilent(['n1', 'n2', 'n3', 'n4'], ['n2', 'n3']).drain('n4');
    expect(draining.need()).toBe('a holder is drained');
    expect(draining.step()).toBe('n1 n4 n2');
  });

  test('a replica moves to another site once a node there has capacity again, although the log is unchanged', () => {
    const scene = new Scene(4, ['n1', 'n2', 'n3'], { n4: 'b' });
    scene.full.add('n4');
    expect(scene.need()).toBeUndefined();
    scene.full.clear();
    expect(scene.need()).toBe('its holders can be on more sites now');
  });

  test('missing replicas are added at once if there is no majority to preserve, and the remaining ones stay', () => {
    expect(new Scene(5, ['n1', 'n2', 'n3']).kill('n2', 'n3').step()).toBe('n1 n4 n5');
    expect(new Scene(5, ['n1', 'n2', 'n3']).kill('n2').drain('n3').step()).toBe('n1 n3 n4');
    const grown = new Scene(3, ['n1']);
    Object.assign(grown.agent, { holdersWanted: 3 });
    expect(grown.step()).toBe('n1 n2 n3');
  });

  test('replicas that do not answer are replaced at once if the others are no majority', () => {
    expect(new Scene(4, ['n1', 'n2']).silence('n2').step()).toBe('n1 n3');
    expect(new Scene(5, ['n1', 'n2', 'n3']).silence('n2', 'n3').step()).toBe('n1 n4 n5');
  });

  test('replicas that do not answer stay if no others can take their place', () => {
    expect(new Scene(2, ['n1', 'n2']).silence('n2').step()).toBe('n1 n2');
  });

  test('replicas that do not answer are dropped once a placement that needs them did not become active', () => {
    const scene = new Scene(3, ['n1', 'n2']).drain('n3').silence('n2');
    scene.agent = { ...scene.agent, active: { epoch: 0, host: 'n1', boot: 1, holders: ['n1'] } };
    expect(scene.step()).toBe('n1');
  });

  test('the replica set changes only once the host has reported its progress', () => {
    const scene = new Scene(5, ['n1', 'n2', 'n3']).drain('n2', 'n3');
    scene.isTold = false;
    expect(scene.step()).toBeUndefined();
    expect(scene.kill('n3').step()).toBeDefined();
  });
});

describe('a drained replica of an agent whose host is drained too', () => {
  const needOf = (scene: Scene, isUnmovable: boolean) => Object.assign(scene, { isUnmovable }).need();

  test('the replica is replaced before the move only if the agent cannot move', () => {
    const scene = new Scene(5, ['n1', 'n2', 'n3']).drain('n1', 'n2');
    expect([needOf(scene, false), needOf(scene, true)]).toEqual([undefined, 'a holder is drained']);
  });

  test.each([
    ['the last step of a replacement', 5, ['n1', 'n2', 'n3'], 2, 'n1 n3'],
    ['no node can replace it', 4, ['n1', 'n2', 'n3', 'n4'], 5, 'n1 n3 n4'],
  ])('the replica is removed from an agent that cannot move: %s', (_name, nodes, holders, holdersWanted, next) => {
    const scene = new Scene(nodes, holders).drain('n1', 'n2');
    scene.agent = { ...scene.agent, holdersWanted };
    expect([needOf(scene, true), scene.step()]).toEqual(['a holder is drained', next]);
  });

  test('the replica is replaced by the only open node, although the agent wants more replicas than there are', () => {
    const scene = new Scene(4, ['n1', 'n2', 'n3']).drain('n1', 'n2', 'n3');
    scene.agent = { ...scene.agent, holdersWanted: 5 };
    expect(needOf(scene, true)).toBe('a holder is drained');
  });

  test('the replica stays when all nodes are drained', () => {
    expect(needOf(new Scene(2, ['n1', 'n2']).drain('n1', 'n2'), true)).toBeUndefined();
  });
});

describe('a replica with gigabytes of rows', () => {
  const large = (): Scene => Object.assign(new Scene(5, ['n1', 'n2', 'n3']), { rowBytes: 2e9 });

  test('is awaited for minutes, and then replaced', () => {
    const scene = large().kill('n2').pass(120_000);
    expect([scene.need(), scene.pass(600_000).need()]).toEqual([undefined, 'a holder was lost']);
  });

  test('is not awaited if the others are no majority', () => {
    expect(large().kill('n2', 'n3').pass(defaultSettings.holderGraceMs).need()).toBe('a holder was lost');
  });

  test('stays on a node that stops, unless an operator has drained that', () => {
    expect([large().stop('n2').need(), large().stop('n2', true).need()]).toEqual([undefined, 'a holder is drained']);
  });
});

describe('the only replica of gigabytes of rows', () => {
  function growing(nodes: number, holdersWanted: number): Scene {
    const scene = Object.assign(new Scene(nodes, ['n1']), { rowBytes: 2e9 });
    scene.agent = { ...scene.agent, holdersWanted };
    return scene;
  }

  test('gets learners, which become replicas once a majority has the rows', () => {
    const scene = growing(5, 5);
    expect(scene.step()).toBe('n1 (n2) (n3) (n4) (n5)');
    scene.having.add('n4');
    expect([scene.need(), scene.step()]).toEqual([undefined, undefined]);
    scene.having.add('n5');
    expect([scene.need(), scene.step()]).toEqual([expect.stringContaining('enough nodes'), 'n1 n2 n3 n4 n5']);
  });

  test('gets another learner for one that is full, dies or is drained, and none if no node is left', () => {
    const scene = growing(4, 2);
    expect(scene.step()).toBe('n1 (n2)');
    scene.full.add('n2');
    expect(scene.step()).toBe('n1 (n3)');
    expect(scene.kill('n3').step()).toBe('n1 (n4)');
    scene.having.add('n4');
    scene.drain('n2', 'n4');
    expect([scene.need(), scene.step(), scene.need()]).toEqual(['it gets no further holders now', 'n1', undefined]);
  });
});

describe('a lost replica that no node can replace', () => {
  const withLost = (nodes: number): Scene => {
    const holders = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
    return new Scene(nodes, holders).kill('n2').pass(defaultSettings.holderGraceMs);
  };

  test('the lost replica stays if the majority would be as large without it', () => {
    expect(withLost(5).need()).toBeUndefined();
  });

  test('the lost replica is removed together with a drained one', () => {
    const scene = withLost(5).drain('n3');
    expect([scene.need(), scene.step(), scene.need()]).toEqual(['a holder was lost', 'n1 n4 n5', undefined]);
  });

  test('the lost replica and a drained one stay if the others are no majority', () => {
    expect(withLost(3).drain('n3').need()).toBeUndefined();
  });

  test('the lost replica is removed when the agent should have fewer replicas', () => {
    const scene = withLost(5);
    scene.agent = { ...scene.agent, holdersWanted: 3 };
    expect([scene.need(), scene.step()]).toEqual(['a holder was lost', 'n1 n3 n4']);
  });
});

describe('a new replica', () => {
  const waiting = (nodes = 5): Scene => {
    const scene = new Scene(nodes, ['n1', 'n2', 'n3']).drain('n2', 'n3');
    expect(scene.step()).toBe('n1 n2 n4');
    expect(scene.step()).toBeUndefined();
    return scene;
  };

  test('a new replica that dies is replaced by another one', () => {
    expect(waiting().kill('n4').step()).toBe('n1 n5 n2');
  });

  test('a replacement waits for a slow new replica', () => {
    const scene = waiting();
    for (let i = 0; i < 5; i++) expect(scene.pass(patienceMs).step()).toBeUndefined();
    scene.having.add('n4');
    expect(scene.step()).toBe('n1 n4 n5');
  });

  test('a new replica without capacity is replaced, even if a majority needs it', () => {
    const scene = waiting();
    scene.full.add('n4');
    expect(scene.step()).toBe('n1 n2 n5');
    const needed = waiting().kill('n2');
    needed.full.add('n4');
    expect(needed.step()).toBe('n1 n5 n4');
  });
});

test('each step of any replacement keeps a majority with the state and comes closer to the target', () => {
  for (let count = 1; count <= 5; count++) {
    const [old, last] = ['a', 'z'].map((name) => ['host', ...Array.from({ length: count - 1 }, (_, i) => name + i)]);
    let having = old ?? [];
    for (let steps = 0; ; steps++) {
      expect(steps).toBeLessThanOrEqual(3);
      const next = stepTo(last ?? [], having, (node) => having.includes(node));
      expect(next.filter((node) => having.includes(node)).length).toBeGreaterThanOrEqual(majorityOf(next.length));
      if (next.join() === last?.join()) break;
      having = next.sort((a, b) => Number(last?.includes(b)) - Number(last?.includes(a)));
    }
  }
});
