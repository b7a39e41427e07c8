import { describe, expect, test, vi } from 'vitest';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { Cluster } from '../../cluster.ts';

const agent = 'counter';

/** One agent that crashes at each start, for this time. With a longer `everyMs` its starts succeed first. */
function crashing(seed: string, forMs: number, everyMs = 5) {
  const cluster = new Cluster(seed, {}, { agents: 1 }).begin();
  const { world, leader } = cluster;
  cluster.progress(10, 10_000);
  const host = cluster.hostOf(agent);
  const [asked = ''] = world.nodes.filter((node) => node !== leader && node !== host);
  const crashUntil = (endMs: number): void => {
    for (const { node, epoch } of world.instances()) world.host(node).failAgent(agent, epoch, 'it crashed again');
    if (world.nowMs < endMs) world.timeline.after(everyMs, () => crashUntil(endMs));
  };
  crashUntil(world.nowMs + forMs);
  const view = (): AgentView => {
    const outcome = cluster.ask(asked, { type: 'agent', agent });
    if (!outcome.ok) throw world.failure(outcome.error.message);
    return outcome.result as AgentView;
  };
  return { cluster, world, view, crashUntil };
}

describe('an agent in a crash loop', () => {
  test('every node shows how often the agent failed, why, and when its next attempt is', () => {
    const { world, view } = crashing('loop', 5_000);
    world.runUntil(() => view().status === 'crash_looping', 5_000, 'the crash loop');
    const { crashLoop } = view();
    expect(crashLoop).toMatchObject({ reason: 'it crashed again' });
    expect(crashLoop?.failures).toBeGreaterThanOrEqual(3);
    expect(crashLoop?.nextMs).toBeGreaterThan(crashLoop?.sinceMs ?? 0);
    world.runFor(2_500);
    expect(view().crashLoop?.failures).toBeGreaterThan(crashLoop?.failures ?? 0);
  });

  test('the agent is restarted after growing pauses, and keeps new tasks meanwhile', () => {
    const { cluster, world } = crashing('kept', 3_000);
    const starts: number[] = [];
    world.watch({ did: (_node, { type }) => void (type === 'startAgent' && starts.push(world.nowMs)) });
    world.runFor(3_000);
    expect(starts.length).toBeLessThan(15);
    cluster.progress(20, 30_000, agent);
    cluster.finish();
  });

  test('the agent recovers by itself when a start holds', () => {
    const { cluster, world, view } = crashing('healed', 1_000);
    world.runUntil(() => view().status === 'crash_looping', 5_000, 'the crash loop');
    world.runUntil(() => view().status === 'active', 30_000, 'its end');
    expect(view().crashLoop).toBeUndefined();
    const told = [...world.reports.values()].flat().map(({ kind }) => kind);
    expect(told).toContain('agentHealed');
    cluster.finish();
  });

  test('an agent that has recovered begins with the shortest pause again', () => {
    const { world, view, crashUntil } = crashing('second loop', 30_000);
    world.runFor(30_000);
    world.runUntil(() => view().status === 'active', 60_000, 'the end of the first loop');
    const { epoch } = view();
    crashUntil(world.nowMs + 10_000);
    world.runUntil(() => view().crashLoop?.failures === 6, 10_000, 'the sixth failure');
    world.runUntil(() => view().epoch !== epoch, 1_000, 'the next placement');
  });

  test('the next attempt is that of the new host when the agent has lost its host during a pause', () => {
    const { cluster, world, view } = crashing('next try', 120_000, 300);
    const last = () => world.reports.get(cluster.leader)?.findLast(({ kind }) => kind === 'agentCrashLooping')?.details;
    const isPaused = (): boolean => Number(last()?.retryInMs) > 15_000 && view().host !== cluster.leader;
    world.runUntil(isPaused, 100_000, 'a long pause on a follower');
    const epoch = last()?.epoch;
    world.crash(view().host ?? '', 'noticed');
    world.runUntil(() => last()?.epoch !== epoch, 5_000, 'a failure on the next host');
    expect(last()?.retryInMs).toBeLessThan(2_000);
  });

  test('the next attempt is corrected when the leader hears late that the host has given up', () => {
    const { cluster, world } = crashing('late relinquish', 120_000);
    const lost = new Set<string>();
    const send = world.network.send.bind(world.network);
    const entries = () => (world.reports.get(cluster.leader) ?? []).filter(({ kind }) => kind === 'agentCrashLooping');
    const zero = () => entries().find(({ details }) => Number(details.failures) > 12 && details.retryInMs === 0);
    vi.spyOn(world.network, 'send').mockImplementation((...frame) => {
      const key = `${frame[0]} ${entries().at(-1)?.details.epoch}`;
      if (frame[3] === 'relinquish' && !lost.has(key)) lost.add(key);
      else send(...frame);
    });
    world.runUntil(() => zero() !== undefined, 100_000, 'a failure that is logged without a pause');
    const { failures } = zero()?.details ?? {};
    const isCorrected = () => entries().some(({ details }) => details.failures === failures && details.retryInMs !== 0);
    world.runUntil(isCorrected, 5_000, 'the pause in the log');
  });

  test('the pauses continue under the next leader', () => {
    const { cluster, world } = crashing('wait goes on', 120_000);
    const waits = (): Map<number, number> => {
      const found = new Map<number, number>();
      for (const { kind, details } of [...world.reports.values()].flat()) {
        if (kind === 'agentCrashLooping') found.set(Number(details.failures), Number(details.retryInMs));
      }
      return found;
    };
    const longest = (from: number): number => Math.max(0, ...[...waits()].map(([n, ms]) => (n > from ? ms : 0)));
    world.runUntil(() => longest(0) >= 3_900, 60_000, 'a long wait');
    const before = Math.max(...waits().keys());
    world.crash(cluster.leader, 'noticed');
    // The longest pause of a host itself is less than two seconds.
    world.runUntil(() => waits().has(before + 2), 60_000, 'two more failures');
    expect(longest(before)).toBeGreaterThan(3_900);
  });

  test('the next leader continues the count of failures', () => {
    const { cluster, world, view } = crashing('leader lost', 6_000);
    world.runUntil(() => view().status === 'crash_looping', 5_000, 'the crash loop');
    const before = view().crashLoop;
    const { leader } = cluster;
    world.crash(leader, 'noticed');
    world.runUntil(() => (view().crashLoop?.failures ?? 0) > (before?.failures ?? 0), 20_000, 'another failure');
    expect(view().crashLoop?.since).toBe(before?.since);
    world.restart(leader);
    world.runUntil(() => view().status === 'active', 60_000, 'its end');
    cluster.finish();
  });
});
