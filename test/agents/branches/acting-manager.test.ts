import { describe, expect, test } from 'vitest';
import { ActingManager, AutonomyBoard } from '../../../node/agents/branches/acting-manager.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { type AgentRecord, ClusterState, type Member } from '../../../node/kernel/state/cluster-state.ts';
import type { MessageOf } from '../../../node/kernel/wire/message.ts';
import type { Constraints } from '../../../strategies/need.ts';

type Told = MessageOf<'autonomy'>;
type Here = Told['branches'][number];

const told = (more: Partial<Told> = {}): Told => ({
  autonomous: true,
  forMs: 1_000,
  index: 50,
  branches: [],
  states: [],
  ...more,
});
const here = (more: Partial<Here> = {}): Here => ({
  agent: 'a',
  created: 10,
  branch: 'b1',
  number: 2 ** 30,
  sequence: 5,
  runs: false,
  keepers: ['n2', 'n3'],
  closed: false,
  tasks: 1,
  active: false,
  numbers: [],
  baseSequence: 4,
  ...more,
});
const state = (epoch = 20, sequence = 4) => ({ agent: 'a', epoch, sequence });

const offer = { labels: [], taints: [], dedicated: [], capacity: [{ name: 'memory', amount: 1_000 }] };

/** The acting manager on n1, in a cluster of five nodes where `host` runs agent `a`; the test sends it reports. */
class Stage {
  readonly context = {
    self: 'n1',
    nowMs: 1_000,
    wallMs: 0,
    settings: defaultSettings,
    out: new Outbox(),
    random: () => 0.5,
  } as unknown as Context;
  readonly state = new ClusterState();
  own = told();
  readonly board = new AutonomyBoard(
    this.context,
    () => this.own,
    () => 2,
  );
  readonly orders: [string, MessageOf<'branchOrder'>][] = [];
  readonly manager: ActingManager;
  #said = new Map<string, Told>();

  constructor(host = 'n5', partition: 'fenced' | 'autonomous' = 'autonomous') {
    for (const node of ['n1', 'n2', 'n3', 'n4', 'n5']) {
      const profile = { name: node, addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 10 };
      this.state.members.set(node, {
        node,
        boot: 1,
        start: node,
        profile: { ...profile, offer },
        membership: 'alive',
        since: 1,
      });
    }
    const placement = { epoch: 20, host, boot: 1, holders: [host, 'n2', 'n3'] };
    const agent: AgentRecord = {
      id: 'a',
      type: 't',
      strategy: 'least_loaded',
      capabilities: [],
      holdersWanted: 2,
      created: 10,
      placement,
      active: placement,
      reason: '',
      decision: undefined,
      partition,
    };
    this.state.changeAgent(agent, {});
    this.manager = new ActingManager(this.context, this.state, new LoadBoard(this.context), this.board, (node, order) =>
      this.orders.push([node, order]),
    );
  }

  hears(node: string, body: Told | undefined): this {
    if (body === undefined) this.#said.delete(node);
    else this.#said.set(node, body);
    return this;
  }

