import { expect, onTestFinished, test, vi } from 'vitest';
import { Journal } from '../../../../node/features/flows/journal/journal.ts';
import { calmPlan, type Plan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { drawFlowsPlan } from '../../../../sim/workloads/flows/plan.ts';
import { flowsWorkload } from '../../../../sim/workloads/flows/workload.ts';
import { flowsCode } from './flows-code.ts';

const code = await flowsCode();
const { limits: _, blobs: __, ...drawn } = drawFlowsPlan('called', { faults: [] }).flows ?? {};
const flows = {
  ...drawn,
  agents: 1,
  users: 2,
  lingerMs: 5,
  abandonChance: 1,
  catchChance: 0,
  holdChance: 0,
  chatChance: 0,
  killChance: 1,
};
const plan = calmPlan('called', { nodes: 1, workload: { agents: 1, clients: 0 }, flows } as Partial<Plan>);

test('eventually-cancelled reports a called run that outlives its caller', () => {
  const { write } = Journal.prototype;
  const spy = vi.spyOn(Journal.prototype, 'write').mockImplementation(function (this: Journal, run, record) {
    if (record.t !== 'noted' || record.note.kind !== 'cancel') write.call(this, run, record);
  });
  onTestFinished(() => spy.mockRestore());
  const simulation = new Simulation(plan, { flowsCode: code });
  simulation.begin();
  simulation.world.runFor(2_000);
  simulation.of(flowsWorkload)?.load?.stop();
  const cause = expect.objectContaining({ checker: 'eventually-cancelled' });
  expect(() => simulation.of(flowsWorkload)?.load?.judge(5_000)).toThrow(expect.objectContaining({ cause }));
});
