import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { limits } from '../../node/kernel/model/settings.ts';
import { ConsensusSimulation } from '../../sim/consensus/simulation.ts';
import type { Plan } from '../../sim/faults/plan.ts';
import { runPlan } from '../../sim/workloads/all.ts';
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

const code = await flowsCode();

function expectNotBack(file: string): void {
  const { found, plan, limits: lowered } = JSON.parse(readFileSync(file, 'utf8')) as Regression;
  const usual = { ...limits };
  onTestFinished(() => void Object.assign(limits, usual));
  Object.assign(limits, lowered);
  const { ok, violation } = plan.alone ? new ConsensusSimulation(plan).verdict() : runPlan(plan, { flowsCode: code });
  expect(ok, `${found} Now: ${violation?.checker}: ${violation?.what}`).toBe(true);
}

/** Declares the tests of every second plan. One file with all of them would run alone at the end, beside an idle core. */
export function testRegressions(half: 0 | 1): void {
  const names = globSync('**/*.json', { cwd: folder })
    .sort()
    .filter((_, at) => at % 2 === half);
  test.each(names)('a run that once failed: %s', (name) => expectNotBack(join(folder, name)));
}
