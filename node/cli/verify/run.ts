import { CallRefused, ClusterUnreachable, UsageError } from '../output/command-error.ts';
import { colors, exitCodes } from '../output/output.ts';
import { wrapped } from '../output/terminal-text.ts';
import { addresses, runtime, token } from './access-phases.ts';
import { deployment, move, sites, task } from './agent-phases.ts';
import { confinement, leader, members } from './cluster-phases.ts';
import { cleanup, lostNode } from './failure-phases.ts';
import { failed, type Phase, skipped, type Trial, type Verdict, WrongCount } from './phase.ts';

const phases = [
  runtime,
  addresses,
  token,
  members,
  leader,
  confinement,
  deployment,
  task,
  move,
  lostNode,
  sites,
  cleanup,
];

/** One phase as `--json` prints it. */
export interface PhaseReport {
  name: string;
  result: Verdict['result'];
  ms: number;
  text: string;
  advice: string | null;
}

export interface Report {
  /** Whether the run was complete and no phase failed. */
  ok: boolean;
  interrupted: boolean;
  elapsed_ms: number;
  phases: PhaseReport[];
}

export interface Observer {
  onStart(name: string): void;
  onEnd(phase: PhaseReport): void;
}

const defect =
  'Unless somebody else sent it tasks, this is a defect of Conclave: keep the logs and data of the nodes, and report it.';

async function verdictOf(phase: Phase, trial: Trial): Promise<Verdict> {
  try {
    return await phase.run(trial);
  } catch (error) {
    // Only options can be wrong, and they are read before anything is changed.
    if (error instanceof UsageError && trial.probe === undefined) throw error;
    if ((error as Error).name === 'AbortError' && trial.signal.aborted) return skipped('interrupted');
    const { message } = error as Error;
    const text = error instanceof CallRefused ? `${error.body.code}: ${message}` : message;
    if (error instanceof WrongCount) return { ...failed(text, defect), isFatal: true };
    const isUnreachable = error instanceof ClusterUnreachable;
    return { ...failed(text, phase.advice(trial)), isFatal: phase.isVital === true, isUnreachable };
  }
}

/** Runs the phases in order. After a fatal failure or an interruption, only the cleanup runs. */
export async function runPhases(trial: Trial, observer: Observer): Promise<{ report: Report; exitCode: number }> {
  const startedMs = performance.now();
  const reports: PhaseReport[] = [];
  let fatal: { name: string; verdict: Verdict } | undefined;
  for (const phase of phases) {
    const { name } = phase;
    const obstacle = trial.signal.aborted ? 'interrupted' : fatal && `"${fatal.name}" has failed`;
    const phaseMs = performance.now();
    observer.onStart(name);
    const verdict = obstacle === undefined || phase === cleanup ? await verdictOf(phase, trial) : skipped(obstacle);
    if (verdict.isFatal) fatal = { name, verdict };
    const { result, text, advice = null } = verdict;
    trial.hasFailed ||= result === 'failed';
    const report = { name, result, ms: Math.round(performance.now() - phaseMs), text, advice };
    reports.push(report);
    observer.onEnd(report);
  }
  const interrupted = trial.signal.aborted;
  const elapsedMs = Math.round(performance.now() - startedMs);
  const report = { ok: !trial.hasFailed && !interrupted, interrupted, elapsed_ms: elapsedMs, phases: reports };
  if (interrupted) return { report, exitCode: exitCodes.interrupted };
  if (fatal?.verdict.isUnreachable) return { report, exitCode: exitCodes.unreachable };
  return { report, exitCode: report.ok ? exitCodes.ok : exitCodes.failed };
}

const paints = { ok: colors.green, warning: colors.yellow, failed: colors.red, skipped: colors.gray };
const indent = ' '.repeat('confinement  warning  9999 ms  '.length);

const timeText = (ms: number): string => (ms < 10_000 ? `${ms} ms` : `${(ms / 1_000).toFixed(1)} s`);

/** Formats a phase: name, result, time and finding, and below them what to do. */
export function phaseText({ name, result, ms, text, advice }: PhaseReport, columns: number): string {
  const time = result === 'skipped' ? '' : timeText(ms);
  const head = `${name.padEnd(11)}  ${paints[result](result.padEnd(7))}  ${time.padStart(7)}  `;
  const room = columns - indent.length;
  const lines = [...wrapped(text, room), ...(advice === null ? [] : wrapped(`What to do: ${advice}`, room))];
  return head + lines.join(`\n${indent}`);
}

/** Formats the last line: the outcome, and the number of phases with each result. */
export function outcomeText({ ok, interrupted, elapsed_ms: elapsedMs, phases }: Report): string {
  const byResult = Object.groupBy(phases, ({ result }) => result);
  const counts = (['ok', 'warning', 'failed', 'skipped'] as const).flatMap((result) =>
    byResult[result] === undefined ? [] : `${byResult[result].length} ${result}`,
  );
  const outcome = interrupted ? colors.yellow('Interrupted') : ok ? colors.green('Passed') : colors.red('Failed');
  return `${outcome} after ${timeText(elapsedMs)}: ${counts.join(', ')}.`;
}
