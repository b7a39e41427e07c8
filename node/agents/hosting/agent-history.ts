import type { Context } from '../../kernel/interface/context.ts';
import type { Position, TaskResult } from '../../kernel/wire/message.ts';
import { applyBatch } from '../../lib/rows/batch.ts';
import { Overlay } from '../../lib/rows/overlay.ts';
import {
  allKeys,
  type KeyRange,
  noRows,
  type Row,
  type Rows,
  RowsDamaged,
  unlessDamaged,
  type WritableRows,
  writerUnder,
} from '../../lib/rows/rows.ts';
import type { StepName } from '../model/branch.ts';
import { spaces } from '../model/row-spaces.ts';
import type { StatePart, StepChanges } from '../model/state-change.ts';
import type { OnLost, Replica } from '../replication/replica.ts';
import type { Source } from '../replication/replication.ts';
import { MailTable } from '../tasks/mail-table.ts';
import { ResultTable } from '../tasks/result-table.ts';
import type { StepDraft } from '../tasks/task-queue.ts';
import { AgentState } from './agent-state.ts';

/**
 * The history of an agent that runs here: its rows after the newest step, and the state and the results in them. The rows
 * are those of this node's replica, with the writes that are in no entry of its log yet.
 *
 * Reading `rows` never throws. Where the replica is damaged, or another host has overwritten it, rows seem to be missing
 * and `isLost` is true from then on. So check that after the reads and before anything leaves the instance.
 */
export class AgentHistory implements Source {
  readonly state: AgentState;
  readonly #context: Context;
  readonly #onLost: OnLost;
  #results: ResultTable;
  #mail: MailTable;
  #replica: Replica | undefined;
  #below: Rows = noRows;
  #open = new Overlay();
  #sequence = 0;
  #isNew = false;
  #isLost = false;
  /** The step of an earlier epoch from which this epoch continued. */
  #from: StepName | undefined;

  readonly rows: WritableRows = {
    get: (key) => this.#open.get(key),
    scan: (range, reverse) => this.#open.scan(range, reverse),
    put: (key, value) => this.#open.put(key, value),
    delete: (key) => this.#open.delete(key),
    deleteRange: (range) => this.#open.deleteRange(range),
  };
  readonly #ownRows = writerUnder(this.rows, spaces.own);

  /** `onLost` is called in the middle of a read, or of another node's message. */
  constructor(context: Context, onLost: OnLost) {
    this.#context = context;
    this.#onLost = (cause) => {
      this.#isLost = true;
      onLost(cause);
    };
    this.state = new AgentState(context.settings);
    this.#results = new ResultTable(context, this.rows);
    this.#mail = new MailTable(this.rows, context);
  }

  get sequence(): number {
    return this.#sequence;
  }

  get from(): StepName | undefined {
    return this.#from;
  }

  get results(): ResultTable {
    return this.#results;
  }

  get mail(): MailTable {
    return this.#mail;
  }

  get isLost(): boolean {
    return this.#isLost;
  }

  /** Size of the writes that no later host is sure to have. */
  get uncommittedBytes(): number {
    return this.#open.writtenBytes + (this.#replica?.uncommittedBytes ?? 0);
  }

  /** Reads the replica from now on; undefined leaves no rows. Writes that are not in its log are dropped. */
  use(replica: Replica | undefined): void {
    this.#replica?.detach(this.#onLost);
    this.#replica = replica;
    replica?.attach(this.#onLost);
    this.#below = replica === undefined ? noRows : this.#unlessLost(replica);
    this.#open = new Overlay(this.#below);
    if (replica === undefined) this.#openTables();
  }

  #openTables(): void {
    this.#results = new ResultTable(this.#context, this.rows);
    this.#mail = new MailTable(this.rows, this.#context);
  }

  #unlessLost(replica: Replica): Rows {
    const isLost = (): boolean => this.#isLost;
    function* scan(range: KeyRange, reverse?: boolean): Generator<Row, void> {
      try {
        if (!isLost()) yield* replica.scan(range, reverse);
      } catch (error) {
        if (!(error instanceof RowsDamaged)) throw error;
      }
    }
    return { get: (key) => (this.#isLost ? undefined : unlessDamaged(() => replica.get(key))), scan };
  }

  /** Begins with the first state of a new agent: `own` after `chunks`, and the batch that `init` wrote. */
  begin(
    replica: Replica,
    own: Uint8Array,
    version: number | undefined,
    chunks: readonly StatePart[],
    rows?: Uint8Array,
  ): void {
    this.use(replica);
    this.#isNew = true;
    this.rows.deleteRange(allKeys);
    this.#openTables();
    this.state.begin(own, version, chunks);
    if (rows !== undefined) applyBatch(rows, this.#ownRows);
  }

  /** Continues from the last step of the replica. Yields while it reads a large state, and throws if there is none. */
  *restore(replica: Replica, step: Position): Generator<void, void> {
    this.use(replica);
    this.#sequence = step.sequence;
    this.continueFrom(step);
    this.#openTables();
    yield* this.state.read(this.rows);
  }

  /** Continues in a new epoch. The steps after `step` become steps of that epoch. */
  continueFrom({ epoch, sequence }: Position): void {
    this.#from = { epoch, sequence };
  }

  /** Adds the next step. It includes all writes to `rows` since the last one. */
  add(step: StepDraft, changes: StepChanges): TaskResult {
    this.#sequence += 1;
    this.state.apply(changes);
    if (changes.rows !== undefined) applyBatch(changes.rows, this.#ownRows);
    const result = { ...step, sequence: this.#sequence, valueDropped: step.valueDropped ?? false };
    if (step.task !== '') this.#results.add(result);
    return result;
  }

  // ---- source of replication ----

  get isNew(): boolean {
    return this.#isNew;
  }

  cut(bytesWanted: number): Uint8Array[] | undefined {
    if (this.#isLost) return undefined;
    this.state.write(this.rows);
    const batches = this.#open.batches(bytesWanted);
    this.#open = new Overlay(this.#below);
    this.#isNew = false;
    return batches;
  }
}
