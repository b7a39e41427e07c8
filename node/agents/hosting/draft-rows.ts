import { applyBatch } from '../../lib/rows/batch.ts';
import { Overlay } from '../../lib/rows/overlay.ts';
import { type KeyRange, type Row, type RowKey, type Rows, RowsDamaged, rowsUnder } from '../../lib/rows/rows.ts';
import type { CodeRows } from '../model/code-rows.ts';
import { spaces } from '../model/row-spaces.ts';
import type { AgentHistory } from './agent-history.ts';

/** `CodeRows` for one start of the code. The code runs ahead of the history, which gets its reports a turn later. */
export class DraftRows implements CodeRows {
  readonly #history: Pick<AgentHistory, 'rows' | 'isLost'>;
  readonly #recorded: Rows;
  /** The batches that the code has reported and that are no steps yet, and the rows with them. */
  readonly #reported: Uint8Array[] = [];
  #withReported: Overlay | undefined;
  #draft: Overlay;
  #hasEnded = false;

  constructor(history: Pick<AgentHistory, 'rows' | 'isLost'>) {
    this.#history = history;
    this.#recorded = rowsUnder(history.rows, spaces.own);
    this.#draft = this.#newDraft();
  }

  #newDraft(): Overlay {
    return new Overlay({
      get: (key) => this.#below().get(key),
      scan: (range, reverse) => this.#below().scan(range, reverse),
    });
  }

  #below(): Rows {
    if (this.#reported.length === 0) return this.#recorded;
    if (this.#withReported !== undefined) return this.#withReported;
    this.#withReported = new Overlay(this.#recorded);
    for (const batch of this.#reported) applyBatch(batch, this.#withReported);
    return this.#withReported;
  }

  #check(): void {
    if (this.#history.isLost || this.#hasEnded) throw new RowsDamaged("this node no longer has the agent's rows");
  }

  get(key: RowKey): Uint8Array | undefined {
    const value = this.#draft.get(key);
    this.#check();
    return value;
  }

  *scan(range: KeyRange, reverse?: boolean): Generator<Row, void> {
    for (const row of this.#draft.scan(range, reverse)) {
      this.#check();
      yield row;
    }
    this.#check();
  }

  put(key: RowKey, value: Uint8Array): void {
    this.#draft.put(key, value);
  }

  delete(key: RowKey): void {
    this.#draft.delete(key);
  }

  deleteRange(range: KeyRange): void {
    this.#draft.deleteRange(range);
  }

  get hasWrites(): boolean {
    return !this.#draft.isEmpty;
  }

  take(): Uint8Array | undefined {
    if (!this.hasWrites) return undefined;
    const batch = this.#draft.batch();
    this.#draft = this.#newDraft();
    this.#reported.push(batch);
    if (this.#withReported !== undefined) applyBatch(batch, this.#withReported);
    return batch;
  }

  /** The oldest reported batch is part of a step now. */
  onRecorded(): void {
    this.#reported.shift();
    this.#withReported = undefined;
  }

  /** The code is being stopped. */
  end(): void {
    this.#hasEnded = true;
  }
}
