import type { StateChange } from '../agents/model/state-change.ts';
import { keyIn, spaces } from '../features/flows/journal/layout.ts';
import type { CursorRecord, RunRecord, RunStart } from '../features/flows/journal/records.ts';
import { isStep, mayBegin, type Run } from '../features/flows/journal/run.ts';
import { prefixed, type WritableRows } from '../lib/rows/rows.ts';
import { fromBytes, joined, noBytes, toBytes } from '../lib/text.ts';

/*
 * Up to eefb72b7, the state of a flow agent was its journal: one record a line, behind the serial number of its run. The
 * lines of forgotten runs were removed later, from the front.
 *
 * A step under a budget waited for a permit, where its model calls now make reservations. Journals have the records
 * `permit` and `released` of that, and unsent notes `permit`, `grant` and `release`. The notes need no code: a link counts a
 * note of an unknown kind, and does nothing else with it.
 */

type StoredRecord =
  | RunRecord
  | ({ t: 'cursor' } & CursorRecord)
  | { t: 'forgot'; serial: number }
  | { t: 'permit' | 'released' }
  /** No release has written this: see `journalOfCopy`. */
  | { t: 'copied' };

interface StoredRun {
  serial: number;
  start: RunStart & { atMs: number };
  /** The JSON of the other records. */
  lines: string[];
  isForgotten: boolean;
}

/** What the conversion needs of a `Journal`. */
interface Target {
  rows: WritableRows;
  cursors: ReadonlyMap<string, CursorRecord>;
  asked: unknown[];
  outside: { bring(id: string): void; runOfApproval(code: string): string | undefined } | undefined;
  startRun(start: StoredRun['start']): Run;
  write(run: Run, record: RunRecord): void;
  writeCursor(cursor: CursorRecord): void;
}

const lineFeed = 10;
/** The records that one step converts. */
const stepBytes = 512 * 1024;

/** The state of a copy of the agent under another name, whose notes belong to the original. */
export const journalOfCopy = (stored: Uint8Array): Uint8Array =>
  stored.length === 0 ? stored : joined([stored, toBytes('0 {"t":"copied"}\n')]);

/**
 * Converts such a state into rows: some runs in each step of the agent, and at once any run that a task asks for. A row
 * marks each converted run, so the next host goes on where this one has ended, and brings back no run that was deleted
 * since. The last step removes the marks and the state.
 */
export class EarlierJournal {
  #length = 0;
  /** The beginning of a line, whose end the next bytes bring. */
  #partial: Uint8Array = noBytes;
  readonly #bySerial = new Map<number, StoredRun>();
  /** The runs that are not converted, by id. */
  readonly #runs = new Map<string, StoredRun>();
  readonly #runsOfApprovals = new Map<string, string>();
  readonly #cursors = new Map<string, CursorRecord>();
  #isCopied = false;
  #target: { journal: Target; onConverted(run: Run, isCopied: boolean): void } | undefined;

  /** Takes the next bytes of the state. Throws `SyntaxError` if they are no journal. */
  read(bytes: Uint8Array): void {
    const all = joined([this.#partial, bytes]);
    const end = all.lastIndexOf(lineFeed) + 1;
    this.#length += bytes.length;
    this.#partial = all.slice(end);
    for (const line of fromBytes(all.subarray(0, end)).split('\n').slice(0, -1))
      this.#readRecord(Number.parseInt(line, 10), line.slice(line.indexOf(' ')));
  }

  #readRecord(serial: number, json: string): void {
    const record = JSON.parse(json) as StoredRecord;
    const run = this.#bySerial.get(record.t === 'forgot' ? record.serial : serial);
    if (record.t === 'copied') this.#isCopied = true;
    else if (record.t === 'cursor') this.#cursors.set(record.flow, record);
    else if (record.t === 'started') {
      const started = { serial, start: record, lines: [], isForgotten: false };
      this.#bySerial.set(serial, started);
      this.#runs.set(record.id, started);
    } else if (run !== undefined) {
      // A host with a still earlier release brought a forgotten run back, and may have acknowledged a retry of it.
      run.isForgotten = record.t === 'forgot';
      if (!['forgot', 'permit', 'released'].includes(record.t)) run.lines.push(json);
      if (record.t === 'opened' && record.approval) this.#runsOfApprovals.set(record.approval.code, run.start.id);
    }
  }

  /** The state is complete. Throws if it does not end with a whole line, as that of an agent of another kind would. */
  attach(journal: Target, onConverted: (run: Run, isCopied: boolean) => void): void {
    if (this.#partial.byteLength > 0) throw new SyntaxError('the state is not a journal of runs');
    this.#target = { journal, onConverted };
    this.#bySerial.clear();
    for (const [id, { serial, isForgotten }] of this.#runs)
      if (isForgotten || journal.rows.get(keyIn('migration', serial)) !== undefined) this.#runs.delete(id);
    for (const cursor of this.#cursors.values()) if (!journal.cursors.has(cursor.flow)) journal.writeCursor(cursor);
    journal.outside = { bring: (id) => void this.#bring(id), runOfApproval: (code) => this.#runsOfApprovals.get(code) };
  }

  /** Converts the next runs. Once none is left, returns the change that empties the state, for the step with these rows. */
  convert(bytesWanted = stepBytes): StateChange | undefined {
    const journal = this.#target?.journal as Target;
    let bytes = 0;
    for (const id of this.#runs.keys()) {
      if (bytes >= bytesWanted) return undefined;
      bytes += this.#bring(id)?.bytes ?? 0;
    }
    journal.outside = undefined;
    journal.rows.deleteRange(prefixed(spaces.migration));
    return { previousLength: this.#length, offset: 0, removed: this.#length, inserted: noBytes };
  }

  #bring(id: string): Run | undefined {
    const stored = this.#runs.get(id);
    if (stored === undefined || this.#target === undefined) return undefined;
    const { journal, onConverted } = this.#target;
    this.#runs.delete(id);
    const askedCount = journal.asked.length;
    const run = journal.startRun(stored.start);
    for (const line of stored.lines) journal.write(run, JSON.parse(line) as RunRecord);
    // People were told of these approvals when they were new.
    journal.asked.length = askedCount;
    journal.rows.put(keyIn('migration', stored.serial), noBytes);
    onConverted(run, this.#isCopied);
    const step = stepAwaitingPermit(run);
    if (step !== undefined) journal.write(run, { t: 'woke', key: step });
    return run;
  }
}

/** No permit will come for a run that was suspended for one. */
function stepAwaitingPermit(run: Run): string | undefined {
  if (!run.isBudgeted || !run.isSuspended || run.end !== undefined) return undefined;
  return run.open().find((operation) => isStep(operation) && mayBegin(run, operation))?.key;
}
