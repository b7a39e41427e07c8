import { expect, onTestFinished, test, vi } from 'vitest';
import { decodeMerge } from '../../../../node/agents/hosting/merge-payload.ts';
import { SweepHold } from '../../../../node/agents/hosting/sweep-hold.ts';
import { isBranch } from '../../../../node/agents/model/branch.ts';
import { forgottenIn, resultOf } from '../../../../node/agents/tasks/result-table.ts';
import { stagedIn } from '../../../../node/agents/tasks/staged-results.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import { noRows } from '../../../../node/lib/rows/rows.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { Restorer } from '../../../../sim/workloads/backup/restorer.ts';
import { rowsWith } from '../../../../sim/workloads/backup/saved-agent.ts';
import { readTally, tally } from '../../../../sim/workloads/branches/tally.ts';
import { resultsOfStep } from '../../../../sim/world/oracle/results-on-disk.ts';
import { Cluster, deployment } from '../../cluster.ts';

const bytes = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));
const tallies = { merging: 1, plain: 1, clients: 0, holders: 3, thinkMsMax: 1_000 };

/** An autonomous agent whose replicas the test disconnects, one at a time. */
class Scene {
  readonly cluster: Cluster;
  readonly agent: string;

  constructor(seed: string, agent = 'tally', plan: Partial<Plan> = {}) {
    this.cluster = new Cluster(seed, { nodes: 3, tallies, ...plan }, { agents: 1, clients: 0 }).begin();
    this.agent = agent;
  }

  get world() {
    return this.cluster.world;
  }

  result<T extends Operation['type']>(operation: Operation & { type: T }): Results[T] {
    const outcome = this.cluster.ask(this.cluster.leader, operation) as Outcome<T>;
    if (!outcome.ok) throw this.world.failure(outcome.error.message);
    return outcome.result;
  }

  /** Deploys the agent as a tally that crashes at the task `poison` while it is broken. */
  deployFragile(isBroken: () => boolean): void {
    const { world, agent } = this;
    world.install(agent, {
      start(context, state) {
        const running = tally.start(context, state);
        const handle = running.handle.bind(running);
        running.handle = (payload) => {
          if (isBroken() && fromBytes(payload).includes('poison')) throw new Error('poisoned');
          return handle(payload);
        };
        return running;
      },
    });
    this.result(deployment(agent, { agentType: agent, source: 'simulated', partition: 'autonomous' }));
    world.runFor(2_000);
  }

  view(): Results['agent'] {
    return this.result({ type: 'agent', agent: this.agent, consistency: 'leader' });
  }

  /** The replicas that are neither the agent's host nor the leader. */
  bystanders(): string[] {
    const { holders, host } = this.view();
    return holders.filter((node) => node !== host && node !== this.cluster.leader);
  }

  /** Disconnects a replica until a branch runs there, and returns the replica. */
  cut(node = this.bystanders()[0] ?? ''): string {
    const { world } = this;
    world.partition([[node], world.nodes.filter((other) => other !== node)]);
    world.runFor(5_000);
    return node;
  }

  heal(): void {
    this.world.heal();
    this.world.runFor(5_000);
  }

  give(id: string, node = this.cluster.leader, more: object = {}): Outcome {
    const payload = bytes({ id, ...more });
    return this.cluster.ask(node, { type: 'task', agent: this.agent, task: id, payload, ttlMs: 10_000 });
  }

  counts(): Record<string, number> {
    return readTally(this.result({ type: 'state', agent: this.agent, ttlMs: 10_000 }).state).counts;
  }
}

test('a branch runs and is merged after a restore has raised the index of the log', () => {
  const scene = new Scene('raised', 'tally', { settings: { compactEntries: 4, keptEntries: 0 } });
  const { world } = scene;
  const step = { epoch: 7, sequence: 0 };
  const state = bytes({ counts: {}, total: 0 });
  const ends: unknown[] = [];
  new Restorer(world, world.random.fork('restorer')).running(
    {
      type: 'restoreAgents',
      id: 'first',
      above: 170_000_000_000_000,
      code: { type: 'counter', version: 1, source: '' },
      agents: [{ name: 'guest', strategy: 'least_loaded', capabilities: [], holders: 3, step, formerly: [] }],
    },
    () => rowsWith(state),
    (error) => ends.push(error),
  );
  world.runFor(3_000);
  expect(ends).toEqual([undefined]);
  const node = scene.cut();
  expect(scene.give('theirs', node)).toMatchObject({ result: { provisional: true } });
  for (let i = 0; i < 20; i++) scene.result({ type: 'kvPut', key: 'key', value: bytes(i) });
  scene.heal();
  expect(world.reports.get(node)?.map(({ kind }) => kind)).toContain('logPassedOver');
  expect(scene.counts()).toEqual({ theirs: 1 });
});

