import { readFileSync } from 'node:fs';
import { marksOfConsensus } from '../consensus/marks.ts';
import { ConsensusSimulation } from '../consensus/simulation.ts';
import { ScenarioMistake } from '../engine/checker.ts';
import type { Program } from '../engine/program.ts';
import type { Plan } from '../faults/plan.ts';
import { SimCluster } from '../harness/cluster.ts';
import type { Run } from '../harness/run.ts';
import { Marks, marks } from '../marks/marks.ts';
import { marksOfSites } from '../marks/sites.ts';
import { runOf } from '../workloads/all.ts';
import { agentModule } from '../workloads/guests/agent-module.ts';
import { guestsWorkload } from '../workloads/guests/workload.ts';
import type { Verdict } from '../world/verdict.ts';
import { Footprints, lineAt } from './comparison.ts';
import { Recorder, story } from './recorder.ts';
import type { Recording } from './recording.ts';
import { type Scenario, ScenarioSimulation, whyNotScenario } from './scenario.ts';
import { shrink } from './shrink.ts';

/** A job for a worker thread. */
export type Job =
  | { type: 'run'; plan: Plan; modules: Record<string, string>; record: boolean; command: string; expected?: Expected }
  | {
      type: 'scenario';
      url: string;
      seed: string;
      modules: Record<string, string>;
      guests: Plan['guests'];
      record: boolean;
      command: string;
    }
  | { type: 'shrink'; plan: Plan; modules: Record<string, string>; checker: string; runsMax: number; forMs: number };

/** The result that a replayed run must reproduce. */
export interface Expected {
  hash: string;
  footprints: string;
}

/** The result of a job. */
export type Done =
  | { type: 'run'; outcome: Outcome }
  | { type: 'shrink'; plan: Plan; runs: number; outcome: Outcome }
  | { type: 'mistake'; message: string };

export interface Outcome {
  verdict: Verdict;
  plan: Plan;
  footprints: string;
  /** Number of hits of each coverage mark. */
  marks: Record<string, number>;
  /** Present only for recorded runs. */
  story?: string[];
  recording?: Recording;
  guests?: GuestReport[];
  /** Where a replay diverged from the original run, if it did. */
  differs?: { afterStep: number; untilStep: number; line: string | undefined };
}

/** Statistics of one of the user's agents. */
export interface GuestReport {
  agent: string;
  tasks: number;
  refused: number;
  /** Longest time that a client waited for an answer, over all attempts, in ms. */
  slowestMs: number;
  /** Number of placements of the agent, including the first one. */
  placements: number;
  /** Why its answers were not compared with those of an undisturbed instance, if they were not. */
  notCompared?: string;
}

/** Progress of a job: the virtual time so far, or the number of runs while a plan is shrunk. */
export type Progress = { virtualMs: number } | { runs: number };

export async function perform(job: Job, onProgress: (progress: Progress) => void): Promise<Done> {
  try {
    if (job.type === 'shrink') return shrinkPlan(job, onProgress);
    if (job.type === 'run') return { type: 'run', outcome: runOne(job, onProgress) };
    const { default: scenario } = (await import(job.url)) as { default: unknown };
    const wrong = whyNotScenario(scenario);
    const remedy = 'Export by default an object with a title, the number of its nodes, and a function story(stage).';
    if (wrong !== undefined) throw new ScenarioMistake(`This is no scenario: ${wrong}. ${remedy}`);
    return { type: 'run', outcome: runScenario(job, scenario as Scenario) };
  } catch (error) {
    if (error instanceof ScenarioMistake) return { type: 'mistake', message: error.message };
    throw error;
  }
}

const programsOf = (modules: Record<string, string>): Record<string, Program> =>
  Object.fromEntries(Object.entries(modules).map(([type, source]) => [type, agentModule(source, type)]));

function runOne(job: Extract<Job, { type: 'run' }>, onProgress: (progress: Progress) => void): Outcome {
  const { plan, modules, record, command, expected } = job;
  const run = runFor(plan, modules);
  run.onProgress = (virtualMs) => onProgress({ virtualMs });
  const { outcome, footprints } = observe(run, record, command);
  if (expected === undefined || expected.hash === outcome.verdict.hash) return outcome;
  const differs = footprints.differs(Footprints.decode(expected.footprints));
  const { steps } = outcome.verdict;
  const { afterStep, untilStep } = differs ?? { afterStep: steps, untilStep: steps };
  const line = lineAt(runFor(plan, modules), (again) => again.verdict(), afterStep + 1);
  return { ...outcome, differs: { afterStep, untilStep, line } };
}

