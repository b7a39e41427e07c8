import type { Key } from 'node:readline';
import type { ApprovalAnswer } from '../../features/flows/http/run-json.ts';
import type { Picked } from './runs-reader.ts';

/** An answer to an approval. It stays as it was asked, whatever changes in the list. */
export interface Decision {
  approval: ApprovalAnswer;
  approved: boolean;
}

/** What the user chose on the screen of runs. */
export interface RunsView {
  /** The key of the row under the cursor; the first row while there is no such row. */
  cursor?: string;
  /** Waits for its confirmation. */
  asked?: Decision;
  /** What became of the last decision. */
  outcome?: string;
}

export const keyOf = ({ run, approval }: Picked): string => (run ? `run ${run.agent} ${run.id}` : approval.id);

export const cursorIn = (rows: readonly Picked[], { cursor }: RunsView): number =>
  Math.max(0, rows.map(keyOf).indexOf(cursor ?? ''));

const pageRows = 10;

/** Applies a key to the screen of runs, whose rows are those last drawn. Undefined if the key has no meaning here. */
export function afterRunsKey(
  view: RunsView,
  key: Key,
  rows: readonly Picked[],
): { view: RunsView; confirmed?: Decision } | undefined {
  const { asked, cursor } = view;
  const plain = { ...(cursor !== undefined && { cursor }) };
  const name = key.ctrl || key.meta ? '' : (key.name ?? '');
  if (asked !== undefined) {
    if (name === 'return' || name === 'enter') return { view: { ...plain, outcome: 'Sending…' }, confirmed: asked };
    return { view: { ...plain, outcome: 'Nothing was sent.' } };
  }
  const at = cursorIn(rows, view);
  if (name === 'y' || name === 'x') {
    const approval = rows[at]?.approval;
    if (approval === undefined) return { view: { ...plain, outcome: 'Move the cursor to an approval first.' } };
    return { view: { cursor: approval.id, asked: { approval, approved: name === 'y' } } };
  }
  const steps = { up: -1, k: -1, down: 1, j: 1, pageup: -pageRows, pagedown: pageRows, home: -at, end: rows.length };
  if (!Object.hasOwn(steps, name)) return undefined;
  const row = rows[Math.max(0, Math.min(rows.length - 1, at + steps[name as keyof typeof steps]))];
  return { view: row === undefined ? {} : { cursor: keyOf(row) } };
}