test('a branch from a step that an operator gave up becomes a fork, also if an epoch lies between', () => {
  const scene = new Scene('given up', 'tally', { nodes: 9, tallies: { ...tallies, plain: 0, holders: 5 } });
  const { world, agent } = scene;
  const learners = scene.result({ type: 'status' }).nodes.flatMap(({ id, voter }) => (voter ? [] : [id]));
  const [host = ''] = learners;
  scene.result({ type: 'migrate', agent, target: host });
  world.runFor(2_000);
  const [behind = '', apart = ''] = scene.bystanders();
  world.drop([[host, behind]], 'a holder gets no steps');
  for (const id of ['lost-1', 'lost-2', 'lost-3', 'lost-4']) scene.give(id);
  scene.cut(apart);
  world.runFor(5_000);
  expect(scene.give('both', apart)).toMatchObject({ result: { provisional: true } });
  // The replica that is apart was replaced in a new epoch, of which the one that is behind has no step either.
  const lost = [host, ...scene.bystanders().filter((node) => node !== behind)];
  expect(lost).not.toContain(apart);
  for (const node of lost) world.crash(node);
  world.runFor(10_000);
  const { epoch = 0, sequence = 0 } = scene.view().stuck?.survivors.find(({ node }) => node === behind) ?? {};
  scene.result({ type: 'recoverAgent', agent, from: behind, epoch, sequence });
  world.runFor(10_000);
  scene.give('both');
  scene.heal();
  expect(scene.counts()).toEqual({ both: 1 });
  expect(scene.view().branches).toMatchObject([{ end: { outcome: 'forked' } }]);
});

test('the first of many large results of a branch is the answer after the merge', () => {
  const scene = new Scene('large results');
  const large = { paddingBytes: 60_000 };
  const node = scene.cut();
  const valueOf = (outcome: Outcome): string =>
    outcome.ok ? fromBytes((outcome.result as Results['task']).value) : '';
  const [first = ''] = Array.from({ length: 20 }, (_, at) => valueOf(scene.give(`task-${at}`, node, large)));
  expect(first.length).toBeGreaterThan(large.paddingBytes);
  scene.heal();
  expect(valueOf(scene.give('task-0', scene.cluster.leader, large)) === first).toBe(true);
  expect(scene.counts()).toMatchObject({ 'task-0': 1 });
});

test.each(['fastForwarded', 'merged'])(
  'a task that a branch dead-lettered can be retried once that is %s',
  (outcome) => {
    const agent = 'fragile';
    const scene = new Scene('dead-lettered task', agent);
    const { cluster } = scene;
    let isBroken = true;
    scene.deployFragile(() => isBroken);
    const node = scene.cut();
    expect(scene.give('poison', node)).toMatchObject({
      error: { code: 'taskSetAside', details: { provisional: true } },
    });
    if (outcome === 'merged') scene.give('ours');
    scene.heal();
    expect(scene.view().branches).toMatchObject([{ end: { outcome } }]);
    expect(scene.result({ type: 'tasks', agent, ttlMs: 5_000 }).setAside).toMatchObject([{ task: 'poison', tries: 3 }]);
    isBroken = false;
    const retry = { agent, task: 'poison', payload: new Uint8Array(0), retry: 'first', ttlMs: 5_000 };
    expect(cluster.ask(cluster.leader, { type: 'task', ...retry })).toMatchObject({ ok: true });
    expect(scene.counts()).toMatchObject({ poison: 1 });
  },
);

