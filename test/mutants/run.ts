// `npm run sim:mutants -- [name…]`: plants defects in copies of the program, one at a time, and shows which ones the
// simulator finds.
import { fileURLToPath } from 'node:url';
import { MutantBuilds } from './builds.ts';
import { mutants, unchanged } from './catalog.ts';
import type { Mutant } from './mutant.ts';
import { type Order, readOrder, UsageError, usage } from './order.ts';
import { isAsItShouldBe, jsonOf, type Result, tableOf } from './results.ts';
import { type Progress, runSwarm, swarmOf } from './swarm.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const exitCodes = { ok: 0, failed: 1, usage: 2, interrupted: 130 };
/** A defect may take some times as many seeds as last time, and at least this many: every change of the program changes all runs. */
const seedsOfDefect = 250;
const timesLonger = 4;
/** The least for a defect with `needs`, which may skip 49 of 50 seeds. */
const seedsOfRareDefect = 1_500;
/** A harmless change runs all its seeds, so it has fewer. */
const seedsOfHarmless = 40;
/** Number of runs between two progress messages. */
const runsShown = 5;

const say = (text: string): void => console.error(text);

/** The seeds that the unchanged program has passed, each with its swarm. Many defects show with the same few. */
const cleanSeeds = new Set<string>();

/** A seed that the unchanged program fails, too, would seem to find every defect that no earlier seed finds. */
async function expectCleanWithout(
  builds: MutantBuilds,
  mutant: Mutant,
  seed: number,
  signal: AbortSignal,
): Promise<void> {
  const key = `${swarmOf(mutant)} ${seed}`;
  if (cleanSeeds.has(key)) return;
  const reference = await builds.compile({ ...mutant, name: `without-${mutant.name}`, edits: [] });
  const result = await runSwarm(reference, swarmOf(mutant), seed, signal, () => {}, seed);
  if (result.how === 'nothing') return void cleanSeeds.add(key);
  throw new Error(
    `Seed ${seed} does not show ${mutant.name}: the unchanged program fails it, too (${result.what}). Fix that first.`,
  );
}

async function runMutant(builds: MutantBuilds, mutant: Mutant, order: Order, signal: AbortSignal): Promise<Result> {
  const { name, harmless, needs, foundAfter = 0 } = mutant;
  const seedsMin = needs === undefined ? seedsOfDefect : seedsOfRareDefect;
  const usual = harmless ? seedsOfHarmless : Math.max(seedsMin, timesLonger * foundAfter);
  const seedsMax = order.seedsMax ?? usual;
  const program = await builds.compile(mutant);
  say(`${name}: ${seedsMax} seeds at most`);
  const onRun = ({ seeds, runs }: Progress): void => {
    if (runs % runsShown === 0) say(`${name}: ${seeds} of ${seedsMax} seeds, ${runs} run`);
  };
  const caught = await runSwarm(program, swarmOf(mutant), seedsMax, signal, onRun, order.firstSeed);
  if (caught.how === 'violation' && !harmless) await expectCleanWithout(builds, mutant, caught.seeds, signal);
  const found =
    caught.how === 'violation' ? `found by ${caught.checker}` : caught.how === 'crash' ? 'crashed' : 'clean';
  const mark = isAsItShouldBe({ mutant, caught, seedsMax }) ? '' : ' (!)';
  say(`${name}: ${found} after ${caught.seeds} seeds, ${caught.runs} run${mark}`);
  return { mutant, caught, seedsMax };
}

/** Runs all mutants, a few at a time. The first one that cannot be built or run ends the others. */
async function runAll(builds: MutantBuilds, order: Order, end: AbortController, results: Result[]): Promise<void> {
  const waiting = [...order.mutants];
  const work = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      end.signal.throwIfAborted();
      results.push(await runMutant(builds, mutant, order, end.signal));
    }
  };
  const workers = Array.from({ length: order.jobs }, () => work().catch((error: Error) => end.abort(error)));
  await Promise.all(workers);
}

/** Carries out a request, and prints the results so far at the end, whatever ended it. Returns the exit code. */
async function run(order: Order): Promise<number> {
  const end = new AbortController();
  let exitCode: number = exitCodes.failed;
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(name, () => {
      exitCode = exitCodes.interrupted;
      end.abort(new Error(`Ended by ${name}.`));
    });
  }
  const builds = await MutantBuilds.begin(root);
  const results: Result[] = [];
  try {
    for (const mutant of order.mutants) await builds.expectToFit(mutant);
    await runAll(builds, order, end, results);
  } finally {
    await builds.end();
  }
  const place = ({ mutant }: Result): number => order.mutants.indexOf(mutant);
  results.sort((a, b) => place(a) - place(b));
  const complete = !end.signal.aborted;
  console.log(order.json ? jsonOf(results, complete) : tableOf(results));
  if (complete) return results.every(isAsItShouldBe) ? exitCodes.ok : exitCodes.failed;
  say(`${(end.signal.reason as Error).message} ${results.length} of ${order.mutants.length} mutants are done.`);
  return exitCode;
}

function list(): string {
  const lineOf = ({ name, area, what, harmless, foundAfter }: Mutant): string => {
    const seeds = foundAfter === undefined ? '' : `, ${foundAfter} seeds`;
    return `${name} (${harmless ? 'harmless' : area}${seeds}): ${what}`;
  };
  return [unchanged, ...mutants].map(lineOf).join('\n');
}

try {
  const order = readOrder(process.argv.slice(2));
  if (order === 'help') console.log(usage);
  else if (order === 'list') console.log(list());
  else process.exitCode = await run(order);
} catch (error) {
  say((error as Error).message);
  process.exitCode = error instanceof UsageError ? exitCodes.usage : exitCodes.failed;
}
