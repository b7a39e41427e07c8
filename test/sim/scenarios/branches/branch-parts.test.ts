import { describe, expect, test } from 'vitest';
import { kindOf } from '../../../../node/agents/model/task.ts';
import type { Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { readTally, type TallyTask } from '../../../../sim/workloads/branches/tally.ts';
import { Cluster } from '../../cluster.ts';

const floodTasks = 64;
const bytes = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));

/** An agent on a side without a majority, where its branch has acknowledged a task. */
class Parts {
  readonly agent = 'tally-1';
  readonly receiver = 'tally-2';
  readonly cluster = new Cluster(
    'parts of a branch',
    {
      nodes: 9,
      tallies: { merging: 2, plain: 0, clients: 0, holders: 5, thinkMsMax: 1_000 },
    },
    { agents: 1, clients: 0 },
  ).begin();
  readonly majority: readonly string[];
  readonly side: readonly string[];
  readonly keepers: readonly string[];

  constructor() {
    const { cluster } = this;
    const { world } = cluster;
    const { holders } = this.view(world.nodes[0] ?? '');
    const kept = holders.filter((node) => node !== cluster.leader).slice(0, 2);
    const { nodes } = this.#ok<StatusView>(cluster.ask(cluster.leader, { type: 'status' }));
    // With at most two voters the side is no majority.
    const rest = nodes.flatMap(({ id, voter }) => (voter || kept.includes(id) ? [] : [id]));
    this.side = [...kept, ...rest.slice(0, 2)];
    this.majority = world.nodes.filter((node) => !this.side.includes(node));
    this.partition(this.side);
    world.runFor(6_000);
    this.provisional(this.side[0] ?? '', 'together');
    world.runFor(2_000);
    this.keepers = this.side.filter((node) => world.host(node).disk.keys(`branch/${this.agent}~`).length > 0);
    if (this.keepers.length < 2) throw world.failure('one node alone keeps the branch');
  }

  partition(...groups: (readonly string[])[]): void {
    this.cluster.world.heal();
    this.cluster.world.partition([...groups, this.majority].map((group) => [...group]));
  }

  /** The side splits again, and both parts acknowledge tasks that the other does not know. */
  split(first = 1): [readonly string[], readonly string[]] {
    const others = this.side.filter((node) => !this.keepers.includes(node));
    const parts: [string[], string[]] = [this.keepers.slice(0, first), [...this.keepers.slice(first), ...others]];
    this.partition(...parts);
    this.cluster.world.runFor(10_000);
    // The majority does a task as well, so neither part can replace the history.
    this.give(this.majority[0] ?? '', 'ours');
    for (const [i, [node = '']] of parts.entries()) {
      const sent = { to: this.receiver, id: `sent-${i}` };
      this.provisional(node, `apart-${i}`, sent);
    }
    return parts;
  }

  /** One part reaches the majority again, and the other stays apart. */
  rejoin(part: readonly string[], apart: readonly string[]): void {
    this.cluster.world.heal();
    this.cluster.world.partition([[...apart], [...part, ...this.majority]]);
  }

