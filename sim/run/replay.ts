import { faultKinds } from '../faults/catalog.ts';
import { calmPlan, nodesMax, type Plan } from '../faults/plan.ts';
import { areMixedSettings } from '../faults/settings.ts';
import { areScalars, areStrikes, isCount, isFlag } from '../harness/workload.ts';
import { workloads } from '../workloads/all.ts';

const format = 1;

/** A run in a file: all that is needed to repeat it, and to verify that the repetition is identical. */
export interface Replay {
  format: number;
  /** The release, and the hash of its code. */
  version: string;
  program: string;
  plan: Plan;
  /** Source code of the user's agents, by type. */
  modules: Record<string, string>;
  /** Hash of the trace, which the repeated run must reproduce. */
  hash: string;
  steps: number;
  footprints: string;
  violation?: { checker: string; what: string; atMs: number };
}

/** What a file lets the simulator repeat. A regression has only its plan, so its run has no hash to reproduce. */
type Repeatable = Pick<Replay, 'plan' | 'modules'> & { expected?: Pick<Replay, 'hash' | 'footprints'> };

/** The file is not a replay, or was made by another release. */
export class ReplayRefused extends Error {
  override readonly name = 'ReplayRefused';
}

export function replayText(replay: Omit<Replay, 'format'>): string {
  return `${JSON.stringify({ format, ...replay }, undefined, 1)}\n`;
}

/**
 * Reads and checks a replay file, or a regression of `test/sim/regressions/`. Throws `ReplayRefused`. `force` accepts a
 * replay file from another release.
 */
export function readReplay(text: string, program: { version: string; hash: string }, force: boolean): Repeatable {
  const replay = parse(text);
  if (!('format' in replay)) return readRegression(replay);
  if (replay.format !== format) {
    throw new ReplayRefused(`It has format ${String(replay.format)}, this program reads ${format}. Nothing was run.`);
  }
  const wrong = whatIsWrong(replay);
  if (wrong !== undefined)
    throw new ReplayRefused(`It is damaged: ${wrong}. Nothing was run. Make it anew from its seed.`);
  const isSame = replay.version === program.version && replay.program === program.hash;
  if (!isSame && !force) {
    const made = `version ${replay.version} (${replay.program.slice(0, 12)})`;
    const present = `version ${program.version} (${program.hash.slice(0, 12)})`;
    throw new ReplayRefused(
      `It was made by ${made}, and this is ${present}: the run may take another course. Nothing was run. ` +
        'Check out that version, or use --force to run it on this one.',
    );
  }
  const { plan, modules, hash, footprints } = replay;
  return { plan, modules, expected: { hash, footprints } };
}

/** A run that once violated a guarantee, as a file in `test/sim/regressions/` has it. */
export interface Regression {
  /** The cause. */
  found: string;
  checker: string;
  /** The seed, and the fields that differ from those of `calmPlan`. */
  plan: Pick<Plan, 'seed'> & Partial<Plan>;
  /** Fixed limits that the run needs lower than any plan can set them. */
  limits?: Record<string, number>;
}

function readRegression({ plan: differences, limits }: Regression): Repeatable {
  if (limits !== undefined)
    throw new ReplayRefused(
      'It lowers fixed limits, which only a test can do. Nothing was run. Use "npx vitest run test/sim/regressions -t <file name>".',
    );
  const plan = calmPlan(differences?.seed, differences);
  const wrong = whatIsWrongInPlan(plan);
  if (wrong !== undefined) throw new ReplayRefused(`It is damaged: ${wrong}. Nothing was run. Correct that field.`);
  return { plan, modules: {} };
}

function parse(text: string): Replay | Regression {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === 'object' && value !== null && ('format' in value || ('found' in value && 'plan' in value)))
      return value as Replay | Regression;
  } catch {
    // The error is thrown below.
  }
  throw new ReplayRefused(
    'It is not a replay file. Nothing was run. "conclave sim" writes one when a promise is broken.',
  );
}

function whatIsWrong({ plan, hash, steps, version, program, modules, footprints }: Replay): string | undefined {
  if (typeof hash !== 'string' || !isCount(steps, 1e10) || typeof footprints !== 'string') return 'hash or steps';
  if (typeof version !== 'string' || typeof program !== 'string') return 'version or program';
  if (typeof modules !== 'object' || modules === null) return 'modules';
  return whatIsWrongInPlan(plan);
}

function whatIsWrongInPlan(plan: Plan): string | undefined {
  if (typeof plan !== 'object' || plan === null || typeof plan.seed !== 'string') return 'plan';
  const fields = [validateCluster(plan), ...workloads.map((workload) => workload.validate?.(plan) ?? {})];
  const [wrong] = fields.flatMap((each) => Object.entries(each)).find(([, isValid]) => !isValid) ?? [];
  return wrong && `plan.${wrong}`;
}

const validateCluster = (plan: Plan): Record<string, boolean> => ({
  [`nodes: 1 to ${nodesMax}`]: isCount(plan.nodes, nodesMax) && plan.nodes >= 1,
  faultsMs: isCount(plan.faultsMs, 1e9),
  strikes: areStrikes(plan.strikes, faultKinds),
  lastStrike: plan.lastStrike === undefined || areStrikes([plan.lastStrike], faultKinds),
  firstLossChance: typeof (plan.firstLossChance ?? 0) === 'number',
  mixedSettings: plan.mixedSettings === undefined || areMixedSettings(plan.mixedSettings),
  hasNames: isFlag(plan.hasNames),
  isTraced: isFlag(plan.isTraced),
  isKeyless: isFlag(plan.isKeyless),
  network: areScalars(plan.network),
  disk: areScalars(plan.disk),
});
