// Prints the digest of all events and effects of the simulator's seeds 1 to N: `node scripts/digests.ts 200`.
// A change that only moves code leaves the output as it is. Every fifth seed has flows, and every tenth has sites.

import { runPlan, runSeed } from '../sim/workloads/all.ts';
import { drawFlowsPlan } from '../sim/workloads/flows/plan.ts';
import { drawSitesPlan } from '../sim/workloads/sites/plan.ts';
import type { Verdict } from '../sim/world/verdict.ts';
import { flowsCode } from '../test/sim/workloads/flows/flows-code.ts';

const seeds = Number(process.argv[2] ?? 200);
const wishes = { minutes: 0.1 };
const code = await flowsCode();

function run(seed: number): [kind: string, Verdict] {
  if (seed % 10 === 3) return ['sites', runPlan(drawSitesPlan(String(seed), wishes))];
  if (seed % 5 === 0) return ['flows', runPlan(drawFlowsPlan(String(seed), wishes), { flowsCode: code })];
  return ['cluster', runSeed(String(seed), wishes)];
}

for (let seed = 1; seed <= seeds; seed++) {
  const [kind, { hash, steps, violation }] = run(seed);
  console.log(seed, kind, hash, steps, violation === undefined ? 'ok' : `${violation.checker}: ${violation.what}`);
}