  #ok<T>(outcome: Outcome): T {
    if (!outcome.ok) throw this.cluster.world.failure(outcome.error.message);
    return outcome.result as T;
  }

  view(node: string): AgentView {
    return this.#ok(this.cluster.ask(node, { type: 'agent', agent: this.agent, consistency: 'stale' }));
  }

  counts(node: string, of: string): Record<string, number> {
    const asked = this.cluster.ask(node, { type: 'state', agent: of, ttlMs: 10_000 });
    return readTally(this.#ok<Results['state']>(asked).state).counts;
  }

  give(node: string, id: string, send?: TallyTask['send']): Results['task'] {
    const payload = bytes({ id, send });
    return this.#ok(this.cluster.ask(node, { type: 'task', agent: this.agent, task: id, payload, ttlMs: 20_000 }));
  }

  /** The same on a side without a majority. */
  provisional(node: string, id: string, send?: TallyTask['send']): void {
    if (this.give(node, id, send).provisional !== true) throw this.cluster.world.failure(`${id} is none of a branch`);
  }

  /**
   * The outcome of each part, once this number has ended. A node that hears the leader again later than the others do
   * may begin a branch of its own meanwhile. No task is done on it, so it must end as contained.
   */
  ends(count: number): (string | undefined)[] {
    const { world } = this.cluster;
    const branches = () => this.view(this.majority[0] ?? '').branches ?? [];
    const parts = () => branches().filter(({ tasks }) => tasks > 0);
    const isOver = () => parts().length >= count && branches().every(({ end }) => end !== undefined);
    for (let attempts = 0; attempts < 200 && !isOver(); attempts++) world.runFor(200);
    world.runFor(5_000);
    if (new Set(parts().map(({ id }) => id)).size > 1) throw world.failure('these are not parts of one branch');
    const empty = branches().filter(({ tasks }) => tasks === 0);
    if (empty.some(({ end }) => end?.outcome !== 'contained')) throw world.failure('a branch without tasks was kept');
    return parts().map(({ end }) => end?.outcome);
  }

  /** Sends tasks through a node, all at once. */
  flood(node = this.majority[0] ?? '', count = floodTasks, name = 'since'): void {
    const { world } = this.cluster;
    // One entry of the state counts them all, so that the state stays small.
    const payload = bytes({ id: 'since' });
    const asked = Array.from({ length: count }, (_, i) =>
      world.request(node, { type: 'task', agent: this.agent, task: `${name}-${i}`, payload, ttlMs: 9_000 }),
    );
    world.runUntil(() => asked.every(({ outcome }) => outcome?.ok === true), 30_000, 'the answers');
  }
}

const all = { together: 1, ours: 1, 'apart-0': 1, 'apart-1': 1 };

test('messages that two parts of a branch sent in the same step both arrive', () => {
  const parts = new Parts();
  parts.split();
  parts.cluster.world.heal();
  expect(parts.ends(2)).toEqual(['merged', 'merged']);
  const [first = ''] = parts.majority;
  expect(parts.counts(first, parts.agent)).toEqual(all);
  expect(parts.counts(first, parts.receiver)).toEqual({ 'sent-0': 1, 'sent-1': 1 });
});

test('no work of either part is lost when some nodes of both meet without a majority', () => {
  const parts = new Parts();
  const { side, keepers, cluster } = parts;
  const { world } = cluster;
  expect(keepers).toEqual(side);
  const [[one = '', ...others], [other = '', ...rest]] = parts.split(2);
  // Whichever part continues, some of its keepers are silent, so it needs others.
  parts.partition([one, other], others, rest);
  world.runFor(10_000);
  for (const node of [one, other]) parts.provisional(node, `met-${node}`);
  const running = [one, other].flatMap((node) => world.host(node).runner?.instances() ?? []);
  expect(running.filter(({ agent }) => agent.startsWith(`${parts.agent}~`))).toHaveLength(1);
  world.heal();
  parts.ends(2);
  expect(parts.counts(parts.majority[0] ?? '', parts.agent)).toEqual({
    ...all,
    [`met-${one}`]: 1,
    [`met-${other}`]: 1,
  });
});

test('a branch whose keepers have died is merged as soon as one of them returns', () => {
  const parts = new Parts();
  const { world } = parts.cluster;
  const branch = () => parts.view(parts.majority[0] ?? '').branches?.find(({ tasks }) => tasks > 0);
  world.heal();
  for (let attempts = 0; attempts < 1_000 && branch() === undefined; attempts++) world.runFor(10);
  for (const node of parts.keepers) world.crash(node);
  world.runFor(25_000);
  expect(branch()).toBeDefined();
  expect(branch()?.end).toBeUndefined();
  world.restart(parts.keepers[0] ?? '');
  world.runFor(5_000);
  expect(branch()?.end?.outcome).toBe('fastForwarded');
});

