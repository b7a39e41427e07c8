import { expect, test } from 'vitest';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { Inspector } from '../../../../sim/workloads/operations/inspector.ts';

const inspector = { everyMs: 20, applyChance: 1 };

test('the inspector reads views, and its plans move agents', () => {
  const answered = new Set<string>();
  const events = new Set<string>();
  const plan = calmPlan('inspected', { nodes: 3, faultsMs: 5_000, inspector, workload: { agents: 3, clients: 1 } });
  new Simulation(plan, {
    observers: [
      {
        answered: (_node, _request, { type }, { ok }) => void (ok && answered.add(type)),
        reported: (_node, { kind }) => void events.add(kind),
      },
    ],
  }).run();
  expect([...answered]).toEqual(expect.arrayContaining(['explain', 'history', 'mailbox', 'plan', 'applyPlan']));
  expect([...events]).toEqual(expect.arrayContaining(['drainBegun', 'migrationBegun']));
});

test('a leader that counts an agent which the log does not have is a violation', () => {
  const simulation = new Simulation(calmPlan('miscounted', { nodes: 3, workload: { agents: 1, clients: 1 } }));
  const { world, ledger } = simulation;
  simulation.begin();
  const judge = (): void => new Inspector(world, ledger, inspector).judge(3_000);
  judge();
  ledger.agents.clear();
  expect(judge).toThrow(/the leader counts 1 agents on n\d, and the log has 0/);
});
