/** One operation as its client saw it. */
export interface Operation<Input, Output> {
  readonly id: number;
  readonly client: string;
  readonly input: Input;
  /** The answer, or undefined if it is unknown: the operation took effect at some moment after the call, or never. */
  readonly output: Output | undefined;
  readonly calledMs: number;
  /**
   * Time of the answer, in ms. Ignored without an output, since the moment at which a client gives up does not limit
   * the effect.
   */
  readonly returnedMs: number;
}

/**
 * The sequential specification of a service: a machine that takes one operation at a time. Its functions are pure
 * and change no state in place.
 */
export interface Model<State, Input, Output> {
  /**
   * The initial state of a history: `from`, if an earlier part of the history led to it, else that of a new service.
   * A model may analyse the whole history to exclude steps that cannot lead to its answers.
   */
  init(history: readonly Operation<Input, Output>[], from?: State): State;
  /**
   * The state after an operation, or undefined if the answer is impossible. Without an output: the effect of the
   * operation if it happens now.
   */
  step(state: State, input: Input, output: Output | undefined): State | undefined;
  /**
   * A short text that differs for states which this history can distinguish, if the same answered operations lead to
   * both and the unanswered operations used for one are a subset of those used for the other.
   */
  key(state: State): string;
  describe(input: Input, output: Output | undefined): string;
  describeState?(state: State): string;
  /**
   * Whether the operation, with this answer or without any, leaves every state unchanged, so that the search need
   * not place it.
   */
  changesNothing?(input: Input, output: Output | undefined): boolean;
  /**
   * The unanswered operations that are worth trying next, best first. An operation may be left out if a listed one,
   * or none, serves at least as well in every case.
   */
  worthTrying?(state: State, unanswered: readonly Operation<Input, Output>[]): readonly Operation<Input, Output>[];
  /** Splits an operation that takes effect in several steps. Each step keeps the times of the operation. */
  split?(operation: Operation<Input, Output>): readonly Operation<Input, Output>[];
}

export interface Limits {
  /** Maximum number of configurations (the placed operations and the state after them) that the search visits. */
  statesMax: number;
}

export interface Verdict<Input, Output> {
  verdict: 'linearizable' | 'violation' | 'undecided';
  /** Number of configurations that the search visited. */
  states: number;
  /** If linearizable, an order that explains every answer, with the unanswered operations that it needs. */
  order?: readonly Operation<Input, Output>[];
  /** If not linearizable, a readable explanation of what does not fit. */
  evidence?: string;
}

/** An operation that the search places next, by its number, and the state after it. */
interface Step<State> {
  index: number;
  state: State;
  key: string;
}

interface Frame<State> extends Step<State> {
  steps: Step<State>[];
  next: number;
  /** Whether the steps include the unanswered operations, or do not need them. */
  isOpened: boolean;
}

/**
 * Maximum number of sets of used unanswered operations that are kept per configuration for comparison, and of lines
 * of each kind in the evidence.
 */
const setsComparedMax = 64;
const linesShownMax = 20;

const isAnswered = <Input, Output>({ output }: Operation<Input, Output>): boolean => output !== undefined;
const answerMs = (operation: Operation<unknown, unknown>): number =>
  isAnswered(operation) ? operation.returnedMs : Number.POSITIVE_INFINITY;

/** A set of small numbers that is cheap to change and to serialize. */
class Bits {
  readonly words: Uint32Array;

  constructor(size: number) {
    this.words = new Uint32Array(Math.ceil(size / 32));
  }

  flip(index: number): void {
    this.words[index >>> 5] = (this.words[index >>> 5] ?? 0) ^ (1 << (index & 31));
  }

  has(index: number): boolean {
    return (((this.words[index >>> 5] ?? 0) >>> (index & 31)) & 1) === 1;
  }

  /**
   * A short text of the set. Operations are placed nearly in order, so the leading ones and trailing zeros are left
   * out.
   */
  text(): string {
    const low = this.words.findIndex((word) => word !== 0xffffffff);
    const high = this.words.findLastIndex((word) => word !== 0);
    return `${low}:${this.words.subarray(Math.max(0, low), high + 1).join('.')}`;
  }
}

/** The visited configurations. A configuration that used more unanswered operations than an equal one is no better. */
class Seen {
  readonly #sets = new Map<string, Uint32Array[]>();
  readonly #others = new Set<string>();

