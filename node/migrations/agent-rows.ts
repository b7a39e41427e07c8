import { writeVersion } from '../agents/hosting/agent-state.ts';
import { StateBytes } from '../agents/hosting/state-bytes.ts';
import { StoredState } from '../agents/hosting/stored-state.ts';
import { firstVersion, type Mailbox } from '../agents/model/mailbox.ts';
import { writeMailbox } from '../agents/tasks/mail-table.ts';
import { ResultTable } from '../agents/tasks/result-table.ts';
import { defaultSettings } from '../kernel/model/settings.ts';
import type { TaskResult } from '../kernel/wire/message.ts';
import { parseExactly } from '../lib/json.ts';
import { Overlay } from '../lib/rows/overlay.ts';
import { allKeys, type WritableRows } from '../lib/rows/rows.ts';
import { fromBytes } from '../lib/text.ts';

/** An agent at one step, as the releases up to eefb72b7 kept it in replicas and backups. */
export interface EarlierCheckpoint {
  sequence: number;
  /** The code's own state, then the mailbox and the version as JSON, then the length of that JSON in four bytes. */
  state: Uint8Array;
  /** One for each of the latest steps, and older ones of dead letters, unsettled messages and the last merge. */
  results: readonly TaskResult[];
}

/**
 * The rows of such a checkpoint. They depend on nothing else, neither clock nor settings, so all nodes make the same
 * ones. Throws if the state is malformed.
 *
 * The code's own state keeps its bytes. A built-in agent finds its earlier layout there when it starts, and converts it
 * in steps of its own.
 */
export function rowsOfCheckpoint({ sequence, state, results }: EarlierCheckpoint): Overlay {
  const rows = new Overlay();
  // The first entry of a log has to replace all rows: a table that was never cleared counts as lost.
  rows.deleteRange(allKeys);
  const { own, version, mailbox } = splitState(state);
  new StoredState(defaultSettings).write(rows, StateBytes.of(own, defaultSettings.statePartBytes), undefined);
  writeVersion(rows, version);
  writeMailbox(rows, mailbox);
  writeResults(rows, sequence, results);
  return rows;
}

/** The three parts of `EarlierCheckpoint.state`. Throws if it is malformed. */
export function splitState(state: Uint8Array): { own: Uint8Array; version: number; mailbox: Mailbox } {
  const end = state.length - 4;
  const start = end < 0 ? -1 : end - new DataView(state.buffer, state.byteOffset).getUint32(end);
  if (start < 0) throw new Error('a state without a mailbox at its end');
  const stored = parseExactly(fromBytes(state.subarray(start, end)) || '{}') as Partial<Mailbox> & { version?: number };
  const { version = firstVersion, ...mailbox } = stored;
  return { own: state.subarray(0, start), version, mailbox: { letters: [], timers: [], ...mailbox } };
}

/** Replays the results in the order of their steps. They have no time, so each is kept for a whole retention from now. */
function writeResults(rows: WritableRows, sequence: number, results: readonly TaskResult[]): void {
  const table = new ResultTable({ nowMs: 0, wallMs: 0, settings: defaultSettings }, rows);
  for (const result of results.toSorted((a, b) => a.sequence - b.sequence)) {
    if (result.endedSender !== undefined) table.forgetSender(result.endedSender);
    else if (result.task !== '') table.add(result);
  }
  const known = new Set(results.map((result) => result.sequence));
  let forgottenThrough = sequence;
  while (known.has(forgottenThrough)) forgottenThrough -= 1;
  table.markForgotten(forgottenThrough);
}
