import { expect, test } from 'vitest';
import { calmPlan, type Plan } from '../../../../sim/faults/plan.ts';
import { readReplay, replayText } from '../../../../sim/run/replay.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { drawFlowsPlan } from '../../../../sim/workloads/flows/plan.ts';
import { blobsWorkload } from '../../../../sim/workloads/flows/workload.ts';
import { flowsCode } from './flows-code.ts';

const code = await flowsCode();
const blobs = { keptMs: 300, sweepEveryMs: 100, everyMsMax: 50, sweepTtlMs: 300 };
const flows = { ...drawFlowsPlan('blobs', { faults: [] }).flows, agents: 1, users: 0, blobs };
const plan = calmPlan('blobs', { nodes: 1, workload: { agents: 1, clients: 0 }, flows } as Partial<Plan>);

/** Lets the users of blobs work for two seconds in a healthy cluster, and ends their run. */
function runWith(bundle: string) {
  const simulation = new Simulation(plan, { flowsCode: bundle });
  simulation.begin();
  simulation.world.runFor(2_000);
  simulation.of(blobsWorkload)?.users?.finish(2_000, () => false);
  simulation.of(blobsWorkload)?.users?.judge(2_000);
  return simulation;
}

function planted(from: string, to: string): string {
  expect(code).toContain(from);
  return code.replace(from, to);
}

test('blobs are written to one shard, read and collected', () => {
  const simulation = runWith(code);
  const { ledger } = simulation;
  const users = simulation.of(blobsWorkload);
  for (const [what, count] of Object.entries(users?.counts ?? { none: 0 })) expect(count, what).toBeGreaterThan(0);
  expect(ledger.agents.has('conclave.blobs:1')).toBe(false);
});

test.each([
  ['anytime-blob-kept', 'used.has(hash)', 'false'],
  [
    'anytime-sweep-complete',
    'return found.flat();',
    'await referencesOf(ask, "absent").catch(() => []); return found.flat();',
  ],
  ['eventually-blobs-collected', 'this.#collector.start();', ''],
  ['eventually-blob-written', 'payload: recordOf(hash, bytes),', 'payload: new Uint8Array(0),'],
])('%s reports a planted defect', (checker, from, to) => {
  const cause = expect.objectContaining({ checker });
  expect(() => runWith(planted(from, to))).toThrow(expect.objectContaining({ cause }));
});

test('the replay file of a plan with blobs is read back, and refused without one of their settings', () => {
  const read = (stored: object) => {
    const replay = {
      version: '1',
      program: 'p',
      plan: stored as Plan,
      modules: {},
      hash: '',
      steps: 0,
      footprints: '',
    };
    return readReplay(replayText(replay), { version: '1', hash: 'p' }, false).plan;
  };
  expect(read(plan)).toEqual(plan);
  expect(() => read({ ...plan, flows: { ...flows, blobs: { keptMs: 1 } } })).toThrow('plan.flows.blobs');
  expect(() => read({ ...plan, flows: { ...flows, blobs: { ...blobs, sweepTtlMs: 0 } } })).toThrow('plan.flows.blobs');
});
