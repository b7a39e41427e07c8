import { describe, expect, test } from 'vitest';
import type { Instance } from '../../../node/agents/hosting/instance.ts';
import { mayDropReplica, ReplicaCollector, ReplicaReports } from '../../../node/agents/hosting/replica-reports.ts';
import type { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';

const hourMs = 3_600_000;

/** A host with ten agents in a cluster of so many members. `run` returns the number of agents in each report. */
function hostAmong(members: number) {
  const context = { nowMs: 0, random: () => 0.3 } as Context;
  const steps = Array.from({ length: 10 }, () => 0);
  const instances = steps.map((_, at) => ({
    assignment: { agent: `a${at}`, epoch: 1 },
    replication: { durableSequence: () => steps[at], replicaSteps: () => [], stateBytes: 1, copyProgress: 0 },
    handover: {},
    stateSize: { bytes: 1, bytesMax: 2 },
  })) as unknown as Instance[];
  const sent: number[] = [];
  const leader = {
    timeoutScale: () => 1,
    report: ({ agents }: { agents: unknown[] }) => void sent.push(agents.length),
  };
  const cluster = new Map(Array.from({ length: members }, (_, at) => [`n${at}`, {}]));
  const reports = new ReplicaReports(context, () => instances, leader, cluster);
  const run = (forMs: number): number[] => {
    for (const endMs = context.nowMs + forMs; context.nowMs < endMs; context.nowMs += 1_000) reports.tick();
    return sent.splice(0);
  };
  return { reports, steps, run };
}

describe('the reports of a host about replicas', () => {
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

const placed = (epoch: number, holders: string[], host = 'n1') => ({ epoch, host, boot: 1, holders });
const record = (parts: object): AgentRecord =>
  ({
    id: 'a',
    placement: placed(9, ['n1', 'n2']),
    active: placed(9, ['n1', 'n2']),
    ...parts,
  }) as unknown as AgentRecord;
const loss = { index: 6, from: 'n1', epoch: 4, sequence: 20, missing: ['n3'], lost: 1 };
const kept = { epoch: 4, sequence: 20 };

describe('a node deletes the state of an agent', () => {
  test.each<[string, boolean, object, { epoch: number; sequence: number }]>([
    ['when a later epoch answers of which it is no holder', true, {}, kept],
    ['when it was prepared for a move that did not come about', true, {}, { epoch: 9, sequence: 3 }],
    ['and not while it is a holder', false, { active: placed(9, ['n1', 'n3']) }, kept],
    ['and not while another epoch is under way', false, { placement: placed(12, ['n1', 'n2']) }, kept],
    ['and not before it is placed again', false, { placement: undefined }, kept],
    ['and not while it is prepared for a move', false, { migration: { target: 'n3' } }, kept],
    ['and not what is of a later epoch than it knows of', false, {}, { epoch: 11, sequence: 1 }],
    ['and not before an agent that an operator let go on answers again', false, { loss: { ...loss, index: 10 } }, kept],
    ['when it was no more than what an operator went on from', true, { loss }, kept],
    ['and not what an operator gave up', false, { loss }, { epoch: 4, sequence: 21 }],
    ['when it came to it after an operator went on', true, { loss }, { epoch: 7, sequence: 21 }],
  ])('a node deletes a state %s', (_what, expected, parts, step) => {
    expect(mayDropReplica(record(parts), step, 'n3')).toBe(expected);
  });
});

describe('when a node deletes states', () => {
  /** A node with a log that ends at `lastIndex`, applied up to `index`. It holds one step of the agent. */
  function begin(index: number, lastIndex: number) {
    const log = { index, lastIndex };
    const context = { self: 'n3', nowMs: 0 } as Context;
    const gone: string[] = [];
    const step = { ...kept, sealedEpoch: 4 };
    const replicaStore = {
      agents: () => ['a'],
      stepOf: () => step,
      dropState: (agent: string) => void gone.push(agent),
    };
    const state = { agents: new Map([['a', record({})]]), raftIndex: index };
    const asState = state as unknown as ConstructorParameters<typeof ReplicaCollector>[1];
    const former = new ReplicaCollector(context, asState, replicaStore as unknown as ReplicaStore, () => log.lastIndex);
    const look = (now: Partial<typeof log>): string[] => {
      Object.assign(log, now);
      state.raftIndex = log.index;
      context.nowMs += 1_000;
      former.tick();
      return gone;
    };
    return { look, step };
  }

  test('a restarted node deletes nothing before it has applied its whole log', () => {
    const { look } = begin(3, 8);
    expect(look({})).toEqual([]);
    expect(look({ index: 7 })).toEqual([]);
    expect(look({ index: 8 })).toEqual(['a']);
  });

  test('a node deletes former states although its log keeps growing', () => {
    const { look } = begin(3, 8);
    expect(look({ index: 6, lastIndex: 10 })).toEqual([]);
    expect(look({ index: 11, lastIndex: 15 })).toEqual(['a']);
  });

  test('a node that accepted another step waits for the log entries up to then', () => {
    const { look, step } = begin(3, 8);
    expect(look({})).toEqual([]);
    step.sequence += 1;
    expect(look({ index: 9, lastIndex: 12 })).toEqual([]);
    step.sealedEpoch = 6;
    expect(look({ index: 13, lastIndex: 14 })).toEqual([]);
    expect(look({ index: 14, lastIndex: 20 })).toEqual(['a']);
  });
});
