import { describe, expect, test } from 'vitest';
import { runConsensusSeed } from '../../sim/consensus/simulation.ts';
import { runPlan, runSeed } from '../../sim/workloads/all.ts';
import { drawFlowsPlan } from '../../sim/workloads/flows/plan.ts';
import { drawSitesPlan } from '../../sim/workloads/sites/plan.ts';
import type { Verdict } from '../../sim/world/verdict.ts';
import { flowsCode } from './workloads/flows/flows-code.ts';

/** Seeds of each kind. `conclave sim --runs` uses both cores, and shrinks what it finds. */
const seeds = Number(process.env.SIM_FRESH_SEEDS ?? 20);
/** Other seeds each time: the next run may find what this one does not. */
const first = Math.floor(Math.random() * 1_000_000_000);
const code = await flowsCode();

/** The options of `conclave sim` that repeat a run, and the run. */
const swarms: Record<string, (seed: string) => Verdict> = {
  '--minutes 0.3': (seed) => runSeed(seed, { minutes: 0.3 }),
  '--consensus --minutes 0.3': (seed) => runConsensusSeed(seed, { minutes: 0.3 }),
  '--sites --minutes 0.1': (seed) => runPlan(drawSitesPlan(seed, { minutes: 0.1 })),
  '--flows --nodes 3 --minutes 0.1': (seed) =>
    runPlan(drawFlowsPlan(seed, { nodes: 3, minutes: 0.1 }), { flowsCode: code }),
};

describe.each(Object.entries(swarms))('all guarantees hold in conclave sim %s', (_options, run) => {
  test.each(Array.from({ length: seeds }, (_, at) => String(first + at)))('--seed %s', (seed) => {
    const { ok, violation } = run(seed);
    expect(ok, `${violation?.checker}: ${violation?.what}`).toBe(true);
  });
});
