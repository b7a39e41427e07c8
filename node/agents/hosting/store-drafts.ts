import { applyBatch } from '../../lib/rows/batch.ts';
import { Overlay } from '../../lib/rows/overlay.ts';
import type { Rows } from '../../lib/rows/rows.ts';
import { joined } from '../../lib/text.ts';
import { isStoreRow } from '../model/store-rows.ts';
import { decodeCall, encodeAnswer, isBound, pagesOf } from './store-calls.ts';
import { startTask, whyTooMuch } from './store-session.ts';

export const noStoreIfAutonomous =
  'an autonomous agent has no store, since only its state can be merged after a partition. Keep the data in the ' +
  'state, or deploy the type without "autonomous"';

const malformed = 'its runner reported writes that are no rows';

/** The writes of one task, checked as they come. */
class Draft {
  readonly #below: Rows;
  readonly #batches: Uint8Array[] = [];
  /** Made by the first read: most tasks that write never read their writes. */
  #overlay: Overlay | undefined;
  #count = 0;
  #bytes = 0;
  /** Why the writes cannot be kept. */
  problem: string | undefined;

  constructor(below: Rows, problem: string | undefined) {
    this.#below = below;
    this.problem = problem;
  }

  add(batch: Uint8Array): void {
    if (batch.length === 0 || this.problem !== undefined) return;
    this.#check(batch);
    if (this.problem !== undefined) return;
    this.#batches.push(batch);
    if (this.#overlay !== undefined) applyBatch(batch, this.#overlay);
  }

  #check(batch: Uint8Array): void {
    const count = (isValid: boolean, bytes: number): void => {
      this.#count += 1;
      this.#bytes += bytes;
      this.problem = isValid ? whyTooMuch(this.#count, this.#bytes) : malformed;
      if (this.problem !== undefined) throw new RangeError(this.problem);
    };
    try {
      applyBatch(batch, {
        put: (key, value) => count(isStoreRow({ key, value }), key.length + value.length),
        delete: (key) => count(isBound(key) && key < '\xff', key.length),
        deleteRange: ({ from, to }) => count(isBound(from) && isBound(to), from.length + to.length),
      });
    } catch {
      this.problem ??= malformed;
    }
  }

  get rows(): Rows {
    if (this.#batches.length === 0) return this.#below;
    if (this.#overlay !== undefined) return this.#overlay;
    this.#overlay = new Overlay(this.#below);
    for (const batch of this.#batches) applyBatch(batch, this.#overlay);
    return this.#overlay;
  }

  get batch(): Uint8Array | undefined {
    return this.#batches.length <= 1 ? this.#batches[0] : joined(this.#batches);
  }
}

/**
 * The host's side of `store`, for one start of an agent's code: the writes that are no step yet, and the reads over
 * them. The runner is not trusted, so every write is checked.
 *
 * A task sees the recorded rows, then the writes of the start until a step takes them, then its own. The reports of a
 * runner come in order, so the task before it is recorded by the time that it reads.
 */
export class StoreDrafts {
  readonly #recorded: Rows;
  readonly #refusal: string | undefined;
  readonly #drafts = new Map<string, Draft>();
  /** Looks for the start's draft at each read, since a step may take it while a task runs. */
  readonly #started: Rows = {
    get: (key) => this.#rowsOfStart().get(key),
    scan: (range, reverse) => this.#rowsOfStart().scan(range, reverse),
  };

  /** `refusal`: why the agent has no store, if it has none. */
  constructor(recorded: Rows, refusal?: string) {
    this.#recorded = recorded;
    this.#refusal = refusal;
  }

  #rowsOfStart(): Rows {
    return this.#drafts.get(startTask)?.rows ?? this.#recorded;
  }

  #draftOf(task: string): Draft {
    const below = task === startTask ? this.#recorded : this.#started;
    return this.#drafts.getOrInsertComputed(task, () => new Draft(below, this.#refusal));
  }

  /** Answers a call of a running task; undefined if the bytes are no call. */
  answer(task: string, message: Uint8Array): Uint8Array | undefined {
    const call = decodeCall(message);
    if (call === undefined) return undefined;
    const { id, writes, queries } = call;
    const draft = this.#draftOf(task);
    draft.add(writes);
    const refusal = draft.problem;
    return encodeAnswer({ id, refusal, pages: refusal === undefined ? pagesOf(draft.rows, queries) : [] });
  }

  /** Adds the writes that came with the result. Returns why the task's writes cannot be kept, if so. */
  complete(task: string, writes: Uint8Array | undefined): string | undefined {
    if (writes !== undefined) this.#draftOf(task).add(writes);
    return this.#drafts.get(task)?.problem;
  }

  /** Removes the draft of a task, and returns its writes as one batch. */
  take(task: string): Uint8Array | undefined {
    const batch = this.#drafts.get(task)?.batch;
    this.#drafts.delete(task);
    return batch;
  }

  /** The writes of the start, followed by those of the step that records them. */
  takeStart(later?: Uint8Array): Uint8Array | undefined {
    const first = this.take(startTask);
    return first === undefined || later === undefined ? (first ?? later) : joined([first, later]);
  }

  drop(task: string): void {
    this.#drafts.delete(task);
  }
}
