import { colors } from '../output/output.ts';
import { wrapped } from '../output/terminal-text.ts';
import type { PhaseReport, Report } from './run.ts';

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
