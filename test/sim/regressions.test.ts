import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { limits } from '../../node/core/model/settings.ts';
import { runConsensusPlan } from '../../sim/consensus/run.ts';
import type { Plan } from '../../sim/faults/plan.ts';
import { runPlan } from '../../sim/run/run.ts';
import { runSitesPlan } from '../../sim/run/sites/run.ts';
import { type Verdict } from '../../sim/world/verdict.ts';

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

/** A plan in the wrong folder would pass without its sites, for example. */
const runnerOf = ({ alone, remoteSites }: Plan) => (alone ? runConsensusPlan : remoteSites ? runSitesPlan : runPlan);

function expectNotBack(file: string, run: (plan: Plan) => Verdict): void {
  const { found, plan, limits: lowered } = JSON.parse(readFileSync(file, 'utf8')) as Regression;
  expect(runnerOf(plan), 'the simulation of its folder').toBe(run);
  const usual = { ...limits };
  onTestFinished(() => void Object.assign(limits, usual));
  Object.assign(limits, lowered);
  const { ok, violation } = run(plan);
  expect(ok, `${found} Now: ${violation?.checker}: ${violation?.what}`).toBe(true);
}

describe('runs of the whole system that once failed', () => {
  test.each(filesIn(folder))('%s', (name) => expectNotBack(join(folder, name), runPlan));
});

describe('runs of consensus alone that once failed', () => {
  const alone = join(folder, 'consensus');
  test.each(filesIn(alone))('%s', (name) => expectNotBack(join(alone, name), runConsensusPlan));
});

describe('runs with sites that once failed', () => {
  const sites = join(folder, 'sites');
  test.each(filesIn(sites))('%s', (name) => expectNotBack(join(sites, name), runSitesPlan));
});