test('a deleted fork stays deleted if the log has no capacity to remember its end', () => {
  // With the real limit the test would need 64 partitions.
  const limit = vi.spyOn(limits, 'branchesEndedMax', 'get').mockReturnValue(1 as 64);
  onTestFinished(() => limit.mockRestore());
  const scene = new Scene('old fork', 'plain-tally');
  scene.give('theirs', scene.cut());
  scene.give('ours');
  scene.heal();
  scene.give('later', scene.cut());
  scene.heal();
  const { branches = [] } = scene.view();
  expect(branches.map(({ end }) => end?.outcome)).toEqual(['forked', 'fastForwarded']);
  const { id = '', number = 0 } = branches[0] ?? {};
  scene.result({ type: 'forkDelete', agent: scene.agent, fork: id, number });
  scene.world.runFor(5_000);
  expect(scene.view().branches).toEqual(branches.slice(1));
});

test.each(['cut off', 'restarted'])(
  'a deleted fork stays deleted if a snapshot tells its keeper, which was %s',
  (how) => {
    const limit = vi.spyOn(limits, 'branchesEndedMax', 'get').mockReturnValue(1 as 64);
    onTestFinished(() => limit.mockRestore());
    const scene = new Scene('missed deletion', 'plain-tally', { settings: { compactEntries: 4, keptEntries: 0 } });
    const { world } = scene;
    const keeper = scene.cut();
    scene.give('theirs', keeper);
    scene.give('ours');
    scene.heal();
    scene.give('later', scene.cut());
    scene.heal();
    const { branches = [] } = scene.view();
    expect(branches.map(({ end }) => end?.outcome)).toEqual(['forked', 'fastForwarded']);
    const { id = '', number = 0 } = branches[0] ?? {};
    if (how === 'restarted') world.crash(keeper);
    else world.partition([[keeper], world.nodes.filter((node) => node !== keeper)]);
    scene.result({ type: 'forkDelete', agent: scene.agent, fork: id, number });
    for (let i = 0; i < 20; i++) scene.result({ type: 'kvPut', key: 'busy', value: bytes(i) });
    if (how === 'restarted') world.restart(keeper);
    scene.heal();
    expect(scene.view().branches).toEqual(branches.slice(1));
  },
);

test('no node keeps anything of a branch that was merged', () => {
  const scene = new Scene('fetched');
  const { world } = scene;
  scene.give('theirs', scene.cut());
  scene.heal();
  expect(scene.counts()).toEqual({ theirs: 1 });
  expect(world.nodes.flatMap((node) => world.host(node).disk.replicas.agents()).filter(isBranch)).toEqual([]);
});

test('a branch knows all ids of its agent, and its merge copies only what the branch did', () => {
  const settings = { copyPieceBytes: 4_096, stateChunkBytes: 1_024 };
  const scene = new Scene('many results', 'tally', {
    nodes: 5,
    settings,
    tallies: { ...tallies, plain: 0, holders: 5 },
  });
  const { world, agent, cluster } = scene;
  const paddingBytes = 1_000;
  const task = (id: string) =>
    ({ type: 'task', agent, task: id, payload: bytes({ id: 'early', paddingBytes }), ttlMs: 20_000 }) as const;
  const early = Array.from({ length: 100 }, (_, at) => world.request(cluster.leader, task(`early-${at}`)));
  world.runUntil(() => early.every(({ outcome }) => outcome?.ok), 20_000, 'the answers');
  const side = scene.bystanders().slice(0, 2);
  world.partition([side]);
  world.runFor(8_000);
  for (const node of side) expect(cluster.ask(node, task('early-99'))).toMatchObject({ result: { provisional: true } });
  scene.give('theirs', side[0]);
  expect(side.map((node) => world.host(node).disk.keys('branch/').length)).toEqual([1, 1]);
  let copiedBytes = 0;
  world.watch({
    sent: (node, _cluster, { type, body }) => {
      if (type === 'statePiece' && side.includes(node)) copiedBytes += body.writes.length;
    },
  });
  scene.heal();
  expect(scene.counts()).toEqual({ early: early.length, theirs: 1 });
  expect(copiedBytes).toBeGreaterThan(0);
  expect(copiedBytes).toBeLessThan(5 * paddingBytes);
});

