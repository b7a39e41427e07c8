import { checkLinearizable, type Limits, type Model, type Operation, statesAfter, type Verdict } from './search.ts';

export interface HistoryLimits extends Limits {
  /** Maximum number of operations that are kept per key. */
  operationsMax: number;
}

/** A verdict, and the key to which it applies. */
export interface Judgement<Input, Output> extends Verdict<Input, Output> {
  /** Number of recorded operations, including those that were judged and forgotten. */
  operations: number;
  /** Why recording stopped, if it did: the verdict covers the operations before that. */
  stopped?: string;
}

export interface Recorded<Input, Output> {
  key: string;
  operation: Operation<Input, Output>;
}

interface Chapter<State, Input, Output> {
  operations: Map<number, Operation<Input, Output>>;
  /** Number of operations without an answer, whether or not a client still waits for it. */
  open: number;
  /** All states that the forgotten operations can have led to. */
  from: (State | undefined)[];
  forgotten: number;
  forgetAt: number;
  lastMs: number;
  stopped: string | undefined;
  /** Violation that was found when a part of the history was about to be forgotten. */
  violation: Verdict<Input, Output> | undefined;
}

/** Maximum number of possible states after a forgotten part. */
const statesLeftMax = 16;
/** Distance between events of the same moment, in ms, which keeps them in the order of recording. */
const apartMs = 1e-6;

/**
 * Records calls and answers of clients while a world runs, by key. Independent objects are judged separately, which
 * is sound (Herlihy and Wing, "Linearizability", 1990, section 3.2: locality) and much cheaper.
 *
 * Memory is bounded: when a key has many operations and none is in flight, they are judged and forgotten, except for
 * the states that they can have led to. If an answer never comes, there is no such moment. Recording of that key
 * then stops at the limit, and the verdict says so.
 */
export class History<State, Input, Output> {
  readonly #model: Model<State, Input, Output>;
  readonly #limits: HistoryLimits;
  readonly #chapters = new Map<string, Chapter<State, Input, Output>>();
  readonly #open = new Map<number, Recorded<Input, Output>>();
  #count = 0;

  constructor(model: Model<State, Input, Output>, limits: HistoryLimits) {
    this.#model = model;
    this.#limits = limits;
  }

