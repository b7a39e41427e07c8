import { describe, expect, test } from 'vitest';
import type { Operation, Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { readTally, type TallyTask } from '../../../../sim/workloads/branches/tally.ts';
import { defaultRunner } from '../../../../sim/world/agents.ts';
import { Cluster } from '../../cluster.ts';

const bytes = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));
const task = (agent: string, id: string, more: object = {}): Operation => ({
  type: 'task',
  agent,
  task: id,
  payload: bytes({ id, ...more }),
  ttlMs: 10_000,
});

/** Five nodes and an autonomous agent with three replicas; the test disconnects the side of its host. */
class Stage {
  readonly cluster: Cluster;
  readonly agent: string;
  minority: string[] = [];
  majority: string[] = [];

  constructor(seed: string, agent: 'tally' | 'plain-tally' = 'tally', nodes = 5) {
    const tallies = { merging: 1, plain: 1, clients: 0, holders: 3, thinkMsMax: 1_000 };
    this.cluster = new Cluster(seed, { nodes, tallies }, { agents: 1, clients: 0 }).begin();
    this.agent = agent;
  }

  get world() {
    return this.cluster.world;
  }

  view(node: string): AgentView {
    const outcome = this.cluster.ask(node, { type: 'agent', agent: this.agent, consistency: 'stale' });
    if (!outcome.ok) throw this.world.failure(outcome.error.message);
    return outcome.result as AgentView;
  }

  do(node: string, id: string, more: Omit<TallyTask, 'id'> = {}): Results['task'] {
    const outcome = this.cluster.ask(node, task(this.agent, id, more));
    if (!outcome.ok) throw this.world.failure(outcome.error.message);
    return outcome.result as Results['task'];
  }

  status(node: string): StatusView {
    const outcome = this.cluster.ask(node, { type: 'status' });
    if (!outcome.ok) throw this.world.failure(outcome.error.message);
    return outcome.result as StatusView;
  }

  /** Which two nodes are disconnected: the agent's host is one of them, or not. The other one has a replica. */
  choose(withHost: boolean): void {
    const { nodes } = this.world;
    const { host = '', holders } = this.view(nodes[0] ?? '');
    const others = holders.filter((node) => node !== host && node !== this.cluster.leader);
    const rest = nodes.filter((node) => node !== host && !others.includes(node) && node !== this.cluster.leader);
    const [first = ''] = others;
    this.minority = [withHost ? host : (others[1] ?? rest[0] ?? ''), first];
    this.majority = nodes.filter((node) => !this.minority.includes(node));
  }

  /** Disconnects them, and waits for a branch there. */
  cut(withHost: boolean): void {
    this.choose(withHost);
    this.world.partition([this.minority, this.majority]);
    const began = () =>
      this.minority.some((node) =>
        this.world.reports
          .get(node)
          ?.some(({ kind, details }) => kind === 'branchBegan' && details['agent'] === this.agent),
      );
    this.world.runUntil(began, 10_000, 'a branch on the cut-off side');
  }

  /** Both nodes of the disconnected side lose their power, and return still disconnected. */
  restartMinority(): void {
    for (const node of this.minority) this.world.crash(node, 'silent');
    this.world.runFor(5_000);
    for (const node of this.minority) this.world.restart(node);
  }

  heal(): void {
    this.world.heal();
    const ended = () =>
      this.world.nodes.every((node) => this.view(node).branches?.some(({ end }) => end !== undefined));
    for (let attempts = 0; attempts < 100 && !ended(); attempts++) this.world.runFor(200);
  }

  counts(node = this.majority[0] ?? ''): Record<string, number> {
    const outcome = this.cluster.ask(node, { type: 'state', agent: this.agent, ttlMs: 10_000 });
    if (!outcome.ok) throw this.world.failure(outcome.error.message);
    return readTally((outcome.result as Results['state']).state).counts;
  }
}

