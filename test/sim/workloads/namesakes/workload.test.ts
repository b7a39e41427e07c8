import { expect, test } from 'vitest';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Answer, Program } from '../../../../sim/engine/program.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { tally } from '../../../../sim/workloads/branches/tally.ts';
import { namesake } from '../../../../sim/workloads/namesakes/workload.ts';

const plan = calmPlan('namesakes', {
  nodes: 3,
  faultsMs: 1_500,
  workload: { agents: 1, clients: 0 },
  namesakes: { holders: 3, isAutonomous: false, thinkMsMax: 5, hasteChance: 0 },
});

const violationWith = (program: Program) =>
  new Simulation(plan, { programs: { [namesake]: program } }).verdict().violation;

/** A tally whose answers pass through `change`. */
const changed = (change: (answer: Answer) => Answer): Program => ({
  start: (context, state) => {
    const running = tally.start(context, state);
    const handle = running.handle.bind(running);
    running.handle = (...task) => change(handle(...task) as Answer);
    return running;
  },
});

test('agents of one name follow each other, and each runs its own tasks', () => {
  const deletions = new Set<number>();
  const simulation = new Simulation(plan, {
    observers: [{ reported: (_node, { kind, index }) => void (kind === 'agentDeleted' && deletions.add(index)) }],
  });
  expect(simulation.verdict().violation).toBeUndefined();
  expect(deletions.size).toBeGreaterThan(2);
});

test('an agent that starts with what an earlier one counted is a violation', () => {
  const heir: Program = { start: (context, state) => tally.start(context, state ?? toBytes('{"counts":{"0.1":1}}')) };
  expect(violationWith(heir)?.what).toContain('which only an earlier agent of that name was given');
});

test('an acknowledged task that the state lacks is a violation', () => {
  const forgetful = changed((answer) => ({ ...answer, state: toBytes('{"counts":{}}') }));
  expect(violationWith(forgetful)?.what).toMatch(
    /namesake acknowledged use-\d in incarnation \d+, and its state lacks it/,
  );
});

test('a message that never arrives is a violation', () => {
  const silent = changed((answer) => ({ ...answer, outputs: undefined }));
  expect(violationWith(silent)?.what).toMatch(/waits for the arrival of "[\d.]+ sent" at partner/);
});
