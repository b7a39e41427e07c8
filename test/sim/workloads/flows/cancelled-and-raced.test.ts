import { expect, onTestFinished, test, vi } from 'vitest';
import { Journal } from '../../../../node/features/flows/journal/journal.ts';
import type { RunRecord } from '../../../../node/features/flows/journal/records.ts';
import { calmPlan, type Plan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { drawFlowsPlan } from '../../../../sim/workloads/flows/plan.ts';
import type { FlowSettings } from '../../../../sim/workloads/flows/settings.ts';
import { flowsCode } from './flows-code.ts';

const code = await flowsCode();
const { limits: _, blobs: __, ...drawn } = drawFlowsPlan('planted', { faults: [] }).flows ?? {};

/** Runs flows on one node, whose journal writes each record as `change` returns it. */
function runWith(settings: Partial<FlowSettings>, change: (record: RunRecord) => RunRecord | undefined): () => void {
  const { write } = Journal.prototype;
  const spy = vi.spyOn(Journal.prototype, 'write').mockImplementation(function (this: Journal, run, record) {
    const changed = change(record);
    if (changed !== undefined) write.call(this, run, changed);
  });
  onTestFinished(() => spy.mockRestore());
  const flows = {
    ...drawn,
    agents: 1,
    users: 5,
    lingerMs: 100,
    killChance: 0,
    keepMs: 1_000_000,
    ...settings,
  };
  // A defect shows only if a race goes a certain way.
  return () => {
    for (let seed = 1; seed <= 12; seed++) {
      const plan = calmPlan(`planted-${seed}`, {
        nodes: 1,
        workload: { agents: 1, clients: 0 },
        flows,
      } as Partial<Plan>);
      const simulation = new Simulation(plan, { flowsCode: code });
      simulation.begin();
      simulation.world.runFor(10_000);
    }
  };
}

const violationOf = (checker: string) => expect.objectContaining({ cause: expect.objectContaining({ checker }) });

test('anytime-released-once reports a called run that is cancelled without its clean-up', () => {
  const run = runWith({ holdChance: 1, chatChance: 0, cancelChance: 1 }, (record) =>
    record.t === 'noted' && record.note.kind === 'cancel'
      ? { ...record, note: { kind: 'cancel', reason: record.note.reason } }
      : record,
  );
  expect(run).toThrow(violationOf('anytime-released-once'));
});

test('anytime-every-event reports an event that stays with a wait which has lost its race', () => {
  const run = runWith({ holdChance: 0, chatChance: 1, cancelChance: 0 }, (record) => {
    if (record.t !== 'closed') return record;
    const { isShared: _shared, ...bound } = record;
    return record.isWithdrawn ? undefined : bound;
  });
  expect(run).toThrow(violationOf('anytime-every-event'));
});
