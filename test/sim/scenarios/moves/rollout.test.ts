import { describe, expect, test, vi } from 'vitest';
import type { TypeView } from '../../../../node/agents/model/rollout.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { type CounterCode, sourceOf } from '../../../../sim/world/counter.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agentType = 'counter';

const good: CounterCode = { serial: 1, migrates: true, reverses: true, breaks: undefined };

/** Three agents with busy clients. */
function begin(seed: string, plan: Partial<Plan> = {}) {
  const cluster = new Cluster(seed, plan, { agents: 3 }).begin();
  const { world } = cluster;
  cluster.progress(10, 10_000);
  const [asked = ''] = world.nodes.filter((node) => node !== cluster.leader);
  const upgrade = (code: Partial<CounterCode>, rules: Partial<Operation> = {}): Outcome => {
    const source = sourceOf({ ...good, ...code });
    return cluster.ask(asked, {
      type: 'upgrade',
      agentType,
      source,
      settleMs: 300,
      maxFailures: 1,
      ...rules,
    } as Operation);
  };
  const view = (): TypeView => {
    const outcome = cluster.ask(asked, { type: 'agentType', agentType, consistency: 'leader' });
    if (!outcome.ok) throw world.failure(outcome.error.message);
    return outcome.result as TypeView;
  };
  const isOver = (): boolean => view().rollout === undefined;
  const over = (withinMs = 60_000): TypeView => {
    world.runUntil(isOver, withinMs, 'the end of the rollout');
    return view();
  };
  const versions = (): (number | undefined)[] =>
    cluster.agents.map((agent) => {
      const outcome = cluster.ask(asked, { type: 'agent', agent, consistency: 'leader' });
      return outcome.ok ? (outcome.result as AgentView).version : undefined;
    });
  return { cluster, world, asked, upgrade, view, over, versions };
}