  get keys(): string[] {
    return [...this.#chapters.keys()];
  }

  /** Records a call and returns an id for its answer. Calls must come in the order in which things happen. */
  called(key: string, client: string, input: Input, atMs: number): number {
    const id = ++this.#count;
    const chapter = this.#chapter(key);
    this.#freeCapacity(chapter, atMs);
    if (chapter.stopped !== undefined) return id;
    const calledMs = stamp(chapter, atMs);
    const operation = { id, client, input, output: undefined, calledMs, returnedMs: Number.POSITIVE_INFINITY };
    chapter.operations.set(id, operation);
    chapter.open += 1;
    this.#open.set(id, { key, operation });
    return id;
  }

  /** Records an answer. An answer for which the client no longer waits is ignored. */
  returned(id: number, output: Output, atMs: number): void {
    const recorded = this.#open.get(id);
    if (recorded === undefined) return;
    const chapter = this.#chapter(recorded.key);
    // The answer may depend on operations after the end of the recording.
    if (chapter.stopped !== undefined) return;
    this.#open.delete(id);
    chapter.open -= 1;
    chapter.operations.set(id, { ...recorded.operation, output, returnedMs: stamp(chapter, atMs) });
  }

  /** Records that the client no longer waits for an answer: the operation may take effect later, or never. */
  unknown(id: number): void {
    const recorded = this.#open.get(id);
    if (recorded === undefined) return;
    this.#open.delete(id);
    const chapter = this.#chapter(recorded.key);
    if (chapter.stopped !== undefined || !this.#model.changesNothing?.(recorded.operation.input, undefined)) return;
    chapter.operations.delete(id);
    chapter.open -= 1;
  }

  /** The operation that waits for an answer under this id. */
  waiting(id: number): Recorded<Input, Output> | undefined {
    return this.#open.get(id);
  }

  /**
   * Records that an object returned to an earlier state, as its clients were told. Operations that this state does
   * not include, according to `isIn`, may take effect again, or never. Without a state the key is not judged any
   * more.
   */
  goBack(key: string, from: State | undefined, isIn: (input: Input) => boolean): void {
    const chapter = this.#chapter(key);
    if (chapter.stopped !== undefined) return;
    const verdict = this.#judge(chapter);
    if (verdict.verdict === 'violation') chapter.violation ??= verdict;
    for (const [id, operation] of chapter.operations) {
      const isOpen = operation.output === undefined;
      if (this.#model.changesNothing?.(operation.input, undefined) || (!isOpen && isIn(operation.input))) {
        chapter.operations.delete(id);
        this.#open.delete(id);
        if (isOpen) chapter.open -= 1;
      } else if (!isOpen) {
        chapter.operations.set(id, { ...operation, output: undefined, returnedMs: Number.POSITIVE_INFINITY });
        chapter.open += 1;
      }
    }
    if (from === undefined) chapter.stopped = 'it went back to a state that nobody knows';
    else chapter.from = [from];
  }

  /** Operations of a key that are still kept. */
  operations(key: string): Operation<Input, Output>[] {
    return [...(this.#chapters.get(key)?.operations.values() ?? [])];
  }

  check(key: string): Judgement<Input, Output> {
    const chapter = this.#chapters.get(key) ?? this.#begin();
    const verdict = chapter.violation ?? this.#judge(chapter);
    const operations = chapter.forgotten + chapter.operations.size;
    return { ...verdict, operations, ...(chapter.stopped === undefined ? {} : { stopped: chapter.stopped }) };
  }

  /** Whether the operations are linearizable from any of the possible initial states. */
  #judge({ operations, from }: Chapter<State, Input, Output>): Verdict<Input, Output> {
    const list = [...operations.values()];
    let worst: Verdict<Input, Output> | undefined;
    for (const state of from) {
      const verdict = checkLinearizable(this.#model, list, this.#limits, state);
      if (verdict.verdict === 'linearizable') return verdict;
      if (worst === undefined || verdict.verdict === 'undecided') worst = verdict;
    }
    return worst ?? { verdict: 'undecided', states: 0, evidence: 'there is no state to begin with' };
  }

  #freeCapacity(chapter: Chapter<State, Input, Output>, atMs: number): void {
    const { size } = chapter.operations;
    if (chapter.stopped !== undefined || size < chapter.forgetAt) return;
    if (chapter.open === 0) this.#forget(chapter);
    if (chapter.violation !== undefined) chapter.stopped = `what came before ${atMs.toFixed(3)} ms is a violation`;
    else if (chapter.operations.size >= this.#limits.operationsMax) {
      const why = chapter.open > 0 ? 'some are without an answer' : 'too much is possible after them';
      chapter.stopped = `recorded until ${atMs.toFixed(3)} ms: there are ${size} operations, and ${why}`;
    }
  }

  /**
   * Judges and forgets the recorded operations while none is in flight. Only the states that they can have led to
   * are kept.
   */
  #forget(chapter: Chapter<State, Input, Output>): void {
    const list = [...chapter.operations.values()];
    const limits = { statesMax: this.#limits.statesMax, finalsMax: statesLeftMax };
    const left = new Map<string, State>();
    for (const from of chapter.from) {
      const states = statesAfter(this.#model, list, limits, from);
      for (const state of states ?? []) left.set(this.#model.key(state), state);
      if (states === undefined || left.size > statesLeftMax) {
        // The next attempt comes only when the limit is reached.
        chapter.forgetAt = this.#limits.operationsMax;
        return;
      }
    }
    if (left.size === 0) chapter.violation = this.#judge(chapter);
    else {
      chapter.from = [...left.values()];
      chapter.forgotten += chapter.operations.size;
      chapter.operations.clear();
      chapter.forgetAt = this.#limits.operationsMax / 2;
    }
  }

  #chapter(key: string): Chapter<State, Input, Output> {
    const chapter = this.#chapters.get(key) ?? this.#begin();
    this.#chapters.set(key, chapter);
    return chapter;
  }

  #begin(): Chapter<State, Input, Output> {
    return {
      operations: new Map(),
      open: 0,
      from: [undefined],
      forgotten: 0,
      // The first attempt comes early, since moments with nothing in flight are rare.
      forgetAt: this.#limits.operationsMax / 2,
      lastMs: Number.NEGATIVE_INFINITY,
      stopped: undefined,
      violation: undefined,
    };
  }
}

/**
 * Returns a strictly increasing time. A world takes one step at a time, so the event that was recorded first came
 * first, even at the same moment.
 */
function stamp(chapter: { lastMs: number }, atMs: number): number {
  chapter.lastMs = Math.max(atMs, chapter.lastMs + apartMs);
  return chapter.lastMs;
}
