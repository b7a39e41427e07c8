import { expect, test } from 'vitest';
import { calmPlan, type Plan, worldOf } from '../../../sim/faults/plan.ts';
import { leaseDriftMax, settingsOfStart } from '../../../sim/faults/settings.ts';
import { readReplay, replayText } from '../../../sim/run/replay.ts';
import { drawPlan } from '../../../sim/workloads/all.ts';

test('a mixed setting differs between nodes, and between the starts of one node', () => {
  const plan = calmPlan('mixed', { mixedSettings: { leaseReads: [false, true] } });
  const valuesAt = (startOf: (i: number) => string) =>
    new Set(Array.from({ length: 20 }, (_, i) => settingsOfStart(plan, startOf(i)).leaseReads));
  expect(valuesAt((i) => `n${i}/1`)).toEqual(new Set([false, true]));
  expect(valuesAt((i) => `n1/${i}`)).toEqual(new Set([false, true]));
});

test('a run in which some nodes may have lease reads has the clocks that leases need', () => {
  const plans = Array.from({ length: 60 }, (_, i) => drawPlan(`mixed ${i}`));
  const mixed = plans.filter(({ mixedSettings }) => mixedSettings?.leaseReads !== undefined);
  expect(mixed.length).toBeGreaterThan(5);
  expect(mixed.filter((plan) => !worldOf(plan).clocksAlwaysRun || plan.clockDriftMax > leaseDriftMax)).toEqual([]);
});

test.each([{ leaseReads: [] }, { votersMax: [2] }, { meteor: [1] }])('a replay file with %j is refused', (wrong) => {
  const plan = { ...calmPlan('damaged'), mixedSettings: wrong } as Plan;
  const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash: '', steps: 0, footprints: '' });
  expect(() => readReplay(text, { version: '1', hash: 'p' }, false)).toThrow('damaged: plan.mixedSettings');
});