describe('a new version of the code', () => {
  test('a rollout does not cancel the moves that an applied plan has yet to begin', () => {
    const { cluster, world, upgrade, over, versions } = begin('upgrade beside a plan', {
      settings: { drainMovesMax: 1 },
    });
    const { leader, agents, simulation } = cluster;
    const to = world.nodes.find((node) => agents.every((agent) => cluster.hostOf(agent) !== node)) ?? '';
    // The plan moves last the agent that the rollout takes first.
    const moves = agents.toReversed().map((agent) => ({ agent, to }));
    for (const node of world.nodes) world.host(node).disk.syncMsLeast = 20;
    expect(cluster.ask(leader, { type: 'applyPlan', version: simulation.ledger.index, moves }).ok).toBe(true);
    upgrade({});
    expect(over().rolloutEnd).toMatchObject({ outcome: 'complete' });
    expect(versions()).toEqual([2, 2, 2]);
    expect(agents.map((agent) => cluster.hostOf(agent))).toEqual([to, to, to]);
    // The rollout begins with the agents that have moved.
    const begun = world.reports.get(leader)?.filter(({ kind }) => kind === 'migrationBegun') ?? [];
    const isMove = begun.map(({ details }) => details['reason'] === 'as planned');
    expect(isMove.indexOf(false)).toBeLessThan(isMove.lastIndexOf(true));
    expect(isMove.filter((one) => !one)).toHaveLength(agents.length);
    cluster.finish();
  });

  test('a rollout upgrades one agent after the other, and no task is refused', () => {
    const { cluster, world, upgrade, view, over, versions } = begin('upgrade');
    const codes = cluster.refusals();
    expect(upgrade({})).toMatchObject({
      ok: true,
      result: { type: { rollout: { from: 1, to: 2, phase: 'forward' } } },
    });
    const seen = new Set<string>();
    while (view().rollout !== undefined) {
      const counts = view().rollout?.counts ?? {};
      expect((counts.upgrading ?? 0) + (counts.settling ?? 0)).toBeLessThanOrEqual(1);
      for (const progress of Object.keys(counts)) seen.add(progress);
      world.runFor(7);
    }
    expect([...seen].sort()).toEqual(['pending', 'settling', 'upgraded', 'upgrading']);
    expect(over()).toMatchObject({ version: 2, previous: 1, rolloutEnd: { outcome: 'complete' } });
    expect(versions()).toEqual([2, 2, 2]);
    expect(codes).toEqual([]);
    cluster.progress(20, 10_000);
    cluster.finish();
  });

  test('an upgrade that settles between the chunks of its first task leaves the state whole', () => {
    const cluster = new Cluster('chunks', { nodes: 3, settings: { stateChunkBytes: 2 } }, { agents: 1 }).begin();
    const { world } = cluster;
    const host = world.nodes.find((node) => node !== cluster.leader) ?? '';
    cluster.ask(cluster.leader, { type: 'migrate', agent: 'counter', target: host });
    cluster.progress(2, 10_000);
    // The leader waits for the end of a first task only if it hears of that task.
    const send = world.network.send.bind(world.network);
    vi.spyOn(world.network, 'send').mockImplementation((...frame) => void (frame[3] === 'refusing' || send(...frame)));
    let stage: 'old' | 'started' | 'sending' = 'old';
    world.watch({
      happened(_node, { type }) {
        if (type === 'agentStarted') stage = 'started';
        if (type === 'stateChunk' && stage === 'started') stage = 'sending';
      },
    });
    cluster.ask(cluster.leader, { type: 'upgrade', agentType, source: sourceOf(good), settleMs: 200 });
    world.runUntil(() => stage === 'sending', 10_000, 'a chunk of the first task');
    // The host then finds the leader's entry among the events that have waited.
    expect(cluster.hostOf('counter')).toBe(host);
    world.host(host).pause();
    world.runFor(400);
    world.host(host).resume();
    cluster.progress(2, 10_000);
    cluster.finish();
  });

  test.each(['start', 'migrate'] as const)(
    'a version that is broken at its %s leaves the agents as they were',
    (breaks) => {
      const { cluster, upgrade, over, versions } = begin(`broken ${breaks}`);
      upgrade({ breaks });
      expect(over()).toMatchObject({
        version: 1,
        rolloutEnd: { outcome: 'rolledBack', reason: expect.stringMatching(/broken/), stays: [] },
      });
      expect(versions()).toEqual([1, 1, 1]);
      cluster.progress(20, 20_000);
      cluster.finish();
    },
  );

  test('a version that crashes on tasks is rolled back, with its completed work', () => {
    const { cluster, world, upgrade, over, versions } = begin('broken later');
    const back: unknown[] = [];
    world.watch({ did: (_node, effect) => void (effect.type === 'startAgent' && back.push(effect.change?.newer)) });
    upgrade({ breaks: 'later' }, { settleMs: 20_000, maxFailures: 0 } as Partial<Operation>);
    expect(over()).toMatchObject({
      version: 1,
      rolloutEnd: { outcome: 'rolledBack', failed: expect.any(String), stays: [] },
    });
    expect(back.filter((newer) => newer !== undefined).length).toBeGreaterThan(0);
    expect(versions()).toEqual([1, 1, 1]);
    cluster.progress(20, 20_000);
    cluster.finish();
  });

  test('a version that refuses every task is rolled back after three of them, with the reason', () => {
    const { cluster, upgrade, over, versions } = begin('refuses');
    upgrade({ breaks: 'refuses' }, { settleMs: 20_000 } as Partial<Operation>);
    expect(over()).toMatchObject({
      version: 1,
      rolloutEnd: {
        outcome: 'rolledBack',
        reason: 'it did no task in 3 tries: it takes no task',
        stays: [],
      },
    });
    expect(versions()).toEqual([1, 1, 1]);
    cluster.progress(20, 20_000);
    cluster.finish();
  });

  test('a version that refuses fewer tasks is rolled back as well, and holds without tasks', () => {
    const { cluster, world, upgrade, over, view, versions } = begin('refuses few');
    cluster.workload.stop();
    world.runUntil(() => cluster.workload.isDrained, 20_000, 'an answer to every task');
    upgrade({ breaks: 'refuses' }, { settleMs: 2_000 } as Partial<Operation>);
    world.runUntil(() => view().rollout?.counts.upgraded === 2, 60_000, 'two that hold');
    const last = cluster.agents[versions().indexOf(1)] ?? '';
    world.runUntil(() => versions().every((version) => version === 2), 20_000, 'the last one');
    const payload = new TextEncoder().encode('{"serial":9000001}');
    const asked = { type: 'task', agent: last, task: 'late', payload, ttlMs: 2_000 } as const;
    expect(cluster.ask(cluster.leader, asked)).toMatchObject({ ok: false, error: { code: 'taskFailed' } });
    expect(over().rolloutEnd).toMatchObject({
      outcome: 'rolledBack',
      failed: last,
      reason: 'it did no task in one try: it takes no task',
    });
    expect(versions()).toEqual([1, 1, 1]);
    cluster.finish();
  });

  test('a version that completes no task is rolled back, also under another leader', () => {
    const { cluster, world, upgrade, over, view, versions } = begin('hangs');
    upgrade({ breaks: 'hangs' }, { settleMs: 2_000, maxFailures: 2 } as Partial<Operation>);
    world.runUntil(() => view().rollout?.counts.settling === 1, 20_000, 'the first upgraded agent');
    const { leader } = cluster;
    for (const next of [leader, world.nodes.find((node) => node !== leader) ?? '']) {
      if (next !== leader) cluster.ask(leader, { type: 'lead', node: next });
      world.runUntil(() => cluster.leader === next, 5_000, 'its leadership');
      world.runFor(3_000);
      expect(view().rollout).toMatchObject({ counts: { settling: 1, pending: 2 } });
      const told = view().rollout?.agents.find(({ progress }) => progress === 'settling');
      expect(told?.reason).toMatch(/^it waits for task "task-\d+" to end$/);
    }
    expect(over()).toMatchObject({
      version: 1,
      rolloutEnd: { outcome: 'rolledBack', reason: expect.stringMatching(/did not answer task/), stays: [] },
    });
    expect(versions()).toEqual([1, 1, 1]);
    cluster.progress(20, 20_000);
    cluster.finish();
  });

  test('a version holds once its first task has completed, however long that takes', () => {
    const { cluster, world, upgrade, over, view } = begin('long task');
    cluster.workload.stop();
    world.runUntil(() => cluster.workload.isDrained, 20_000, 'an answer to every task');
    upgrade({}, { settleMs: 1_000 } as Partial<Operation>);
    world.runUntil(() => view().rollout?.counts.settling === 1, 20_000, 'the first upgraded agent');
    const [first] = view().rollout?.agents.filter(({ progress }) => progress === 'settling') ?? [];
    const { agent = '' } = first ?? {};
    const { node = '', epoch = 0 } = world.instances().find((one) => one.agent === agent) ?? {};
    world.host(node).runner?.slow(agent, epoch, 5_000);
    const payload = new TextEncoder().encode('{"serial":9000001}');
    const asked = world.request(cluster.leader, { type: 'task', agent, task: 'long', payload, ttlMs: 20_000 });
    world.runFor(3_000);
    expect(asked.state).toBe('waiting');
    expect(view().rollout?.agents).toContainEqual({ ...first, reason: 'it waits for task "long" to end' });
    expect(over()).toMatchObject({ version: 2, rolloutEnd: { outcome: 'complete' } });
    expect(asked.outcome).toMatchObject({ ok: true });
  });

  test('a version that never starts is rolled back before a second agent gets it', () => {
    const { cluster, world, upgrade, over, versions } = begin('stalls');
    upgrade({ breaks: 'stalls' });
    world.runFor(10_000);
    expect(versions().filter((version) => version === 2)).toHaveLength(1);
    expect(over()).toMatchObject({
      version: 1,
      rolloutEnd: { outcome: 'rolledBack', reason: 'it did not start in time', stays: [] },
    });
    expect(versions()).toEqual([1, 1, 1]);
    cluster.progress(20, 20_000);
  });

  test.each([1, 3])('a version that never starts is rolled back although its first host dies: %d agents', (agents) => {
    const cluster = new Cluster('dies', {}, { agents, clients: 0 }).begin();
    const { world, leader } = cluster;
    const [first = ''] = cluster.agents;
    const host = world.nodes.find((node) => node !== leader) ?? '';
    cluster.ask(leader, { type: 'migrate', agent: first, target: host });
    cluster.ask(leader, { type: 'upgrade', agentType, source: sourceOf({ ...good, breaks: 'stalls' }) });
    world.runFor(1_000);
    world.crash(host);
    const waitedMs = world.runUntil(() => cluster.simulation.ledger.rollouts.size === 0, 60_000, 'the end');
    expect(cluster.ask(leader, { type: 'agentType', agentType })).toMatchObject({
      result: { rolloutEnd: { outcome: 'rolledBack', failed: first, reason: 'it did not start in time' } },
    });
    expect(waitedMs).toBeLessThan(20_000);
  });

  test.each(['same', 'new'])('a version that has started stays if the next host starts nothing: %s leader', (kind) => {
    const cluster = new Cluster('next host', {}, { agents: 1, clients: 0 });
    let [isStalling, stalled] = [false, ''];
    cluster.loseEvents((event, node) => isStalling && event.type === 'agentStarted' && (stalled ||= node) === node);
    const { world, leader } = cluster.begin();
    const host = world.nodes.find((node) => node !== leader) ?? '';
    cluster.ask(leader, { type: 'migrate', agent: 'counter', target: host });
    cluster.ask(leader, { type: 'upgrade', agentType, source: sourceOf(good) });
    world.runFor(1_000);
    isStalling = true;
    world.crash(host);
    world.runUntil(() => stalled !== '', 5_000, 'the next start');
    const next = world.running.find((node) => node !== leader) ?? '';
    if (kind === 'new') cluster.ask(leader, { type: 'lead', node: next });
    world.runUntil(() => cluster.simulation.ledger.rollouts.size === 0, 60_000, 'the end');
    expect(cluster.ask(cluster.leader, { type: 'agentType', agentType })).toMatchObject({
      result: { rolloutEnd: { outcome: 'complete' } },
    });
  });

  test('a version without a way back stays where it has worked, and is reported', () => {
    const { cluster, upgrade, over, versions } = begin('no way back');
    upgrade({ breaks: 'later', reverses: false }, { settleMs: 20_000, maxFailures: 0 } as Partial<Operation>);
    const { rolloutEnd } = over();
    expect(rolloutEnd).toMatchObject({ outcome: 'rolledBack' });
    expect(rolloutEnd?.stays).toMatchObject([
      { agent: rolloutEnd?.failed, reason: expect.stringMatching(/no way back/) },
    ]);
    expect(versions().filter((version) => version === 2)).toHaveLength(1);
    cluster.progress(20, 20_000);
  });

  test('a version without a way back is retried for an agent that did not answer in the previous one', () => {
    const { cluster, world, asked, upgrade, view, over, versions } = begin('away on its way back');
    upgrade({ reverses: false }, { settleMs: 20_000 } as Partial<Operation>);
    world.runUntil(() => versions().includes(2), 20_000, 'the first upgraded agent');
    const agent = cluster.agents[versions().indexOf(2)] ?? '';
    const outcome = cluster.ask(asked, { type: 'agent', agent, consistency: 'leader' });
    const { holders = [] } = outcome.ok ? (outcome.result as AgentView) : {};
    const down = holders.filter((replica) => replica !== asked).slice(0, 2);
    expect(down).toHaveLength(2);
    let isPlaced = false;
    world.watch({
      reported(_node, { kind, details }) {
        if (isPlaced || kind !== 'agentPlaced' || details['agent'] !== agent || details['version'] !== 1) return;
        isPlaced = true;
        for (const each of down) world.crash(each);
      },
    });
    cluster.ask(asked, { type: 'cancelUpgrade', agentType });
    expect(over(150_000)).toMatchObject({ rolloutEnd: { outcome: 'rolledBack' } });
    expect(isPlaced).toBe(true);
    expect(view().rolloutEnd?.left?.map((left) => left.agent)).toContain(agent);
    for (const each of down) world.restart(each);
    cluster.progress(20, 60_000);
    expect(versions()[cluster.agents.indexOf(agent)]).toBe(2);
    cluster.finish();
  });

  test('an operator can roll a version back, and roll it out again', () => {
    const { cluster, world, upgrade, over, versions } = begin('cancelled');
    upgrade({}, { settleMs: 2_000 } as Partial<Operation>);
    world.runUntil(() => versions().includes(2), 20_000, 'the first upgraded agent');
    cluster.progress(10, 10_000);
    const [node = ''] = world.nodes;
    expect(cluster.ask(node, { type: 'cancelUpgrade', agentType })).toMatchObject({ ok: true });
    expect(over()).toMatchObject({
      rolloutEnd: { outcome: 'rolledBack', reason: 'an operator cancelled it', stays: [] },
    });
    expect(versions()).toEqual([1, 1, 1]);
    upgrade({});
    expect(over()).toMatchObject({ version: 3, rolloutEnd: { outcome: 'complete' } });
    cluster.finish();
  });

  test('the next leader continues a rollout', () => {
    const { cluster, world, upgrade, over, versions } = begin('leader lost');
    upgrade({}, { settleMs: 1_000 } as Partial<Operation>);
    world.runUntil(() => versions().includes(2), 20_000, 'the first upgraded agent');
    const { leader } = cluster;
    world.crash(leader, 'noticed');
    world.runFor(2_000);
    world.restart(leader);
    expect(over()).toMatchObject({ version: 2, rolloutEnd: { outcome: 'complete' } });
    expect(versions()).toEqual([2, 2, 2]);
    cluster.finish();
  });

  test('a rollout ends without an agent that cannot be recovered, which keeps its version', () => {
    const { cluster, world, asked, upgrade, view, over, versions } = begin('one is lost');
    const seen = (agent: string): AgentView => {
      const outcome = cluster.ask(asked, { type: 'agent', agent, consistency: 'leader' });
      if (!outcome.ok) throw world.failure(outcome.error.message);
      return outcome.result as AgentView;
    };
    const idle = (agent: string): string[] =>
      seen(agent).holders.filter((replica) => replica !== cluster.leader && replica !== asked);
    const lost = cluster.agents.find((agent) => idle(agent).length >= 2) ?? '';
    const down = idle(lost).slice(0, 2);
    for (const each of down) world.crash(each);
    world.runFor(20_000);
    const stuck = cluster.agents.filter((agent) => seen(agent).stuck !== undefined);
    expect(stuck).toContain(lost);
    expect(upgrade({})).toMatchObject({ ok: true });
    expect(over(150_000).rolloutEnd).toMatchObject({ outcome: 'complete' });
    expect(view().rolloutEnd?.left?.map(({ agent }) => agent)).toEqual(stuck);
    expect(view().rolloutEnd?.left?.[0]?.reason).toBe('most of its holders are missing');
    expect(versions()).toEqual(cluster.agents.map((agent) => (stuck.includes(agent) ? 1 : 2)));
    for (const each of down) world.restart(each);
    cluster.finish();
  });

  test('a rollout ends without an agent whose only possible host the leader does not hear', () => {
    const cluster = new Cluster('silent host', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const host = world.nodes.findLast((node) => node !== leader) ?? '';
    const affinities = [{ kind: 'node', to: host, weight: 100, required: true } as const];
    cluster.ask(leader, deployment('bound', { constraints: { affinities } }));
    world.runFor(3_000);
    world.cut(host, leader);
    world.cut(leader, host);
    world.runFor(8_000);
    cluster.ask(leader, { type: 'upgrade', agentType, source: sourceOf(good), settleMs: 1 });
    world.runUntil(() => cluster.simulation.ledger.rollouts.size === 0, 45_000, 'the end of the rollout');
    expect(cluster.ask(leader, { type: 'agentType', agentType })).toMatchObject({
      result: { rolloutEnd: { outcome: 'complete', left: [{ agent: 'bound' }] } },
    });
    world.heal();
    const answer = cluster.ask(leader, { type: 'state', agent: 'bound', ttlMs: 10_000 });
    expect(answer).toMatchObject({ ok: true });
  });

  test.each(['busy', 'idle'])('a rollout neither settles nor waits for ever on a silent host: %s agent', (kind) => {
    const cluster = new Cluster('silent host', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const host = world.nodes.findLast((node) => node !== leader) ?? '';
    const affinities = [{ kind: 'node', to: host, weight: 100, required: true } as const];
    cluster.ask(leader, { type: 'delete', agent: 'counter' });
    cluster.ask(leader, deployment('bound', { constraints: { affinities } }));
    world.runFor(3_000);
    cluster.ask(leader, { type: 'upgrade', agentType, source: sourceOf({ ...good, breaks: 'hangs' }) });
    world.runFor(500);
    const payload = new TextEncoder().encode('{"serial":9000001}');
    if (kind === 'busy') world.request(leader, { type: 'task', agent: 'bound', task: 'long', payload, ttlMs: 20_000 });
    world.runFor(1_500);
    world.cut(host, leader);
    world.cut(leader, host);
    const waitedMs = world.runUntil(() => cluster.simulation.ledger.rollouts.size === 0, 120_000, 'the end');
    expect(cluster.ask(leader, { type: 'agentType', agentType })).toMatchObject({
      result: { rolloutEnd: { left: [{ agent: 'bound' }] } },
    });
    expect(waitedMs).toBeLessThan(40_000);
  });

  test('an agent that is recovered while it is watched keeps the new version', () => {
    const { cluster, world, upgrade, over, versions } = begin('host lost');
    upgrade({}, { settleMs: 3_000 } as Partial<Operation>);
    world.runUntil(() => versions().includes(2), 20_000, 'the first upgraded agent');
    const agent = cluster.agents[versions().indexOf(2)] ?? '';
    const host = cluster.hostOf(agent);
    world.crash(host, 'noticed');
    world.runUntil(() => world.instances().some((one) => one.agent === agent), 30_000, 'its recovery');
    expect(versions()[cluster.agents.indexOf(agent)]).toBe(2);
    world.restart(host);
    expect(over()).toMatchObject({ rolloutEnd: { outcome: 'complete' } });
    cluster.finish();
  });

  test('a rollout does not wait because the versions before it could not be prepared', () => {
    const cluster = new Cluster('again', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const { runner } = world.host(cluster.hostOf('counter'));
    const count = (kind: string): number => world.reports.get(leader)?.filter((one) => one.kind === kind).length ?? 0;
    if (runner !== undefined) runner.isFull = true;
    for (const serial of [1, 2, 3]) {
      const begun = count('migrationBegun');
      cluster.ask(leader, { type: 'upgrade', agentType, source: sourceOf({ ...good, serial }) });
      world.runUntil(() => count('migrationBegun') > begun, 500, 'the first preparation');
      world.runUntil(() => count('rolloutEnded') === serial, 30_000, 'the rollback');
    }
  });

  test('a new version repairs an agent in a crash loop, for which nothing could be prepared', () => {
    const { cluster, world, upgrade, over, versions } = begin('mended');
    const [agent = ''] = cluster.agents;
    let isFixed = false;
    const crash = (): void => {
      for (const { node, agent: id, epoch } of world.instances()) {
        const placed = cluster.simulation.ledger.placement(id, epoch);
        if (id === agent && placed?.version === 1) world.host(node).failAgent(agent, epoch, 'it crashed again');
      }
      if (!isFixed) world.timeline.after(5, crash);
    };
    crash();
    world.runFor(1_500);
    upgrade({});
    expect(over(90_000)).toMatchObject({ rolloutEnd: { outcome: 'complete' } });
    isFixed = true;
    expect(versions()).toEqual([2, 2, 2]);
    cluster.progress(10, 20_000, agent);
    cluster.finish();
  });
});

describe('an agent that cannot start, while the others take longer to settle than a rollout waits for an answer', () => {
  const quickReturn = { type: 'upgrade', agentType, previous: true, settleMs: 100, maxFailures: 1 } as const;

  /** Begins to roll out version 2. The first agent fails each start in these versions, further `failing` ones in version 1. */
  function rollOutBeside(seed: string, failingVersions: readonly number[], failing = 1, settleMs = 6_000) {
    const scene = begin(seed, { settings: { rolloutPatienceMs: settleMs / 3 } });
    const { cluster, world, upgrade, over } = scene;
    const agents = cluster.agents.slice(0, failing);
    const fails = new Set(failingVersions);
    const givenUp = new Set<unknown>();
    const left = new Set<unknown>();
    world.watch({
      did(node, effect) {
        if (effect.type !== 'startAgent' || !agents.includes(effect.agent) || !fails.has(effect.version ?? 1)) return;
        if (effect.agent !== agents[0] && effect.version === 2) return;
        world.timeline.after(0, () => world.host(node).failAgent(effect.agent, effect.epoch, 'it cannot start'));
      },
      reported(_node, { kind, text, details }) {
        if (kind === 'agentPlaced' && text.includes('gave it up')) givenUp.add(details['agent']);
        if (kind === 'rolloutLeft') left.add(details['agent']);
      },
    });
    for (const { node, agent, epoch } of world.instances())
      if (agents.includes(agent)) world.host(node).failAgent(agent, epoch, 'it crashed');
    world.runUntil(() => givenUp.size === failing, 30_000, 'the hosts giving up');
    upgrade({}, { settleMs });
    const end = () => {
      const { rolloutEnd } = over();
      fails.clear();
      return rolloutEnd;
    };
    return { ...scene, agent: agents[0] ?? '', fails, left, end };
  }

  test.each(['stays up', 'crashes'])('it still gets the version that repairs it, if its host %s', (fate) => {
    const { cluster, world, asked, agent, end, versions } = rollOutBeside('repaired', [1]);
    const host = (): string => cluster.simulation.ledger.agents.get(agent)?.placement?.host ?? '';
    world.runFor(2_500);
    // The leader must stay: a new one would count the time anew.
    world.runUntil(() => host() !== cluster.leader && host() !== asked, 8_000, 'a host that may crash');
    if (fate === 'crashes') world.crash(host());
    const rolloutEnd = end();
    expect(rolloutEnd).toMatchObject({ outcome: 'complete' });
    expect(rolloutEnd?.left).toBeUndefined();
    expect(versions()).toEqual([2, 2, 2]);
    cluster.progress(10, 20_000, agent);
    cluster.finish();
  });

  test('it does not take the others back if it cannot start in the new version either', () => {
    const { cluster, agent, end, versions } = rollOutBeside('beyond repair', [1, 2]);
    expect(end()).toMatchObject({
      outcome: 'complete',
      left: [{ agent, reason: expect.stringMatching(/^it keeps failing: .*it cannot start/) }],
    });
    expect(versions()).toEqual([2, 2, 2]);
    cluster.finish();
  });

  test('it does not take the others back under a new leader, once the rollout has left it', () => {
    const { cluster, world, asked, agent, left, end, versions } = rollOutBeside('new leader', [1, 2], 2, 24_000);
    world.runUntil(() => left.has(agent), 60_000, 'the end of the try');
    expect(cluster.ask(asked, { type: 'lead', node: asked })).toMatchObject({ ok: true });
    expect(end()).toMatchObject({ outcome: 'complete', left: [{ agent }] });
    expect(versions()).toEqual([2, 2, 2]);
    cluster.finish();
  });

  test('it does not undo a quick return of the others to the earlier version', () => {
    const { cluster, asked, agent, fails, end, versions } = rollOutBeside('quick return', [1, 2], 1, 24_000);
    end();
    fails.add(1).add(2);
    expect(cluster.ask(asked, quickReturn)).toMatchObject({ ok: true });
    expect(end()).toMatchObject({ to: 1, outcome: 'complete', left: [{ agent }] });
    expect(versions()).toEqual([1, 1, 1]);
    cluster.finish();
  });

  /** All agents work in version 2. Then the first one fails each start, until `repair` is called. */
  function failAfterUpgrade(seed: string) {
    const scene = begin(seed);
    const { cluster, world, upgrade, over } = scene;
    const [agent = ''] = cluster.agents;
    upgrade({});
    over();
    let isFailing = true;
    let isLooping = false;
    world.watch({
      did(node, effect) {
        if (effect.type !== 'startAgent' || effect.agent !== agent || !isFailing) return;
        world.timeline.after(0, () => world.host(node).failAgent(agent, effect.epoch, 'it cannot start'));
      },
      reported: (_node, { kind }) => void (isLooping ||= kind === 'agentCrashLooping'),
    });
    for (const each of world.instances())
      if (each.agent === agent) world.host(each.node).failAgent(agent, each.epoch, 'it crashed');
    world.runUntil(() => isLooping, 30_000, 'a crash loop');
    const repair = (): void => {
      isFailing = false;
    };
    return { ...scene, agent, repair };
  }

  test('it does not undo that return either if its crash loop has only just begun', () => {
    const { cluster, asked, agent, over, versions, repair } = failAfterUpgrade('young crash loop');
    expect(cluster.ask(asked, quickReturn)).toMatchObject({ ok: true });
    expect(over().rolloutEnd).toMatchObject({ to: 1, outcome: 'complete', left: [{ agent }] });
    expect(versions()).toEqual([1, 1, 1]);
    repair();
    cluster.finish();
  });

  test('it does not undo that return either if a plan is proposed when the return begins', () => {
    const { cluster, world, agent, over, versions, repair } = failAfterUpgrade('return beside a plan');
    const { leader, agents } = cluster;
    // The plan follows the return in the log, but is committed later. It is outdated, so it moves nothing.
    const plan: Operation = { type: 'applyPlan', version: 1, moves: [{ agent: agents[1] ?? '', to: leader }] };
    for (const node of world.nodes) world.host(node).disk.syncMsLeast = 20;
    let isSent = false;
    world.watch({
      sent(_node, _cluster, { type, body }) {
        isSent ||=
          type === 'appendRequest' && body.entries.some(({ data }) => fromBytes(data).includes('rolloutBegin'));
      },
    });
    world.request(leader, quickReturn);
    world.runUntil(() => isSent, 1_000, 'the proposal of the return');
    world.runFor(5);
    expect(cluster.ask(leader, plan)).toMatchObject({ error: { code: 'planOutdated' } });
    expect(over().rolloutEnd).toMatchObject({ to: 1, outcome: 'complete', left: [{ agent }] });
    expect(versions()).toEqual([1, 1, 1]);
    repair();
    cluster.finish();
  });

  test('its state can still be converted back after it has failed through a return, an upgrade and a return', () => {
    const { cluster, asked, agent, upgrade, over, versions, repair } = failAfterUpgrade('to and fro');
    const goBack = (): void => {
      cluster.ask(asked, quickReturn);
      expect(over().rolloutEnd).toMatchObject({ to: 1, outcome: 'complete', left: [{ agent }] });
    };
    goBack();
    upgrade({ serial: 2 }, { settleMs: 40_000 } as Partial<Operation>);
    expect(over(200_000).rolloutEnd).toMatchObject({ to: 3, outcome: 'complete', left: [{ agent }] });
    goBack();
    repair();
    cluster.progress(10, 120_000, agent);
    expect(versions()).toEqual([1, 1, 1]);
    cluster.finish();
  });

  test('it gets its old version again if the rollout is cancelled at the end of that attempt', () => {
    // A first run with the same seed finds the moment at which the leader gives the agent up.
    const rehearsal = rollOutBeside('cancelled', [1, 2], 2);
    let leftMs = 0;
    rehearsal.world.watch({
      sent(_node, _cluster, { type, body }) {
        if (type === 'appendRequest' && body.entries.some(({ data }) => fromBytes(data).includes('rolloutLeave')))
          leftMs ||= rehearsal.world.nowMs;
      },
    });
    rehearsal.world.runUntil(() => leftMs > 0, 30_000, 'the end of the try');
    const { cluster, world, end, versions } = rollOutBeside('cancelled', [1, 2], 2);
    world.runFor(leftMs - world.nowMs - 0.4);
    const cancel = world.request(cluster.leader, { type: 'cancelUpgrade', agentType });
    // The first appends are lost, so the leader applies both entries at once.
    const send = world.network.send.bind(world.network);
    const lossy = vi.spyOn(world.network, 'send');
    lossy.mockImplementation((...frame) => void (frame[3] === 'appendRequest' || send(...frame)));
    world.runFor(5);
    lossy.mockRestore();
    expect(end()).toMatchObject({ outcome: 'rolledBack', stays: [] });
    expect(cancel.outcome).toMatchObject({ ok: true });
    cluster.finish();
    expect(versions()).toEqual([1, 1, 1]);
  });

  test('it gets its old version again if the rollout is cancelled after that attempt', () => {
    const { cluster, world, agent, left, end, versions } = rollOutBeside('cancelled', [1, 2], 2);
    world.runUntil(() => left.has(agent), 30_000, 'the end of the try');
    expect(cluster.ask(cluster.leader, { type: 'cancelUpgrade', agentType })).toMatchObject({ ok: true });
    expect(end()).toMatchObject({ outcome: 'rolledBack', stays: [] });
    expect(versions()).toEqual([1, 1, 1]);
    cluster.finish();
  });
});
