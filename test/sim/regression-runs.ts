import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { limits } from '../../node/kernel/model/settings.ts';
import { runConsensusPlan } from '../../sim/consensus/simulation.ts';
import type { Plan } from '../../sim/faults/plan.ts';
import { runFlowsPlan, runPlan } from '../../sim/run/run.ts';
import { runSitesPlan } from '../../sim/workloads/sites/workload.ts';
import { type Verdict } from '../../sim/world/verdict.ts';
import { flowsCode } from './workloads/flows/flows-code.ts';

/** A run that once violated a guarantee, as small as the simulator could make it. */
interface Regression {
  /** The cause. */
  found: string;
  checker: string;
  plan: Plan;
  /** Fixed limits that the run needs lower than any plan can set them. */
  limits?: Partial<Record<keyof typeof limits, number>>;
}

const folder = join(import.meta.dirname, 'regressions');
const filesIn = (place: string): string[] => readdirSync(place).filter((name) => name.endsWith('.json'));

const code = await flowsCode();
const runWithFlows = (plan: Plan): Verdict => runFlowsPlan(plan, code);

/** A plan in the wrong folder would pass without its sites, for example. */
function runnerOf({ alone, remoteSites, flows }: Plan): (plan: Plan) => Verdict {
  if (alone) return runConsensusPlan;
  if (remoteSites) return runSitesPlan;
  return flows ? runWithFlows : runPlan;
}

function expectNotBack(file: string, run: (plan: Plan) => Verdict): void {
  const { found, plan, limits: lowered } = JSON.parse(readFileSync(file, 'utf8')) as Regression;
  expect(runnerOf(plan), 'the simulation of its folder').toBe(run);
  const usual = { ...limits };
  onTestFinished(() => void Object.assign(limits, usual));
  Object.assign(limits, lowered);
  const { ok, violation } = run(plan);
  expect(ok, `${found} Now: ${violation?.checker}: ${violation?.what}`).toBe(true);
}

/** Declares the tests of every second plan. One file with all of them would run alone at the end, beside an idle core. */
export function testRegressions(half: 0 | 1): void {
  describe.each([
    ['of the whole system', folder, runPlan],
    ['of consensus alone', join(folder, 'consensus'), runConsensusPlan],
    ['with sites', join(folder, 'sites'), runSitesPlan],
    ['with flows', join(folder, 'flows'), runWithFlows],
  ] as const)('runs %s that once failed', (_kind, place, run) => {
    const names = filesIn(place).filter((_, at) => at % 2 === half);
    test.each(names)('%s', (name) => expectNotBack(join(place, name), run));
  });
}