  /** Adds a configuration; returns false if an earlier one is at least as good. */
  add(name: string, { words }: Bits): boolean {
    const sets = this.#sets.get(name) ?? [];
    const exact = sets.length < setsComparedMax ? undefined : `${name}|${words.join('.')}`;
    const isBetter = (set: Uint32Array): boolean => set.every((word, at) => (word & ~(words[at] ?? 0)) === 0);
    if (sets.some(isBetter) || (exact !== undefined && this.#others.has(exact))) return false;
    if (exact !== undefined) this.#others.add(exact);
    else if (sets.push(words.slice()) === 1) this.#sets.set(name, sets);
    return true;
  }
}

/**
 * The answered operations that are not placed yet, in order of their calls. This is the doubly linked list of Lowe's
 * paper without entries for answers: the earliest answer among the operations called so far limits what may come
 * next.
 */
class Unplaced {
  readonly #operations: readonly Operation<unknown, unknown>[];
  readonly #next: number[];
  readonly #previous: number[];

  constructor(operations: readonly Operation<unknown, unknown>[]) {
    const { length } = operations;
    this.#operations = operations;
    // The entry after the last operation is the head of a circular list.
    this.#next = Array.from({ length: length + 1 }, (_, index) => (index + 1) % (length + 1));
    this.#previous = Array.from({ length: length + 1 }, (_, index) => (index + length) % (length + 1));
  }

  /** The operations that were called no later than the first answer, and the time of that answer. */
  front(): { called: number[]; untilMs: number } {
    const { length } = this.#operations;
    const called: number[] = [];
    let untilMs = Number.POSITIVE_INFINITY;
    for (let index = this.#next[length] ?? length; index < length; index = this.#next[index] ?? length) {
      const { calledMs, returnedMs } = this.#operations[index] as Operation<unknown, unknown>;
      if (calledMs > untilMs) break;
      untilMs = Math.min(untilMs, returnedMs);
      called.push(index);
    }
    return { called, untilMs };
  }

  lift(index: number): void {
    this.#join(this.#previous[index] ?? 0, this.#next[index] ?? 0);
  }

  /** Undoes the most recent `lift` that is still in effect. */
  unlift(index: number): void {
    const next = this.#next[index] ?? 0;
    this.#join(this.#previous[index] ?? 0, index);
    this.#join(index, next);
  }

  #join(a: number, b: number): void {
    this.#next[a] = b;
    this.#previous[b] = a;
  }
}

/**
 * Searches for an order of the operations that respects time and explains every answer. This is the depth-first
 * search of Wing and Gong ("Testing and verifying concurrent objects", 1993) with the cache of configurations by
 * Lowe ("Testing for linearizability", 2017). Unanswered operations are tried last, and only where they change the
 * state.
 */
class Search<State, Input, Output> {
  readonly #model: Model<State, Input, Output>;
  /** The answered operations, followed by the others; both in order of their calls. */
  readonly #operations: Operation<Input, Output>[];
  readonly #answeredCount: number;
  readonly #unplacedAnswers: Unplaced;
  readonly #placedAnswers: Bits;
  readonly #usedUnanswered: Bits;
  readonly #seenStates = new Seen();
  readonly #frames: Frame<State>[] = [];
  #leftCount: number;
  states = 0;
  /** States in which a complete order can end, by key. */
  readonly finals = new Map<string, State>();
  /** The order that explains the most answers among those from which the search backtracked, and the state after it. */
  deepest: { answers: number; order: Operation<Input, Output>[]; state: State };