  /** Lets time pass, in which all nodes repeat their reports; returns the orders of that time. */
  after(ms: number): [string, MessageOf<'branchOrder'>][] {
    this.orders.length = 0;
    for (let passed = 0; passed < ms; passed += 50) {
      this.context.nowMs += 50;
      for (const [node, body] of this.#said) this.board.note(node, body);
      this.manager.tick();
    }
    return [...this.orders];
  }
}

describe('the acting manager of a side without a majority', () => {
  test('the acting manager is the node with the most complete log, then the lowest id', () => {
    const { board, context } = new Stage();
    expect(board.actingManager()).toBe('n1');
    board.note('n0', told());
    expect(board.actingManager()).toBe('n0');
    board.note('n9', told({ index: 51 }));
    expect(board.actingManager()).toBe('n9');
    board.note('n9', told({ index: 51, autonomous: false }));
    expect(board.actingManager()).toBe('n0');
    context.nowMs += defaultSettings.autonomySilentMs + 1;
    expect(board.actingManager()).toBe('n1');
  });

  test('nodes with fewer connections after a partition accept the same acting manager', () => {
    const { board, context } = new Stage();
    const { reportEveryMs } = new AutonomyBoard(context, told, () => 40);
    board.note('n0', told({ everyMs: reportEveryMs }));
    context.nowMs += reportEveryMs + 100;
    expect(board.actingManager()).toBe('n0');
    context.nowMs += 4 * reportEveryMs;
    expect(board.actingManager()).toBe('n1');
  });

  test('the acting manager waits for reports, then starts a branch from the newest state', () => {
    const stage = new Stage();
    stage.hears('n2', told({ states: [state(20, 4)] })).hears('n3', told({ states: [state(20, 6)] }));
    expect(stage.after(2 * defaultSettings.autonomyReportMs - 50)).toEqual([]);
    const [first, ...more] = stage.after(500);
    expect(more).toEqual([]);
    expect(first?.[1]).toMatchObject({ agent: 'a', fresh: true, sources: ['n3'], close: false });
    expect(first?.[1].keepers).toContain(first?.[0]);
    expect(first?.[1].keepers).toHaveLength(2);
    expect(first?.[1].number).toBeGreaterThan(2 ** 30);
  });

  test("the acting manager prefers the agent's host if that is on its side", () => {
    const stage = new Stage('n3');
    stage.hears('n2', told({ states: [state(20, 9)] })).hears('n3', told({ states: [state(20, 6)] }));
    expect(stage.after(1_000)[0]?.[0]).toBe('n3');
    expect(stage.manager.reasons.get('a')).toBe('its host is on this side');
  });

  test('the acting manager ignores fenced agents and reports why an autonomous agent without a state does not run', () => {
    const fenced = new Stage('n5', 'fenced').hears('n2', told({ states: [state()] }));
    expect(fenced.after(1_000)).toEqual([]);
    const nothing = new Stage().hears('n2', told());
    expect(nothing.after(1_000)).toEqual([]);
    expect(nothing.manager.reasons.get('a')).toBe('no node on this side has its state');
  });

  test('the acting manager leaves a branch alone that runs with all its keepers', () => {
    const stage = new Stage();
    stage.hears('n2', told({ branches: [here({ runs: true, active: true }), here()] }));
    stage.hears('n3', told({ branches: [here()] }));
    expect(stage.after(5_000)).toEqual([]);
  });

  test('a branch continues on its host with a higher number when a keeper is silent', () => {
    const stage = new Stage().hears('n2', told({ branches: [here({ runs: true, active: true }), here()] }));
    const [first] = stage.after(1_000);
    expect(first).toMatchObject(['n2', { branch: 'b1', fresh: false, sources: ['n2'] }]);
    expect(first?.[1].keepers).not.toContain('n3');
    expect(first?.[1].number).toBeGreaterThanOrEqual(2 ** 31);
  });

  test('a running branch gets another keeper once a node is available', () => {
    const alone = here({ runs: true, active: true, keepers: ['n2'], number: 2 ** 31 });
    const copy = here({ keepers: ['n2'], number: 2 ** 31, numbers: [2 ** 30] });
    const stage = new Stage().hears('n2', told({ branches: [alone, copy] })).hears('n3', told({ branches: [here()] }));
    const [first, ...more] = stage.after(1_000);
    expect(more).toEqual([]);
    expect(first).toMatchObject(['n2', { branch: 'b1', fresh: false, sources: ['n2'], numbers: [2 ** 30, 2 ** 31] }]);
    expect(first?.[1].keepers).toHaveLength(2);
    const { number = 0, numbers = [], keepers = [] } = first?.[1] ?? {};
    const both = { number, keepers };
    stage.hears('n2', told({ branches: [here({ ...both, runs: true, active: true }), here({ ...both, numbers })] }));
    for (const node of keepers.filter((one) => one !== 'n1' && one !== 'n2'))
      stage.hears(node, told({ branches: [here({ ...both, numbers })] }));
    expect(stage.after(5_000)).toEqual([]);
  });

  test('a branch stays as it is when the other nodes in reach have diverged', () => {
    const alone = here({ runs: true, active: true, keepers: ['n2'], number: 2 ** 31 });
    const copy = here({ keepers: ['n2'], number: 2 ** 31 });
    const apart = here({ keepers: ['n3'], number: 2 ** 30 + 7 });
    const stage = new Stage().hears('n2', told({ branches: [alone, copy] })).hears('n3', told({ branches: [apart] }));
    stage.own = told({ branches: [here({ keepers: ['n1'], number: 2 ** 30 + 9 })] });
    expect(stage.after(5_000)).toEqual([]);
  });

  test('the branch of a deleted agent ends, and a new agent of that name gets nothing from it', () => {
    const before = here({ created: 7, runs: true, active: true, keepers: ['n2'] });
    const stage = new Stage().hears('n2', told({ branches: [before, here({ created: 7 })], states: [state()] }));
    stage.state.index = 50;
    const orders = stage.after(1_000);
    expect(orders.find(([, { branch }]) => branch === 'b1')).toMatchObject(['n2', { close: true }]);
    expect(orders.find(([, { branch }]) => branch !== 'b1')?.[1]).toMatchObject({ fresh: true });
  });

  test('a branch continues elsewhere when its host is silent, from the copies with the highest number', () => {
    const stage = new Stage();
    stage.hears('n3', told({ branches: [here({ number: 2 ** 31 })] })).hears('n4', told({ branches: [here()] }));
    const [first] = stage.after(1_000);
    expect(first?.[1]).toMatchObject({ branch: 'b1', fresh: false, sources: ['n3'] });
  });

  test('a branch continues without keepers whose copies diverged, and their instances are stopped', () => {
    const stage = new Stage();
    const apart = here({ number: 2 ** 30 + 7, keepers: ['n2'] });
    const numbers = [2 ** 30];
    const kept = here({ number: 2 ** 31, numbers, keepers: ['n3', 'n5'] });
    // n4 has the steps from which the branch continued, n1 has none of its own.
    stage.own = told({ branches: [here({ number: 2 ** 30 + 9, sequence: 4 })] });
    stage.hears('n2', told({ branches: [{ ...apart, runs: true, numbers: [] }, apart] }));
    stage.hears('n3', told({ branches: [kept] })).hears('n4', told({ branches: [here()] }));
    const [first] = stage.after(1_000);
    expect(first?.[1]).toMatchObject({ branch: 'b1', sources: ['n3'], numbers: [2 ** 30, 2 ** 31] });
    expect(first?.[0]).not.toBe('n2');
    expect(first?.[1].keepers).not.toContain('n2');
    expect(first?.[1].keepers).toHaveLength(2);
    const next = here({ number: 2 ** 32, numbers: [2 ** 30, 2 ** 31], keepers: ['n3', 'n4'] });
    stage.hears('n3', told({ branches: [{ ...next, runs: true, active: true, numbers: [] }, next] }));
    stage.hears('n4', told({ branches: [next] }));
    const later = stage.after(200);
    expect(later.length).toBeGreaterThan(0);
    for (const order of later) expect(order).toMatchObject(['n2', { number: 2 ** 32, sources: [], close: false }]);
  });

  test('an order that has not taken effect is repeated later, under another number', () => {
    const stage = new Stage().hears('n2', told({ states: [state()] }));
    const [first] = stage.after(1_000);
    expect(stage.after(defaultSettings.branchStartMs - 1_000)).toEqual([]);
    const [second] = stage.after(1_000);
    expect(second?.[1].number).toBeGreaterThan(first?.[1].number ?? 0);
  });

  test('a branch is ordered from the same host again if no other node can take it', () => {
    const stage = new Stage().hears('n2', told({ states: [state()] }));
    const needy = { ...stage.state.agents.get('a'), capabilities: ['gpu'] } as AgentRecord;
    stage.state.agents.set('a', needy);
    const member = stage.state.members.get('n2');
    if (member === undefined) throw new Error('no n2');
    stage.state.members.set('n2', { ...member, profile: { ...member.profile, capabilities: ['gpu'] } });
    const hosts = stage.after(3 * defaultSettings.branchStartMs).map(([node]) => node);
    expect(hosts.length).toBeGreaterThan(1);
    expect(new Set(hosts)).toEqual(new Set(['n2']));
  });

  test('a closed branch does not continue, and a new one begins only after a pause', () => {
    const stage = new Stage();
    stage.hears('n2', told({ states: [state()], branches: [here({ runs: true, active: true }), here()] }));
    stage.hears('n3', told({ branches: [here({ closed: true })] }));
    const early = stage.after(1_500);
    expect(early.length).toBeGreaterThan(0);
    for (const [node, order] of early) expect([node, order.close, order.branch]).toEqual(['n2', true, 'b1']);
    stage.hears('n2', told({ states: [state()], branches: [here({ closed: true })] }));
    const later = stage.after(2_000).filter(([, { close }]) => !close);
    expect(later[0]?.[1]).toMatchObject({ fresh: true });
    expect(later[0]?.[1].branch).not.toBe('b1');
  });

  test('of two branches that meet, one continues and the other ends', () => {
    const stage = new Stage();
    const other = here({ branch: 'b2', number: 2 ** 31, keepers: ['n4', 'n1'] });
    stage.hears(
      'n2',
      told({ branches: [here({ runs: true, active: true, keepers: ['n2'] }), here({ keepers: ['n2'] })] }),
    );
    stage.hears('n4', told({ branches: [{ ...other, runs: true, active: true }, other] }));
    const orders = stage.after(1_000);
    expect(orders.length).toBeGreaterThan(0);
    for (const order of orders) expect(order).toMatchObject(['n2', { branch: 'b1', close: true }]);
  });
});

describe('the capacity for branches', () => {
  const port = { ports: [9_000] };
  const states = [state(), { ...state(), agent: 'b' }];

  /** Agents a and b have the same constraints; b is placed on n4, which is away. Only n1 is on this side at first. */
  function competing(constraints: Constraints, hostOfA = 'n5', ofB: Partial<AgentRecord> = {}): Stage {
    const stage = new Stage(hostOfA);
    const a = { ...(stage.state.agents.get('a') as AgentRecord), constraints };
    const placement = { epoch: 20, host: 'n4', boot: 1, holders: ['n4', 'n1'] };
    stage.state.changeAgent(a, {});
    stage.state.changeAgent({ ...a, id: 'b' }, { placement, active: placement, ...ofB });
    stage.own = told({ states });
    return stage;
  }
  const ordered = (stage: Stage, ms = 1_000): string[] =>
    stage.after(ms).map(([node, { agent }]) => `${agent}@${node}`);

  test.each<[string, Constraints]>([
    ['a port', port],
    ['a limit per node', { perNodeMax: 1 }],
    ['memory', { resources: { memory: 600 } }],
    ['an anti-affinity', { affinities: [{ kind: 'type', to: 't', weight: -100, required: true }] }],
  ])('a branch that was ordered or runs keeps another off its node by %s', (_, constraints) => {
    const stage = competing(constraints);
    expect(ordered(stage)).toEqual(['a@n1']);
    stage.own = told({ states, branches: [here({ runs: true, active: true, keepers: ['n1'] })] });
    expect(ordered(stage, 2 * defaultSettings.branchStartMs)).toEqual([]);
    expect(stage.manager.reasons.get('b')).toMatch(/^no node on this side can take it/);
    expect(ordered(stage.hears('n2', told()))).toEqual(['b@n2']);
  });

  test('a node that the log has declared dead has capacity while it reports', () => {
    const stage = competing(port);
    stage.state.changeMembership(stage.state.members.get('n1') as Member, 'dead', 30);
    expect(ordered(stage)).toEqual(['a@n1']);
  });

  test('the agent with the higher priority gets the capacity', () => {
    expect(ordered(competing(port, 'n5', { priority: 9 }))).toEqual(['b@n1']);
  });

  test("an agent's own reservation does not keep its branch off its host", () => {
    const hosts = ordered(competing(port, 'n1'), 2 * defaultSettings.branchStartMs);
    expect(hosts.slice(0, 2)).toEqual(['a@n1', 'a@n1']);
  });

  test('a branch does not begin on a former host whose capacity the log has given to another agent', () => {
    const placement = { epoch: 21, host: 'n1', boot: 1, holders: ['n1'] };
    const stage = competing(port, 'n5', { placement, partition: 'fenced' });
    const a = stage.state.agents.get('a') as AgentRecord;
    stage.state.changeAgent(a, { active: { ...placement, epoch: 19 } });
    expect(ordered(stage.hears('n2', told()))).toEqual(['a@n2']);
  });
});

test('a host gets no other order while it copies rows for a branch', () => {
  const stage = new Stage('n2').hears('n2', told({ states: [state()] }));
  const [, order] = stage.after(1_000)[0] ?? [];
  for (let copied = 1; copied <= 60; copied++) {
    stage.hears('n2', told({ states: [state()], branches: [here({ ...order, runs: true, copied })] }));
    expect(stage.after(2_000)).toEqual([]);
  }
  expect(stage.after(defaultSettings.branchStartMs)).toHaveLength(1);
});

test('the order to continue a branch says where it began', () => {
  const origin = { baseEpoch: 20, baseSequence: 4, baseChecksum: 7, sinceMs: 1 };
  const stage = new Stage().hears('n2', told({ branches: [here({ origin })] }));
  expect(stage.after(1_000)).toMatchObject([[expect.any(String), { branch: 'b1', fresh: false, origin }]]);
});
