import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { limits } from '../../node/kernel/model/settings.ts';
import { ConsensusSimulation } from '../../sim/consensus/simulation.ts';
import { calmPlan } from '../../sim/faults/plan.ts';
import type { Regression } from '../../sim/run/replay.ts';
import { runPlan } from '../../sim/workloads/all.ts';
import { flowsCode } from './workloads/flows/flows-code.ts';

const folder = join(import.meta.dirname, 'regressions');

const code = await flowsCode();

function expectNotBack(file: string): void {
  const { found, plan: differences, limits: lowered } = JSON.parse(readFileSync(file, 'utf8')) as Regression;
  const plan = calmPlan(differences.seed, differences);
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