  constructor(model: Model<State, Input, Output>, history: readonly Operation<Input, Output>[], from?: State) {
    this.#model = model;
    const byCall = history.toSorted((a, b) => a.calledMs - b.calledMs);
    const answered = byCall.filter(isAnswered);
    // An unanswered operation that changes nothing can be ignored.
    const open = byCall.filter((operation) => !isAnswered(operation) && !this.#changesNothing(operation));
    this.#operations = [...answered, ...open];
    this.#answeredCount = answered.length;
    this.#leftCount = this.#answeredCount;
    this.#unplacedAnswers = new Unplaced(answered);
    this.#placedAnswers = new Bits(this.#answeredCount);
    this.#usedUnanswered = new Bits(open.length);
    const state = model.init(byCall, from);
    this.deepest = { answers: -1, order: [], state };
    this.#push({ index: -1, state, key: model.key(state) });
  }

  /**
   * Searches until `finalsWanted` final states are found (true), there are no more (false), or the limit is reached
   * (undefined).
   */
  run(statesMax: number, finalsWanted: number): boolean | undefined {
    for (let frame = this.#frames.at(-1); frame !== undefined; frame = this.#frames.at(-1)) {
      if (this.#leftCount === 0) this.finals.set(frame.key, frame.state);
      if (this.finals.size >= finalsWanted) return true;
      const step = this.#leftCount === 0 ? undefined : this.#nextStep(frame);
      if (step === undefined) this.#turnBack(frame);
      else if (this.states < statesMax) this.#take(step);
      else return undefined;
    }
    return false;
  }

  /** The placed operations up to the last answered one, and the state after them. */
  order(): { order: Operation<Input, Output>[]; state: State } {
    const end = this.#frames.findLastIndex(({ index }) => index < this.#answeredCount);
    const frames = this.#frames.slice(0, end + 1);
    const { state } = frames.at(-1) as Frame<State>;
    return { order: frames.slice(1).map(({ index }) => this.#operation(index)), state };
  }

  #changesNothing({ input, output }: Operation<Input, Output>): boolean {
    return this.#model.changesNothing?.(input, output) === true;
  }

  #operation(index: number): Operation<Input, Output> {
    return this.#operations[index] as Operation<Input, Output>;
  }

  #push(step: Step<State>): void {
    this.states += 1;
    const steps = this.#unplacedAnswers.front().called.flatMap((index) => this.#step(step.state, index) ?? []);
    const free = steps.find(({ index }) => this.#changesNothing(this.#operation(index)));
    const isOpened = free !== undefined;
    this.#frames.push({ ...step, steps: isOpened ? [free] : steps, next: 0, isOpened });
  }

  #nextStep(frame: Frame<State>): Step<State> | undefined {
    if (frame.next === frame.steps.length && !frame.isOpened) {
      frame.isOpened = true;
      frame.steps.push(...this.#openSteps(frame));
    }
    frame.next += 1;
    return frame.steps[frame.next - 1];
  }

  #step(state: State, index: number): Step<State> | undefined {
    const { input, output } = this.#operation(index);
    const after = this.#model.step(state, input, output);
    return after === undefined ? undefined : { index, state: after, key: this.#model.key(after) };
  }

  #openSteps({ state, key, index: taken }: Frame<State>): Step<State>[] {
    const { untilMs } = this.#unplacedAnswers.front();
    const called = new Map<Operation<Input, Output>, number>();
    for (let index = this.#answeredCount; index < this.#operations.length; index++) {
      const operation = this.#operation(index);
      if (operation.calledMs > untilMs) break;
      if (!this.#usedUnanswered.has(index - this.#answeredCount)) called.set(operation, index);
    }
    const worth = this.#model.worthTrying?.(state, [...called.keys()]) ?? called.keys();
    // An unanswered operation is not worth placing if another unanswered one overwrites its effect at once.
    const before = taken >= this.#answeredCount ? this.#frames.at(-2) : undefined;
    return [...worth].flatMap((operation) => {
      const index = called.get(operation) ?? -1;
      const step = this.#step(state, index);
      if (step === undefined || step.key === key) return [];
      return before !== undefined && this.#step(before.state, index)?.key === step.key ? [] : [step];
    });
  }

  #take(step: Step<State>): void {
    this.#flip(step.index);
    if (!this.#seenStates.add(`${this.#placedAnswers.text()}|${step.key}`, this.#usedUnanswered))
      return this.#flip(step.index);
    if (step.index < this.#answeredCount) {
      this.#unplacedAnswers.lift(step.index);
      this.#leftCount -= 1;
    }
    this.#push(step);
  }

  #turnBack({ index }: Frame<State>): void {
    const answers = this.#answeredCount - this.#leftCount;
    if (answers > this.deepest.answers) this.deepest = { answers, ...this.order() };
    this.#frames.pop();
    if (index < 0) return;
    this.#flip(index);
    if (index >= this.#answeredCount) return;
    this.#unplacedAnswers.unlift(index);
    this.#leftCount += 1;
  }

  #flip(index: number): void {
    if (index < this.#answeredCount) this.#placedAnswers.flip(index);
    else this.#usedUnanswered.flip(index - this.#answeredCount);
  }
}

/**
 * Whether the operations of one key can have taken effect one after the other as the model says, each at a moment
 * between its call and its answer. The result is `undecided` if the search exceeds its limit, so a reported
 * violation is never false.
 */
export function checkLinearizable<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  limits: Limits,
  from?: State,
): Verdict<Input, Output> {
  const history = prepare(model, operations);
  const search = new Search(model, history, from);
  const found = search.run(limits.statesMax, 1);
  const { states } = search;
  if (found === true) return { verdict: 'linearizable', states, order: search.order().order };
  if (found === false) return { verdict: 'violation', states, evidence: explain(search, model, history, limits, from) };
  return { verdict: 'undecided', states, evidence: `${states} configurations were looked at, there are more` };
}

/**
 * Returns all states that a linearizable history can have led to, as initial states for its next part. Undefined if
 * they are not known within the limits, if there are more than `finalsMax`, or if an unanswered operation may still
 * change them.
 */
export function statesAfter<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  limits: Limits & { finalsMax: number },
  from?: State,
): State[] | undefined {
  if (!operations.every(isAnswered)) return undefined;
  const search = new Search(model, prepare(model, operations), from);
  return search.run(limits.statesMax, limits.finalsMax + 1) === false ? [...search.finals.values()] : undefined;
}

function prepare<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
): Operation<Input, Output>[] {
  for (const { id, calledMs, returnedMs, output } of operations) {
    if (Number.isFinite(calledMs) && (output === undefined || returnedMs >= calledMs)) continue;
    throw new RangeError(`operation ${id} was called at ${calledMs} ms and answered at ${returnedMs} ms`);
  }
  return operations.flatMap((operation) => model.split?.(operation) ?? [operation]);
}