describe('an autonomous agent', () => {
  test('an autonomous agent continues without a majority and says so, while a fenced one waits', () => {
    const stage = new Stage('goes on');
    stage.do(stage.world.nodes[0] ?? '', 'before');
    stage.cut(true);
    const [one = '', other = ''] = stage.minority;
    const answer = stage.do(other, 'alone');
    expect(answer).toMatchObject({ provisional: true, branch: expect.stringMatching(/^b/) });
    expect(stage.do(one, 'alone')).toEqual(answer);
    const read = stage.cluster.ask(one, { type: 'state', agent: 'tally', ttlMs: 5_000 });
    expect(read).toMatchObject({ ok: true, result: { provisional: true, branch: answer.branch } });
    const counter = { ...task('counter', 'waits'), payload: bytes({ serial: 1 }), ttlMs: 3_000 } as Operation;
    expect(stage.cluster.ask(one, counter)).toMatchObject({ ok: false });
    // Reports of the others are a moment old.
    stage.world.runFor(500);
    const { autonomy } = stage.status(one);
    expect(autonomy?.nodes).toEqual([...stage.minority].sort());
    expect(stage.minority).toContain(autonomy?.actingManager);
    const running = autonomy?.agents.find(({ agent }) => agent === 'tally');
    expect(running).toMatchObject({ branch: answer.branch, tasks: 1 });
    expect(stage.status(stage.majority[0] ?? '').autonomy).toBeUndefined();
  });

  test('a branch continues with the remaining keepers while its host does not hear one, or one cannot write', () => {
    const stage = new Stage('kept by more k', 'tally', 7);
    const { world } = stage;
    const { host } = stage.view('n1') as AgentView & { host: string };
    const voters = stage.status('n1').nodes.flatMap(({ id, voter }) => (voter ? [id] : []));
    const manager = world.nodes.find((node) => node !== host && node !== stage.cluster.leader) ?? '';
    const third = world.nodes.find((node) => !voters.includes(node) && node !== host) ?? '';
    // The acting manager has the lowest id.
    expect(manager < host).toBe(true);
    const rest = world.nodes.filter((node) => ![manager, host, third].includes(node));
    world.partition([[manager, host], [third], rest]);
    const began = () =>
      [manager, host, third]
        .flatMap((node) => world.reports.get(node) ?? [])
        .filter(({ kind, details }) => kind === 'branchBegan' && details['agent'] === stage.agent);
    world.runUntil(() => began().length > 0, 20_000, 'a branch');
    world.heal();
    world.partition([[manager, host, third], rest]);
    const apart = [world.cut(host, third), world.cut(third, host)];
    const goesOn = (...tasks: string[]): void => {
      for (const id of tasks) {
        world.runFor(3_000);
        expect(stage.do(host, id).provisional).toBe(true);
      }
      expect(began()).toHaveLength(1);
    };
    goesOn('one', 'two', 'three');
    const { disk } = world.host(third);
    disk.slowness = 1e7;
    for (const cut of apart) world.mend(cut);
    goesOn('four', 'five', 'six');
    world.crash(third, 'silent');
    disk.slowness = 1;
    world.restart(third);
    world.runUntil(() => began().length > 1, 40_000, 'more keepers');
    expect(began()[1]?.details['keepers']).toHaveLength(3);
  });

  test('a branch starts even if that takes longer than usual', () => {
    const { startMsMin, startMsMax } = defaultRunner;
    try {
      Object.assign(defaultRunner, { startMsMin: 7_000, startMsMax: 8_000 });
      const stage = new Stage('starts slowly');
      stage.world.runFor(8_000);
      stage.choose(false);
      stage.world.partition([stage.minority, stage.majority]);
      stage.world.runFor(30_000);
      expect(stage.do(stage.minority[0] ?? '', 'alone').provisional).toBe(true);
    } finally {
      Object.assign(defaultRunner, { startMsMin, startMsMax });
    }
  });

  test('the branch becomes the history, with the same answers, if the majority did nothing', () => {
    const stage = new Stage('fast forward');
    stage.do(stage.world.nodes[0] ?? '', 'before');
    stage.cut(true);
    const { value } = stage.do(stage.minority[1] ?? '', 'alone');
    stage.heal();
    const [{ end } = {}] = stage.view(stage.majority[0] ?? '').branches ?? [];
    expect(end).toMatchObject({ outcome: 'fastForwarded', steps: 0 });
    expect(stage.counts()).toEqual({ before: 1, alone: 1 });
    const again = stage.do(stage.majority[0] ?? '', 'alone');
    expect([again.provisional, again.value]).toEqual([undefined, value]);
    expect(stage.counts()).toEqual({ before: 1, alone: 1 });
  });

  test('the work of both sides is merged, each task once', () => {
    const stage = new Stage('merge');
    stage.do(stage.world.nodes[0] ?? '', 'before');
    stage.cut(false);
    for (const id of ['both', 'theirs']) expect(stage.do(stage.minority[0] ?? '', id).provisional).toBe(true);
    for (const id of ['both', 'ours']) expect(stage.do(stage.majority[0] ?? '', id).provisional).toBeUndefined();
    stage.heal();
    const [branch] = stage.view(stage.majority[0] ?? '').branches ?? [];
    expect(branch).toMatchObject({ tasks: 2, end: { outcome: 'merged' } });
    expect(stage.counts()).toEqual({ before: 1, both: 1, ours: 1, theirs: 1 });
    stage.do(stage.minority[0] ?? '', 'theirs');
    expect(stage.counts()).toEqual({ before: 1, both: 1, ours: 1, theirs: 1 });
  });

  test('without a merge the branch is kept as a fork until an operator deletes it', () => {
    const stage = new Stage('fork', 'plain-tally');
    stage.do(stage.world.nodes[0] ?? '', 'before');
    stage.cut(false);
    stage.do(stage.minority[0] ?? '', 'theirs');
    stage.do(stage.majority[0] ?? '', 'ours');
    stage.heal();
    const [first = ''] = stage.majority;
    const [branch] = stage.view(first).branches ?? [];
    expect(branch?.end).toMatchObject({ outcome: 'forked', reason: 'its code has no merge function' });
    expect(stage.counts()).toEqual({ before: 1, ours: 1 });
    const wanted = { agent: stage.agent, fork: branch?.id ?? '', number: branch?.number ?? 0 };
    const fork = stage.cluster.ask(first, { type: 'fork', ...wanted });
    if (!fork.ok) throw stage.world.failure(fork.error.message);
    const { state, base } = fork.result as Results['fork'];
    expect([readTally(state).counts, readTally(base).counts]).toEqual([{ before: 1, theirs: 1 }, { before: 1 }]);
    expect(stage.cluster.ask(first, { type: 'forkDelete', ...wanted })).toMatchObject({ ok: true });
    stage.world.runFor(1_000);
    expect(stage.cluster.ask(first, { type: 'fork', ...wanted })).toMatchObject({ error: { code: 'forkUnknown' } });
    for (const node of stage.world.nodes) {
      const kept = stage.world
        .host(node)
        .disk.keys('')
        .filter((key) => key.includes(`${stage.agent}~`));
      expect(kept).toEqual([]);
    }
  });

  test('a fork sends no messages, and an operator can list them', () => {
    const stage = new Stage('letters of a fork', 'plain-tally');
    stage.do(stage.world.nodes[0] ?? '', 'before', { timer: { afterMs: 60_000, id: 'both-sides' } });
    stage.cut(false);
    stage.do(stage.minority[0] ?? '', 'theirs', {
      send: { to: 'tally', id: 'letter' },
      timer: { afterMs: 1_000, id: 'woken' },
    });
    stage.do(stage.majority[0] ?? '', 'ours');
    stage.heal();
    stage.world.runFor(5_000);
    const [first = ''] = stage.majority;
    const [branch] = stage.view(first).branches ?? [];
    const wanted = { agent: stage.agent, fork: branch?.id ?? '', number: branch?.number ?? 0 };
    const fork = stage.cluster.ask(first, { type: 'fork', ...wanted });
    if (!fork.ok) throw stage.world.failure(fork.error.message);
    const { letters, timers, takenBack } = fork.result as Results['fork'];
    expect(letters).toMatchObject([{ to: 'tally', key: stage.agent, task: { id: 'letter' } }]);
    expect(timers).toMatchObject([{ name: 'woken', task: { id: 'woken' } }]);
    expect(takenBack).toEqual([]);
    expect(stage.counts()).toEqual({ before: 1, ours: 1 });
    const read = stage.cluster.ask(first, { type: 'state', agent: 'tally', ttlMs: 10_000 });
    if (!read.ok) throw stage.world.failure(read.error.message);
    expect(readTally((read.result as Results['state']).state).counts).toEqual({});
  });

  test('a branch continues on the other node of its side when its host dies', () => {
    const stage = new Stage('host of a branch');
    stage.cut(true);
    stage.do(stage.minority[0] ?? '', 'first');
    const host =
      stage.status(stage.minority[0] ?? '').autonomy?.agents.find(({ agent }) => agent === 'tally')?.host ?? '';
    const other = stage.minority.find((node) => node !== host) ?? '';
    stage.world.crash(host, 'silent');
    stage.do(other, 'second');
    stage.world.restart(host);
    stage.heal();
    stage.world.runFor(5_000);
    expect(stage.counts()).toMatchObject({ first: 1, second: 1 });
  });

  test.each([true, false])(
    'a branch continues after all nodes of the disconnected side restarted (host there: %s)',
    (withHost) => {
      const stage = new Stage('restarted side');
      stage.do(stage.world.nodes[0] ?? '', 'before');
      stage.world.runFor(3_000);
      stage.cut(withHost);
      stage.do(stage.minority[0] ?? '', 'alone');
      stage.restartMinority();
      for (const id of ['alone', 'again']) expect(stage.do(stage.minority[1] ?? '', id).provisional).toBe(true);
      stage.heal();
      stage.world.runFor(5_000);
      expect(stage.counts()).toEqual({ before: 1, alone: 1, again: 1 });
    },
  );

  test.each([true, false])('a branch begins where a side starts without the others (host there: %s)', (withHost) => {
    const stage = new Stage('dark site');
    stage.do(stage.world.nodes[0] ?? '', 'before');
    stage.world.runFor(3_000);
    stage.choose(withHost);
    for (const node of stage.minority) stage.world.crash(node, 'silent');
    stage.world.partition([stage.minority, stage.majority]);
    stage.world.runFor(10_000);
    for (const node of stage.minority) stage.world.restart(node);
    stage.world.runFor(defaultSettings.autonomyAfterStartMs);
    expect(stage.do(stage.minority[1] ?? '', 'alone').provisional).toBe(true);
    // With the host two of three replicas are on that side, and the others wait for them.
    if (!withHost) stage.do(stage.majority[0] ?? '', 'ours');
    stage.heal();
    stage.world.runFor(5_000);
    expect(stage.counts()).toEqual({ before: 1, alone: 1, ...(withHost ? {} : { ours: 1 }) });
  });

  test('no branch begins while all nodes start one after the other', () => {
    const stage = new Stage('all restarted');
    const { world } = stage;
    stage.do(world.nodes[0] ?? '', 'before');
    world.runFor(3_000);
    for (const node of world.nodes) world.crash(node, 'silent');
    const [first = '', ...rest] = world.nodes;
    world.restart(first);
    const asked = world.request(first, { ...task('tally', 'waits'), ttlMs: 25_000 } as Operation);
    world.runFor(6_000);
    for (const node of rest) world.restart(node);
    world.runUntil(() => asked.state !== 'waiting', 25_000, 'the answer');
    expect(asked.outcome).toMatchObject({ ok: true });
    expect((asked.outcome as { result: object }).result).not.toHaveProperty('provisional');
    expect(stage.view(first).branches ?? []).toEqual([]);
    expect(stage.counts(first)).toEqual({ before: 1, waits: 1 });
  });
});