test.each(['fastForwarded', 'merged', 'forked'])(
  'a long branch is %s in small steps, across a crash of the host',
  (outcome) => {
    const stateChunkBytes = 1_024;
    const scene = new Scene('long', outcome === 'merged' ? 'tally' : 'plain-tally', {
      nodes: 5,
      settings: { stateChunkBytes },
    });
    const { world, agent, cluster } = scene;
    const payload = bytes({ id: 'theirs' });
    const task = (at: number) => ({ type: 'task', agent, task: `t${at}`, payload, ttlMs: 20_000 }) as const;
    const node = scene.cut();
    const asked = Array.from({ length: 300 }, (_, at) => world.request(node, task(at)));
    world.runUntil(() => asked.every((each) => each.outcome?.ok), 20_000, 'the answers');
    if (outcome !== 'fastForwarded') scene.give('ours');
    const rowsAtHost = () => world.host(cluster.hostOf(agent)).disk.replicas.rows(agent) ?? noRows;
    let resultsMax = 0;
    world.watch({
      replicaChanged: (_node, change) => {
        if (change.agent !== agent || change.step?.entries[0]?.previous === undefined) return;
        resultsMax = Math.max(resultsMax, resultsOfStep(change.step).length);
      },
    });
    world.heal();
    while (stagedIn(rowsAtHost()).next().done && world.nowMs < 120_000) world.runFor(100);
    const host = cluster.hostOf(agent);
    world.crash(host);
    world.restart(host);
    world.runFor(20_000);
    expect(scene.view().branches).toMatchObject([{ tasks: asked.length, end: { outcome } }]);
    expect([...stagedIn(rowsAtHost())]).toEqual([]);
    expect(resultsMax).toBeLessThan(asked.length / 4);
    scene.result(task(0));
    expect(scene.counts()['theirs']).toBe(outcome === 'forked' ? 1 : asked.length);
  },
);

test('a task that both sides did counts once after a partition that outlasts the time of its id', () => {
  const scene = new Scene('outlasted', 'tally', { settings: { chosenIdsKeptMs: 20_000 } });
  const { world, agent, cluster } = scene;
  const isKept = (): boolean =>
    resultOf(world.host(cluster.hostOf(agent)).disk.replicas.rows(agent) ?? noRows, 'both') !== undefined;
  const node = scene.cut();
  for (const id of ['both', 'theirs']) expect(scene.give(id, node)).toMatchObject({ result: { provisional: true } });
  scene.give('both');
  world.runFor(90_000);
  scene.heal();
  expect(scene.counts()).toEqual({ both: 1, theirs: 1 });
  expect(isKept()).toBe(true);
  world.runUntil(() => !isKept(), 90_000, 'the deletion of the result');
});

test('a branch is a fork if the majority has deleted results, since its node was away for too long', () => {
  const scene = new Scene('away too long', 'tally', { settings: { chosenIdsKeptMs: 5_000 } });
  const { world, agent, cluster } = scene;
  // What a week without the node does to the hold.
  const hold = vi.spyOn(SweepHold.prototype, 'holds').mockReturnValue(false);
  onTestFinished(() => hold.mockRestore());
  const node = scene.cut();
  for (const id of ['both', 'theirs']) scene.give(id, node);
  scene.give('both');
  const rows = () => world.host(cluster.hostOf(agent)).disk.replicas.rows(agent) ?? noRows;
  world.runUntil(() => forgottenIn(rows()) > 0, 90_000, 'the deletion of the result');
  scene.heal();
  expect(scene.counts()).toEqual({ both: 1 });
  const reason = expect.stringContaining('cannot tell which tasks both sides did');
  expect(scene.view().branches).toMatchObject([{ end: { outcome: 'forked', reason } }]);
});

test('a cancellation by a branch is provisional, and one by the majority is not', () => {
  const scene = new Scene('cancelled', 'fragile');
  const { agent, cluster } = scene;
  scene.deployFragile(() => true);
  scene.give('poison');
  const node = scene.cut();
  const cancel = { type: 'taskCancel', agent, task: 'poison', ttlMs: 5_000 } as const;
  const result = { agent, task: 'poison', was: 'setAside' };
  expect(scene.result(cancel)).toEqual(result);
  expect(cluster.ask(node, cancel)).toEqual({
    ok: true,
    result: { ...result, provisional: true, branch: expect.any(String) },
  });
});

