import { expect, test } from 'vitest';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView, NodeView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { Cluster } from '../../cluster.ts';

/** An autonomous agent without a merge function. A node with its state is disconnected alone and begins a branch. */
class Alone {
  readonly agent = 'plain-tally';
  readonly cluster: Cluster;
  readonly node: string;
  readonly leader: string;

  constructor(seed: string, reconcileAfterMs = 500) {
    const tallies = { merging: 0, plain: 1, clients: 0, holders: 3, thinkMsMax: 1_000 };
    const parts = { tallies, settings: { reconcileAfterMs } };
    this.cluster = new Cluster(seed, parts, { agents: 1, clients: 0 }).begin();
    const { world, leader } = this.cluster;
    this.leader = leader;
    const { host, holders } = this.view;
    this.node = holders.find((node) => node !== host && node !== leader) ?? '';
    world.partition([[this.node], world.nodes.filter((node) => node !== this.node)]);
    const began = () => world.reports.get(this.node)?.some(({ kind }) => kind === 'branchBegan') === true;
    world.runUntil(began, 10_000, 'a branch');
  }

  #ok<T>(outcome: Outcome): T {
    if (!outcome.ok) throw this.cluster.world.failure(outcome.error.message);
    return outcome.result as T;
  }

  ask<T>(operation: Operation, node = this.leader): T {
    return this.#ok(this.cluster.ask(node, operation));
  }

  get view(): AgentView {
    return this.ask({ type: 'agent', agent: this.agent, consistency: 'leader' });
  }

  get drain(): NodeView['drain'] {
    const { nodes } = this.ask<StatusView>({ type: 'status', consistency: 'leader' });
    return nodes.find(({ id }) => id === this.node)?.drain;
  }

  task(task: string): Operation {
    const payload = new TextEncoder().encode(JSON.stringify({ id: task }));
    return { type: 'task', agent: this.agent, task, payload, ttlMs: 10_000 };
  }

  do(task: string, node?: string): Results['task'] {
    return this.ask(this.task(task), node);
  }

  until(what: string, isTrue: () => boolean): void {
    for (let attempts = 0; !isTrue(); attempts++) {
      if (attempts > 200) throw this.cluster.world.failure(`not within 20 s: ${what}`);
      this.cluster.world.runFor(100);
    }
  }
}

test('a drain waits for a branch that only its node keeps, and then names the fork that it became', () => {
  const alone = new Alone('drained alone', 8_000);
  const { cluster, node } = alone;
  const { branch = '' } = alone.do('theirs', node);
  alone.do('ours');
  cluster.world.heal();
  alone.until('the node is back', () => alone.view.branches?.length === 1);
  alone.ask({ type: 'drain', node });
  cluster.world.runFor(5_000);
  expect(alone.drain).toMatchObject({ done: false, agents: 0, states: 0 });
  expect(alone.drain?.waitsFor).toEqual([expect.stringMatching(`^branch ${branch}.* of plain-tally, whose last copy`)]);
  alone.until('it is drained', () => alone.drain?.done === true);
  expect(alone.view.branches).toMatchObject([{ id: branch, end: { outcome: 'forked' } }]);
  expect(alone.drain?.kept.join()).toMatch(new RegExp(`the only copies of these forks.*${branch}`));
});

test('a stopping node leaves in time, even with the only copy of a branch', () => {
  const alone = new Alone('stopped alone', 60_000);
  const { world } = alone.cluster;
  alone.do('theirs', alone.node);
  world.heal();
  alone.until('the node is back', () => alone.view.branches?.length === 1);
  world.stop(alone.node);
  world.runUntil(() => world.host(alone.node).state === 'off', 9_000, 'it is gone');
  const waits = world.reports.get(alone.node)?.filter(({ kind }) => kind === 'stopWaits') ?? [];
  expect(waits.map(({ text }) => text).join()).toMatch(
    /waits for .*branch .* of plain-tally, whose last copy would be lost/,
  );
});

test('an upgrade meanwhile does not turn a branch without work into a fork', () => {
  const alone = new Alone('upgraded meanwhile');
  const rules = { settleMs: 300, maxFailures: 1 };
  alone.ask({ type: 'upgrade', agentType: alone.agent, source: 'another version', ...rules } as Operation);
  alone.until('it is upgraded', () => alone.view.version === 2);
  alone.do('ours');
  alone.cluster.world.heal();
  alone.until('the branch has ended', () => alone.view.branches?.[0]?.end !== undefined);
  expect(alone.view.branches).toMatchObject([{ end: { outcome: 'contained', reason: 'no task was done on it' } }]);
});

test('a branch that only recorded the attempt of a task does not become a fork', () => {
  const alone = new Alone('cut short');
  const { world } = alone.cluster;
  const { node } = alone;
  alone.do('ours');
  world.request(node, alone.task('theirs'));
  const isRunning = () => world.instances().some((each) => each.node === node && each.task === 'theirs');
  world.runUntil(isRunning, 5_000, 'the task runs');
  world.crash(node);
  world.heal();
  world.restart(node);
  alone.until('the branch has ended', () => alone.view.branches?.[0]?.end !== undefined);
  expect(alone.view.branches).toMatchObject([
    { sequence: 1, end: { outcome: 'contained', reason: 'no task was done on it' } },
  ]);
});