function runScenario(
  { seed, modules, guests, record, command }: Extract<Job, { type: 'scenario' }>,
  scenario: Scenario,
): Outcome {
  const simulation = new ScenarioSimulation(scenario, seed, { programs: programsOf(modules) }, guests);
  return observe(simulation, record, command).outcome;
}

/** The run of a plan: consensus alone, or the whole node. */
function runFor(plan: Plan, modules: Record<string, string>): Run {
  if (plan.alone !== undefined) return new ConsensusSimulation(plan);
  if (plan.flows === undefined) return runOf(plan, { programs: programsOf(modules) });
  return runOf(plan, { flowsCode: readFileSync(new URL('./sim-flows.js', import.meta.url), 'utf8') });
}

/** The coverage marks that the run of a plan can reach. */
export function marksOf({ alone, remoteSites }: Plan): typeof marks | typeof marksOfSites | typeof marksOfConsensus {
  if (remoteSites !== undefined) return marksOfSites;
  return alone === undefined ? marks : marksOfConsensus;
}

function observe(run: Run, record: boolean, command: string): { outcome: Outcome; footprints: Footprints } {
  const { world, plan } = run;
  const reached = new Marks(world, marksOf(plan));
  world.watch(reached);
  const footprints = new Footprints();
  footprints.follow(world);
  const recorder = record ? new Recorder(world) : undefined;
  if (recorder) world.watch(recorder);
  const verdict = run.verdict();
  const guests = run instanceof SimCluster ? guestReports(run) : undefined;
  const { violation } = verdict;
  if (violation) recorder?.note({ kind: 'violation', text: violation.what, details: { checker: violation.checker } });
  const { faults, acknowledged } = verdict.counts;
  const summary = violation ? violation.what : `${acknowledged} tasks were acknowledged, through ${faults} faults.`;
  const why = violation && {
    checker: violation.checker,
    evidence: Object.values(violation.lastEvents).flat().join('\n'),
  };
  return {
    footprints,
    outcome: {
      verdict,
      plan,
      footprints: footprints.encode(),
      marks: Object.fromEntries(reached.hit),
      ...(recorder && {
        story: story(recorder.events),
        recording: recorder.recording({
          command,
          verdict: { ok: verdict.ok, summary, ...why },
          counts: verdict.counts,
        }),
      }),
      ...(guests && { guests }),
    },
  };
}

function guestReports(cluster: SimCluster): GuestReport[] | undefined {
  const { load: guests, notCompared } = cluster.of(guestsWorkload) ?? {};
  return guests?.agents.map((agent) => {
    const tasks = [...(guests.sentTasks.get(agent)?.values() ?? [])].flatMap(({ answered, sentMs }) =>
      answered ? [{ ok: answered.ok, tookMs: answered.atMs - sentMs }] : [],
    );
    const why = notCompared?.get(agent);
    return {
      agent,
      tasks: tasks.length,
      refused: tasks.filter(({ ok }) => !ok).length,
      slowestMs: Math.round(Math.max(0, ...tasks.map(({ tookMs }) => tookMs))),
      placements: [...cluster.ledger.placements.keys()].filter((key) => key.startsWith(`${agent}#`)).length,
      ...(why !== undefined && { notCompared: why }),
    };
  });
}

function shrinkPlan(job: Extract<Job, { type: 'shrink' }>, onProgress: (progress: Progress) => void): Done {
  const { modules, checker, runsMax, forMs } = job;
  const untilMs = performance.now() + forMs;
  let count = 0;
  const fails = (plan: Plan): boolean => {
    onProgress({ runs: ++count });
    return runFor(plan, modules).verdict().violation?.checker === checker;
  };
  const { plan, runs } = shrink(job.plan, fails, { runsMax, mayGoOn: () => performance.now() < untilMs });
  return { type: 'shrink', plan, runs, outcome: observe(runFor(plan, modules), true, '').outcome };
}
