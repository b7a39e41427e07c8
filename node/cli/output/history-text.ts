import type { HistoryJson } from '../../http/json/inspection-json.ts';
import { type Difference, differencesBetween } from '../../lib/json-differences.ts';
import { bytesText, colors } from './output.ts';
import { printable } from './printable.ts';

type Step = HistoryJson['steps'][number];

/** Number of differences that are printed for one step, and characters of one value. */
const differencesMax = 20;
const valueLengthMax = 100;

/** An agent's steps, oldest first, each with what it changed. */
export function historyText({ note, steps }: HistoryJson): string {
  const parts = steps.map((step, at) => [headOf(step), ...changesOf(steps[at + 1], step).map((line) => `  ${line}`)]);
  return [colors.gray(printable(note)), ...parts.reverse().flat()].join('\n');
}

function headOf({ sequence, epoch, task, at_ms: atMs }: Step): string {
  const cause = task === null ? '' : `  task ${printable(task)}`;
  return `${colors.bold(`step ${sequence}`)}  ${new Date(atMs).toISOString()}  epoch ${epoch}${cause}`;
}

function changesOf(before: Step | undefined, { encoding, bytes, state }: Step): string[] {
  if (encoding === 'omitted') return [`${bytesText(bytes)}, too large for the history`];
  if (encoding === 'base64') return [`${bytesText(bytes)} that are not JSON; --json prints them in base64`];
  if (before?.encoding !== 'json') return [valueText(state)];
  const differences = differencesBetween(before.state, state);
  const more = differences.length - differencesMax;
  const lines = differences.slice(0, differencesMax).map(differenceText);
  return more > 0 ? [...lines, `… and ${more} more; --json prints the whole states`] : lines;
}

function differenceText(difference: Difference): string {
  const path = printable(difference.path) || 'the state';
  if (difference.kind === 'added') return colors.green(`+ ${path}: ${valueText(difference.after)}`);
  if (difference.kind === 'removed') return colors.red(`- ${path}: ${valueText(difference.before)}`);
  return `~ ${path}: ${valueText(difference.before)} → ${valueText(difference.after)}`;
}

function valueText(value: unknown): string {
  const text = printable(JSON.stringify(value));
  return text.length > valueLengthMax ? `${text.slice(0, valueLengthMax)}…` : text;
}
