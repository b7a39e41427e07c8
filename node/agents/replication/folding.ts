import type { Context } from '../../kernel/interface/context.ts';
import type { Replica } from './replica.ts';
import type { RowQueue } from './row-queue.ts';

/** The folded steps that all replicas of a node keep together, as a multiple of the limit for one. */
const keptFactor = 4;
/** The same for the sources of long copies, of which one may use it all: by default, two of the largest steps. */
const copiedFactor = 8;

/** Folds the committed steps of a node's replicas into their tables, in one write at a time for all of them. */
export class Folding {
  readonly #context: Context;
  readonly #queue: RowQueue;
  /** The replicas that are not at rest, each with its `unfoldedBytes` as last seen. */
  readonly #replicas = new Map<Replica, number>();
  #unfoldedBytes = 0;
  #isWriting = false;
  #waiting: (() => void)[] = [];

  constructor(context: Context, queue: RowQueue) {
    this.#context = context;
    this.#queue = queue;
  }

  onChanged(replica: Replica): void {
    const bytes = this.#note(replica);
    if (bytes >= this.#context.settings.foldBytes || this.#isBehind) this.#fold();
  }

  #note(replica: Replica): number {
    const bytes = replica.unfoldedBytes;
    this.#unfoldedBytes += bytes - (this.#replicas.get(replica) ?? 0);
    if (replica.isAtRest) this.#replicas.delete(replica);
    else this.#replicas.set(replica, bytes);
    return bytes;
  }

  get #isBehind(): boolean {
    return this.#unfoldedBytes > this.#context.settings.unfoldedBytesMax;
  }

  /** Calls `run` at once, unless the tables lag so far that hosts have to be slowed down. Calls keep their order. */
  whenKeepingUp(run: () => void): void {
    if (this.#isBehind || this.#waiting.length > 0) this.#waiting.push(run);
    else run();
  }

  #fold(): void {
    if (this.#isWriting) return;
    this.#isWriting = true;
    // The caller may be about to write the records of the entries that it has just committed, which have to come first.
    this.#context.out.complete(() => this.#write());
  }

  #write(): void {
    const isPressed = 2 * this.#unfoldedBytes > this.#context.settings.unfoldedBytesMax;
    const due = this.#replicas.keys().filter((replica) => (isPressed ? replica.unfoldedBytes > 0 : replica.isFoldDue));
    const folds = due.map((replica) => replica.fold()).toArray();
    this.#isWriting = folds.length > 0;
    if (folds.length === 0) return;
    this.#queue.write(
      folds.map(({ write }) => write),
      (tables) => {
        const records = folds.flatMap(({ done }, at) => done(tables[at] ?? { bytes: 0, isDamaged: true }));
        if (records.length > 0) this.#context.out.persist(records);
        this.#isWriting = false;
        this.tick();
      },
    );
  }

  tick(): void {
    const { keptStepsBytesMax } = this.#context.settings;
    let keptBytes = 0;
    let copiedBytes = 0;
    for (const replica of this.#replicas.keys()) {
      if (replica.feedsLongCopy) copiedBytes += replica.keptBytes;
      else keptBytes += replica.keptBytes;
    }
    const share = Math.min(1, (keptFactor * keptStepsBytesMax) / Math.max(1, keptBytes));
    const copiedShare = Math.min(1, (copiedFactor * keptStepsBytesMax) / Math.max(1, copiedBytes));
    let isDue = false;
    for (const replica of this.#replicas.keys()) {
      if (replica.feedsLongCopy) replica.forget(copiedShare * replica.keptBytes);
      else replica.forget(Math.min(keptStepsBytesMax, share * replica.keptBytes));
      this.#note(replica);
      isDue ||= replica.isFoldDue;
    }
    if (isDue || this.#isBehind) this.#fold();
    if (!this.#isBehind) for (const run of this.#waiting.splice(0)) run();
  }
}
