import { describe, expect, test } from 'vitest';
import { instanceName } from '../../../../node/agents/model/branch.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { keys } from '../../../../node/kernel/log/records.ts';
import type { MessageOf } from '../../../../node/kernel/wire/message.ts';
import { BranchRecord } from '../../../../node/kernel/wire/messages.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import {
  type AutonomousClients,
  BranchAcknowledged,
  expectAutonomy,
} from '../../../../sim/workloads/branches/checkers.ts';
import type { Tallies } from '../../../../sim/workloads/branches/tallies.ts';
import { branchesWorkload } from '../../../../sim/workloads/branches/workload.ts';
import type { Losses } from '../../../../sim/world/oracle/losses.ts';
import { bytes, changeOf, message, received, resultOf } from '../../invariants/planted.ts';

describe('anytime-branch', () => {
  const key = instanceName({ agent: 'a', branch: 'b1' });

  function scene() {
    let nowMs = 1_000;
    const lost = new Set<string>();
    const losses = { isLost: (node: string) => lost.has(node) } as Losses;
    const checker = new BranchAcknowledged(() => nowMs, losses);
    const record = (number: number, host: string, keepers: string[]) => {
      const parts = { agent: 'a', branch: 'b1', created: 1, baseEpoch: 5, baseSequence: 3, baseChecksum: 1 };
      const more = { baseState: bytes(''), number, host, keepers, sinceMs: 1, untilMs: 0 };
      return { key: keys.branch(key), value: BranchRecord.encode({ ...parts, ...more }) };
    };
    return {
      checker,
      lost,
      later: (ms: number) => (nowMs += ms),
      keep: (node: string, number: number, host: string, keepers: string[]) =>
        checker.durable(node, [record(number, host, keepers)]),
      step: (node: string, number: number, task: string) =>
        checker.replicaChanged(node, changeOf(key, number, number, 4, { results: [resultOf(task, 4)] })),
      answer: (node: string, number: number, more: Partial<MessageOf<'taskAnswer'>> = {}) =>
        checker.sent(node, 'c', message('taskAnswer', { branch: 'b1', number, ...more })),
    };
  }

  test('a branch may answer what all its keepers have, and refuse anything', () => {
    const { keep, step, answer } = scene();
    for (const node of ['n1', 'n2']) keep(node, 7, 'n1', ['n1', 'n2']);
    for (const node of ['n1', 'n2']) step(node, 7, 't');
    answer('n1', 7);
    answer('n1', 9, { refusal: 'agentNotReady' });
  });

  test('an answer that a keeper lacks is a violation', () => {
    const { keep, step, answer } = scene();
    for (const node of ['n1', 'n2']) keep(node, 7, 'n1', ['n1', 'n2']);
    step('n1', 7, 't');
    expect(() => answer('n1', 7)).toThrow('n1 answered t of a~b1, which n2 does not have');
  });

  test('what a keeper stored under another number does not count before its first step of this one', () => {
    const { keep, step, answer } = scene();
    keep('n1', 7, 'n1', ['n1']);
    step('n1', 7, 't');
    keep('n2', 9, 'n2', ['n2', 'n1']);
    step('n2', 9, 't');
    expect(() => answer('n2', 9)).toThrow('which n1 does not have');
    step('n1', 9, 'other');
    answer('n2', 9);
  });

  test('an answer under the number of another host is a violation', () => {
    const { keep, step, answer } = scene();
    keep('n1', 7, 'n1', ['n1']);
    step('n1', 7, 't');
    expect(() => answer('n2', 7)).toThrow('n2 answered t of a under number 7, which is not its');
  });

  test('one number with two hosts or different keepers is a violation', () => {
    const { keep } = scene();
    keep('n1', 7, 'n1', ['n1', 'n2']);
    keep('n2', 7, 'n1', ['n1', 'n2']);
    expect(() => keep('n2', 7, 'n2', ['n1', 'n2'])).toThrow('a~b1 has number 7 twice');
    expect(() => keep('n2', 7, 'n1', ['n1'])).toThrow('a~b1 has number 7 twice');
  });

  test('a provisional answer of a node that hears the present leader is a violation', () => {
    const { checker, keep, step, answer, later } = scene();
    keep('n1', 7, 'n1', ['n1']);
    step('n1', 7, 't');
    checker.happened('n1', received('n2', message('appendRequest', { term: 4 })));
    answer('n1', 7);
    later(1);
    expect(() => answer('n1', 7)).toThrow('n1 answered t of a provisionally, and hears a leader');
    later(500);
    answer('n1', 7);
    checker.happened('n3', received('n2', message('appendRequest', { term: 5 })));
    checker.happened('n1', received('n2', message('appendRequest', { term: 4 })));
    answer('n1', 7);
  });

  test('a node in a newer term than its leader may answer provisionally', () => {
    const { checker, keep, step, answer, later } = scene();
    keep('n1', 7, 'n1', ['n1']);
    step('n1', 7, 't');
    const inTerm = (term: number) => ({ key: keys.hardState, value: bytes(JSON.stringify({ term, vote: 'n1' })) });
    checker.happened('n1', received('n2', message('appendRequest', { term: 4 })));
    // The node had begun term 5 when the request came, and its disk was still writing it.
    checker.durable('n1', [inTerm(5)]);
    later(1);
    answer('n1', 7);
    checker.happened('n1', received('n2', message('appendRequest', { term: 5 })));
    later(1);
    expect(() => answer('n1', 7)).toThrow('n1 answered t of a provisionally, and hears a leader');
  });

  test('an answer that no disk has is a violation', () => {
    const { checker, keep, step } = scene();
    keep('n1', 7, 'n1', ['n1']);
    const operation: Operation = { type: 'task', agent: 'a', task: 't', payload: bytes(''), ttlMs: 1 };
    const result = { agent: 'a', task: 't', value: bytes('1'), provisional: true as const, branch: 'b1' };
    expect(() => checker.answered('n3', 'q', operation, { ok: true, result })).toThrow('n3 told that a~b1 did t');
    const error = { code: 'taskFailed', message: '', details: { provisional: true, branch: 'b1' } } as const;
    expect(() => checker.answered('n3', 'q', operation, { ok: false, error })).toThrow('n3 told that a~b1 did t');
    step('n1', 7, 't');
    checker.answered('n3', 'q', operation, { ok: true, result });
  });

  test('a branch may be lost with the disk of any of its keepers', () => {
    const { checker, keep, lost } = scene();
    keep('n1', 7, 'n1', ['n1', 'n2']);
    expect(checker.mayBeLost('a', 'b1')).toBe(false);
    lost.add('n2');
    expect([checker.mayBeLost('a', 'b1'), checker.mayBeLost('a', 'b2')]).toEqual([true, false]);
  });
});

describe('eventually-autonomous', () => {
  function cutOff(autonomyAfterMs: number, clientsOf = (tallies: Tallies): AutonomousClients => tallies): void {
    const tallies = { merging: 1, plain: 0, clients: 1, holders: 3, thinkMsMax: 1_000 };
    const workload = { agents: 1, clients: 1 };
    const simulation = new Simulation(
      calmPlan('alone', { nodes: 3, tallies, workload, settings: { autonomyAfterMs } }),
    );
    simulation.begin();
    expectAutonomy(
      simulation.world,
      simulation.losses,
      clientsOf(simulation.of(branchesWorkload).load as Tallies),
      8_000,
    );
  }

  test('a node that is cut off and begins no branch in time is a violation', () => {
    expect(() => cutOff(2_000)).not.toThrow();
    expect(() => cutOff(60_000)).toThrow('that a branch of tally answers');
  });

  test('the answer of a branch to another client counts when the probe gets none', () => {
    const starved = (tallies: Tallies): AutonomousClients => ({
      agents: tallies.agents,
      set entryNodes(nodes: readonly string[] | undefined) {
        tallies.entryNodes = nodes;
      },
      probe: () => {},
    });
    expect(() => cutOff(2_000, starved)).not.toThrow();
  });
});
