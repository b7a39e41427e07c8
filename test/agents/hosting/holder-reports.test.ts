import { describe, expect, test } from 'vitest';
import { HolderReports } from '../../../node/agents/hosting/holder-reports.ts';
import type { Instance } from '../../../node/agents/hosting/instance.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';

const hourMs = 3_600_000;

/** A host with ten agents in a cluster of so many members. `run` returns the number of agents in each report. */
function hostAmong(members: number) {
  const context = { nowMs: 0, random: () => 0.3 } as Context;
  const steps = Array.from({ length: 10 }, () => 0);
  const instances = steps.map((_, at) => ({
    assignment: { agent: `a${at}`, epoch: 1 },
    replication: { durableSequence: () => steps[at], holderSteps: () => [], stateBytes: 1 },
    handover: {},
    stateSize: { bytes: 1, bytesMax: 2 },
  })) as unknown as Instance[];
  const sent: number[] = [];
  const leader = { patience: () => 1, report: ({ agents }: { agents: unknown[] }) => void sent.push(agents.length) };
  const cluster = new Map(Array.from({ length: members }, (_, at) => [`n${at}`, {}]));
  const reports = new HolderReports(context, () => instances, leader, cluster);
  const run = (forMs: number): number[] => {
    for (const endMs = context.nowMs + forMs; context.nowMs < endMs; context.nowMs += 1_000) reports.tick();
    return sent.splice(0);
  };
  return { reports, steps, run };
}

describe('the reports of a host about holders', () => {
  test('a host of a small cluster reports every second, and repeats everything every 15 s', () => {
    const sent = hostAmong(5).run(60_000);
    expect([sent.length, sent.filter((agents) => agents === 10).length]).toEqual([60, 4]);
  });

  test.each([100, 1_000, 5_000])('%i idle hosts send their leader at most two reports a second', (members) => {
    const { run } = hostAmong(members);
    run(3 * hourMs);
    const sent = run(4 * hourMs);
    expect(sent.length).toBeGreaterThan(0);
    expect((members * sent.length) / (4 * 3_600)).toBeLessThanOrEqual(2);
  });

  test('a host of a large cluster reports a change at once, and repeats it soon in case it was lost', () => {
    const { run, steps } = hostAmong(5_000);
    run(3 * hourMs);
    steps[3] = 1;
    expect(run(1_000)).toEqual([1]);
    expect(run(15_000)[0]).toBe(1);
  });

  test('a new leader of a large cluster gets all reports, not from all hosts at once, and soon a second time', () => {
    const { run, reports } = hostAmong(1_000);
    run(hourMs);
    reports.onLeadershipChanged();
    expect(run(10_000)).toEqual([]);
    const [first, repeated] = run(40_000);
    expect([first, repeated]).toEqual([10, 10]);
  });
});