describe('a part of a branch that is found after another one was merged, and many more tasks', () => {
  const counted = (parts: Parts): Record<string, number> => {
    const { since, ...counts } = parts.counts(parts.majority[0] ?? '', parts.agent);
    expect(since).toBe(floodTasks);
    return counts;
  };

  test('the part is recognised if the merged branch continued from it', () => {
    const parts = new Parts();
    const { world } = parts.cluster;
    const [stays = '', gone = ''] = parts.keepers;
    world.crash(gone);
    world.runFor(10_000);
    parts.give(stays, 'apart-0');
    parts.give(parts.majority[0] ?? '', 'ours');
    world.heal();
    expect(parts.ends(1)).toEqual(['merged']);
    parts.flood();
    world.restart(gone);
    expect(parts.ends(2)).toEqual(['merged', 'contained']);
    expect(counted(parts)).toEqual({ together: 1, ours: 1, 'apart-0': 1 });
  });

  test('the part is merged if it diverged, and common tasks are not counted twice', () => {
    const parts = new Parts();
    const { world } = parts.cluster;
    const [one, other] = parts.split();
    parts.rejoin(one, other);
    expect(parts.ends(1)).toEqual(['merged']);
    parts.flood();
    world.heal();
    expect(parts.ends(2)).toEqual(['merged', 'merged']);
    expect(counted(parts)).toEqual(all);
  });
});

test.each([
  ['is merged first', 0],
  ['is found later', 1],
])('the tasks of two parts count once if a long part %s', (_, long) => {
  const parts = new Parts();
  const sides = parts.split();
  parts.flood(sides[long]?.[0]);
  parts.rejoin(...sides);
  expect(parts.ends(1)).toEqual(['merged']);
  parts.cluster.world.heal();
  expect(parts.ends(2)).toEqual(['merged', 'merged']);
  expect(parts.counts(parts.majority[0] ?? '', parts.agent)).toEqual({ ...all, since: floodTasks });
});

describe('a host that dies before the log knows of its merge', () => {
  /** After `heal` the host merges a part and does further tasks, but its report is lost. */
  function mergeAndDie(parts: Parts, heal: () => void, tasks: number): void {
    const { cluster, agent } = parts;
    const { world, leader } = cluster;
    const target = parts.majority.find((node) => node !== leader) ?? '';
    if (cluster.hostOf(agent) === leader) cluster.ask(leader, { type: 'migrate', agent, target });
    const host = cluster.hostOf(agent);
    let isMerging = false;
    world.watch({ began: (_node, _agent, task) => void (isMerging ||= kindOf(task).type === 'merge') });
    heal();
    world.runUntil(() => isMerging, 30_000, 'the merge');
    world.drop([[host, leader]], 'the report of the merge is lost');
    parts.flood(host, tasks, 'after');
    world.crash(host);
    expect(parts.view(leader).branches?.some(({ tasks, end }) => tasks > 0 && end === undefined)).toBe(true);
    heal();
    world.restart(host);
    expect(parts.ends(1)).toEqual(['merged']);
  }

  test('the branch is merged once, however many steps follow', () => {
    const parts = new Parts();
    parts.give(parts.cluster.leader, 'ours');
    mergeAndDie(parts, () => parts.cluster.world.heal(), floodTasks);
    expect(parts.counts(parts.cluster.leader, parts.agent)).toEqual({ together: 1, ours: 1, since: floodTasks });
  });

  test('a later part is merged without the tasks that the first one has brought', () => {
    const parts = new Parts();
    const [one, other] = parts.split();
    parts.flood(one[0], 25, 'early');
    mergeAndDie(parts, () => parts.rejoin(one, other), 1);
    parts.flood(undefined, 30);
    parts.cluster.world.heal();
    expect(parts.ends(2)).toEqual(['merged', 'merged']);
    expect(parts.counts(parts.cluster.leader, parts.agent)).toEqual({ ...all, since: 56 });
  });
});