/** Counts its tasks, and crashes while it is broken. Its merge takes a task that both sides did out of the sum once. */
const adder = (isBroken: () => boolean): Program => ({
  start(_context, state = bytes(0)) {
    const read = (of: Uint8Array): number => Number(fromBytes(of));
    let sum = read(state);
    const add = (more: number) => {
      sum += more;
      return { ok: true, value: bytes(null), state: bytes(sum) };
    };
    return {
      state,
      handle() {
        if (isBroken()) throw new Error('broken');
        return add(1);
      },
      merge(payload) {
        const { base, theirs, both } = decodeMerge(payload);
        return add(read(theirs) - read(base) - both.length);
      },
    };
  },
});

test('a task that the majority did and the branch cancelled keeps its effect in the merge', () => {
  const agent = 'adder';
  const scene = new Scene('cancelled there', agent);
  const { cluster, world } = scene;
  let isBroken = true;
  world.install(
    agent,
    adder(() => isBroken),
  );
  scene.result(deployment(agent, { agentType: agent, source: 'simulated', partition: 'autonomous' }));
  scene.give('poison');
  isBroken = false;
  const task = { agent, task: 'poison', ttlMs: 5_000 };
  expect(cluster.ask(scene.cut(), { type: 'taskCancel', ...task })).toMatchObject({ result: { provisional: true } });
  scene.result({ type: 'task', ...task, payload: new Uint8Array(0), retry: 'first' });
  scene.heal();
  expect(scene.view().branches).toMatchObject([{ end: { outcome: 'merged' } }]);
  expect(fromBytes(scene.result({ type: 'state', agent, ttlMs: 5_000 }).state)).toBe('1');
});

test('a branch becomes a fork if an operator went back to other steps with the numbers of its base', () => {
  const scene = new Scene('other steps', 'tally', { nodes: 9, tallies: { ...tallies, plain: 0, holders: 5 } });
  const { world, agent } = scene;
  const learners = scene.result({ type: 'status' }).nodes.flatMap(({ id, voter }) => (voter ? [] : [id]));
  const [first = ''] = learners;
  scene.result({ type: 'migrate', agent, target: first });
  world.runFor(2_000);
  const { holders } = scene.view();
  const [astray = ''] = scene.bystanders();
  // One replica gets steps that are never acknowledged, and the next hosts hear nothing of it.
  const { leader } = scene.cluster;
  const unreached = holders.filter((node) => node !== first && node !== astray).map((node) => [first, node] as const);
  const unheard = world.nodes.filter((node) => !holders.includes(node)).map((node) => [node, astray] as const);
  world.drop([...unreached, ...unheard], 'one holder alone gets steps');
  for (const id of ['both', 'astray-1', 'astray-2', 'astray-3'])
    world.request(first, { type: 'task', agent, task: id, payload: bytes({ id }), ttlMs: 1_000 });
  world.runFor(100);
  world.crash(first);
  world.runFor(3_000);
  scene.give('lost');
  const [apart = ''] = scene.bystanders().filter((node) => node !== astray);
  const lost = scene.view().holders.filter((node) => ![astray, apart, leader].includes(node));
  world.heal();
  world.partition([[apart], world.nodes.filter((node) => node !== apart)]);
  for (const node of lost) world.crash(node);
  world.runFor(10_000);
  expect(scene.give('both', apart)).toMatchObject({ result: { provisional: true } });
  const { epoch = 0, sequence = 0 } = scene.view().stuck?.survivors.find(({ node }) => node === astray) ?? {};
  scene.result({ type: 'recoverAgent', agent, from: astray, epoch, sequence });
  world.runFor(10_000);
  scene.heal();
  expect(scene.counts()).toMatchObject({ both: 1, 'astray-3': 1 });
  expect(scene.view().branches).toMatchObject([{ end: { outcome: 'forked' } }]);
});

test('an agent with a fork is deleted only by force', () => {
  const scene = new Scene('guarded fork', 'plain-tally');
  scene.give('theirs', scene.cut());
  scene.give('ours');
  scene.heal();
  const deletion = { type: 'delete', agent: scene.agent } as const;
  expect(scene.cluster.ask(scene.cluster.leader, deletion)).toMatchObject({ error: { details: { lost: '1 fork' } } });
  scene.result({ ...deletion, force: true });
});
