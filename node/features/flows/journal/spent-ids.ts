import { after, type WritableRows } from '../../../lib/rows/rows.ts';
import { partsOf } from '../../../lib/rows/tuple.ts';
import { noBytes } from '../../../lib/text.ts';
import { isTimedId, timedId, timeOfId } from '../../../lib/timed-id.ts';
import type { Counters } from './counters.ts';
import { keyIn, spaces } from './layout.ts';

/** Longer than any client repeats a request. */
const spentKeptMs = 3_600_000;

interface Tables {
  readonly rows: WritableRows;
  readonly counters: Counters;
}

/**
 * The run with this id is removed. An id that a user chose is free again. A timed id stands for one request, whose
 * repetition must not start a second run: it keeps a row for an hour after its time, and then falls behind a horizon.
 */
export function markSpent({ rows, counters }: Tables, id: string, nowMs: number): void {
  if (!isTimedId(id)) return;
  rows.put(keyIn('spent', id), noBytes);
  const old = { from: spaces.spent, to: keyIn('spent', timedId(nowMs - spentKeptMs, '')) };
  const [newest] = rows.scan(old, true);
  if (newest === undefined) return;
  const laterMs = timeOfId(partsOf(newest.key, 1)[0] as string) - counters.get('agent', 'horizonMs');
  counters.add('agent', 'horizonMs', Math.max(0, laterMs));
  rows.deleteRange({ from: old.from, to: after(newest.key) });
}

/** Whether an id that no run has may have started one. */
export const isSpent = ({ rows, counters }: Tables, id: string): boolean =>
  isTimedId(id) && (timeOfId(id) <= counters.get('agent', 'horizonMs') || rows.get(keyIn('spent', id)) !== undefined);