/** The history as it was known after this number of answers. */
function prefixOf<Input, Output>(history: readonly Operation<Input, Output>[], answers: number) {
  const known = history.filter(isAnswered).toSorted((a, b) => answerMs(a) - answerMs(b));
  known.length = answers;
  const untilMs = known.at(-1)?.returnedMs ?? Number.NEGATIVE_INFINITY;
  const answered = new Set(known);
  const called = history.filter(({ calledMs }) => calledMs <= untilMs);
  return called.map((operation) => (answered.has(operation) ? operation : { ...operation, output: undefined }));
}

/**
 * Finds the shortest prefix that fits no order, the longest order within it, and the operations that this order
 * leaves out.
 */
function explain<State, Input, Output>(
  failed: Search<State, Input, Output>,
  model: Model<State, Input, Output>,
  history: readonly Operation<Input, Output>[],
  { statesMax }: Limits,
  from?: State,
): string {
  const total = history.filter(isAnswered).length;
  let search = failed;
  let prefix = [...history];
  let answers = total;
  const leftOut = () => {
    const placed = new Set(search.deepest.order);
    return prefix.filter((operation) => isAnswered(operation) && !placed.has(operation));
  };
  // All answers before the first unexplained one were explained, so the shortest prefix is at least that long. Binary
  // search finds it, since every longer prefix has no order either.
  const stuckMs = Math.min(...leftOut().map(answerMs));
  let fitting = history.filter((operation) => answerMs(operation) < stuckMs).length;
  for (let middle = fitting + 1; answers - fitting > 1; middle = (fitting + answers) >>> 1) {
    const shorter = prefixOf(history, middle);
    const attempt = new Search(model, shorter, from);
    if (attempt.run(statesMax, 1) === false) {
      search = attempt;
      prefix = shorter;
      answers = middle;
    } else fitting = middle;
  }
  const { order, state } = search.deepest;
  const left = leftOut().toSorted((a, b) => answerMs(a) - answerMs(b));
  const open = prefix.length - order.length - left.length;
  const show = (operation: Operation<Input, Output>): string => {
    const { client, input, output, calledMs, returnedMs } = operation;
    const answeredAt = output === undefined ? 'not answered' : `answered ${returnedMs.toFixed(3)} ms`;
    return `${client} ${model.describe(input, output)} (called ${calledMs.toFixed(3)} ms, ${answeredAt})`;
  };
  const isNext = ({ calledMs }: Operation<Input, Output>): boolean => left.every((one) => calledMs <= answerMs(one));
  const why = (one: Operation<Input, Output>): string => (isNext(one) ? 'impossible in that state' : 'called later');
  return [
    `no order of the operations explains the first ${answers} of ${total} answers; the longest that fits:`,
    ...order.map((operation, at) => `  ${at + 1}. ${show(operation)}`).slice(-linesShownMax),
    `after it the state is: ${model.describeState?.(state) ?? model.key(state)}; not placed:`,
    ...left.slice(0, linesShownMax).map((operation) => `  ${show(operation)}: ${why(operation)}`),
    ...(open === 0 ? [] : [`  and ${open} without an answer, none of which helps`]),
  ].join('\n');
}
