import { flowLimits } from './limits.ts';

/** Names and values by which runs are found. */
export type Labels = Record<string, string>;

const { labelsMax, labelLengthMax } = flowLimits;
const namePattern = /^[A-Za-z0-9][\w.:/-]{0,63}$/;

/** Returns a clause, or undefined if the label is valid. */
export function whatIsWrongWithLabel(name: unknown, value: unknown): string | undefined {
  if (typeof name !== 'string' || !namePattern.test(name))
    return 'the name of a label has 1 to 64 letters, digits and ". _ : / -", and begins with a letter or a digit';
  if (typeof value === 'string' && value.length <= labelLengthMax && value.isWellFormed()) return undefined;
  return `the label "${name}" is not a text of at most ${labelLengthMax} characters`;
}

export function whatIsWrongWithLabels(labels: Record<string, unknown>): string | undefined {
  const entries = Object.entries(labels);
  if (entries.length > labelsMax) return `a run has at most ${labelsMax} labels`;
  return entries.map((label) => whatIsWrongWithLabel(...label)).find(Boolean);
}
