import { expect, test } from 'vitest';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Outcome } from '../../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../../node/kernel/model/errors.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Marks } from '../../../../sim/marks/marks.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { Notes } from '../../../../sim/workloads/kv/notes.ts';
import { scriptedWorld } from '../../scripted-node.ts';

/** A node that gives this answer to every write, and carries it out or not. */
function write(answer: Outcome, isCarriedOut: boolean): void {
  const keys: string[] = [];
  const { world } = scriptedWorld(
    (event): Effect[] => {
      if (event.type !== 'request') return [];
      const { request, operation } = event;
      const reply = (outcome: Outcome): Effect[] => [{ type: 'reply', request, outcome }];
      if (operation.type !== 'kvPut')
        return reply({ ok: true, result: { keys: keys.map((key) => ({ key, index: 1, bytes: 0 })) } });
      if (isCarriedOut) keys.push(operation.key);
      return reply(answer);
    },
    { nodes: 1 },
  );
  const notes = new Notes(world);
  world.runFor(100);
  notes.begin(world.nowMs + 3_000);
  world.runFor(4_000);
  notes.judge(1_000);
}

const confirmed: Outcome = { ok: true, result: { key: 'k', index: 1 } };
const refused = refusal(errors.leaderUnknown({}));

test('what a node says about a write has to be true', () => {
  write(confirmed, true);
  write(refused, false);
  expect(() => write(confirmed, false)).toThrow('was confirmed and is not there');
  expect(() => write(refused, true)).toThrow('was refused and took effect');
});

test('a write with an unknown outcome may have taken effect or not', () => {
  const unknown = refusal(errors.outcomeUnknown({ what: 'write' }));
  write(unknown, true);
  write(unknown, false);
});

test.each([
  [{ noteBursts: 1 }, 2],
  [{}, undefined],
])('only a burst at a leader that was just cut off fills its windows to both followers (%j)', (bursts, hits) => {
  const plan = calmPlan('burst', { nodes: 3, faultsMs: 1_000, workload: { agents: 1, clients: 1 }, ...bursts });
  const simulation = new Simulation(plan);
  const { world, ledger } = simulation;
  const marks = new Marks(world);
  world.watch(marks);
  simulation.begin();
  world.partition([[ledger.leader ?? '']]);
  world.runFor(300);
  expect(marks.hit.get('replication-window-full')).toBe(hits);
  expect(marks.hit.get('window-filled-while-cut-off')).toBe(hits);
});
