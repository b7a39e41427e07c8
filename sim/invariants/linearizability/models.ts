import type { Outcome } from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { CounterState } from '../../world/counter.ts';
import type { Model, Operation } from './search.ts';

/** A task that counts its serial, or a read of the agent's state. */
export type CounterInput = { type: 'task'; serial: number } | { type: 'read' };
/**
 * Answer to a task: the total after it, or a failure, which changed nothing and never will. Answer to a read: the
 * state.
 */
export type CounterOutput = { type: 'task'; total: number } | { type: 'failed' } | ({ type: 'read' } & CounterState);
export type CounterOperation = Operation<CounterInput, CounterOutput>;

/** Range of positions, which are totals, at which an unanswered serial can have taken effect. */
interface Span {
  after: number;
  until: number;
}

/** Facts that follow from all answers of a history together. */
interface Answers {
  /** Serials that earlier pieces of the history counted, with the total after each. */
  earlier: ReadonlyMap<number, number>;
  /** The total after each acknowledged serial, and the serial for each total. */
  totals: Map<number, number>;
  owners: Map<number, number>;
  failed: Set<number>;
  spans: Map<number, Span>;
}

/**
 * Progress of the counter. It includes all acknowledged serials up to the total, and of the others those that are
 * listed.
 */
export interface CounterProgress {
  total: number;
  unanswered: ReadonlyMap<number, number>;
  answers: Answers;
}

/**
 * The simulator's counter agent. Each serial takes effect at most once, however often it is sent, and its answer is
 * always the total after it. A read returns the total and the serials that were counted.
 *
 * Totals are dense and unique, so the answers fix the position of every acknowledged serial in advance, and the
 * reads bound the positions of the others. The search has nothing to guess, and its cost is about linear in the
 * length of the history.
 */
export const counterModel: Model<CounterProgress, CounterInput, CounterOutput> = {
  init: (history, from) => ({
    total: from?.total ?? 0,
    unanswered: new Map(),
    answers: answersOf(history, from === undefined ? new Map() : countedBy(from), from?.total ?? 0),
  }),

  step(state, input, output) {
    if (input.type === 'read') return output === undefined || isStateOf(state, output) ? state : undefined;
    const { serial } = input;
    const counted = totalOf(state, serial);
    if (output === undefined) return isNext(state, serial) ? count(state, serial) : state;
    if (output.type === 'failed') return counted === undefined ? state : undefined;
    if (output.type === 'read') return undefined;
    if (counted !== undefined) return counted === output.total ? state : undefined;
    const isOwner = output.total === state.total + 1 && state.answers.owners.get(output.total) === serial;
    return isOwner ? count(state, serial) : undefined;
  },

  // For a given set of placed operations, the total determines how many unanswered serials were counted; the search
  // knows which.
  key: (state) => String(state.total),

  describe: (input, output) =>
    `${input.type === 'read' ? 'read' : `task ${input.serial}`} → ${output === undefined ? 'no answer' : show(output)}`,

  describeState: (state) => show(stateOf(state)),

  changesNothing: (input, output) => input.type === 'read' || output?.type === 'failed',

  /**
   * Returns the serial that was answered with the next total, or else the first unanswered serial that fits. Any of
   * them will do: serials that the same read is the first to show are interchangeable, since the read before it
   * excludes the others.
   */
  worthTrying(state, unanswered) {
    const fitting = unanswered.find(({ input }) => input.type === 'task' && isNext(state, input.serial));
    return fitting === undefined ? [] : [fitting];
  },
};

function answersOf(
  history: readonly CounterOperation[],
  earlier: ReadonlyMap<number, number>,
  startTotal: number,
): Answers {
  const answers: Answers = { earlier, totals: new Map(), owners: new Map(), failed: new Set(), spans: new Map() };
  const { totals, owners, failed, spans } = answers;
  const tasks = history.flatMap(({ input, output }) => (input.type === 'task' ? [{ ...input, output }] : []));
  for (const { serial, output } of tasks) if (output?.type === 'failed') failed.add(serial);
  for (const { serial, output } of tasks) {
    if (output?.type !== 'task') continue;
    const { total } = output;
    // If answers contradict each other, only the first is used: no order explains the others.
    const isFree = !totals.has(serial) && !owners.has(total) && !earlier.has(serial) && !failed.has(serial);
    if (!isFree || !Number.isSafeInteger(total) || total <= startTotal) continue;
    totals.set(serial, total);
    owners.set(total, serial);
  }
  for (const { serial, output } of tasks) {
    if (output !== undefined || totals.has(serial)) continue;
    spans.set(serial, { after: startTotal, until: Number.POSITIVE_INFINITY });
  }
  for (const { input, output } of history) {
    if (input.type === 'read' && output?.type === 'read') narrow(spans, output);
  }
  return answers;
}

/** Narrows the ranges by one read: a serial that the read shows was counted by then, any other was not. */
function narrow(spans: Map<number, Span>, { total, counts }: CounterState): void {
  for (const [serial, span] of spans) {
    if (counts[serial] === undefined) span.after = Math.max(span.after, total);
    else span.until = Math.min(span.until, total);
  }
}

/** Whether an unanswered serial can be counted next. */
function isNext(state: CounterProgress, serial: number): boolean {
  const { total, answers } = state;
  const owner = answers.owners.get(total + 1);
  if (owner !== undefined) return owner === serial;
  const span = answers.spans.get(serial);
  if (span === undefined || total < span.after || total >= span.until) return false;
  return totalOf(state, serial) === undefined && !answers.failed.has(serial);
}

/** The total after a serial that has been counted. */
function totalOf({ total, unanswered, answers }: CounterProgress, serial: number): number | undefined {
  const owned = answers.totals.get(serial);
  if (owned !== undefined) return owned <= total ? owned : undefined;
  return answers.earlier.get(serial) ?? unanswered.get(serial);
}

function count(state: CounterProgress, serial: number): CounterProgress {
  const total = state.total + 1;
  if (state.answers.totals.has(serial)) return { ...state, total };
  return { ...state, total, unanswered: new Map(state.unanswered).set(serial, total) };
}

/** A counter that has reached this total, with the total after each earlier serial. */
export function progressOf(total: number, earlier: ReadonlyMap<number, number>): CounterProgress {
  return { total, unanswered: new Map(), answers: answersOf([], earlier, total) };
}

function countedBy({ total, unanswered, answers }: CounterProgress): Map<number, number> {
  const owned = [...answers.totals].filter(([, after]) => after <= total);
  return new Map([...answers.earlier, ...unanswered, ...owned]);
}

function stateOf(state: CounterProgress): CounterOutput {
  const counts = Object.fromEntries([...countedBy(state).keys()].map((serial) => [serial, 1]));
  return { type: 'read', total: state.total, counts };
}

/** The serials of each well-formed read. They are cached, since the search needs them often and parsing is slow. */
const serialsOfReads = new WeakMap<CounterOutput & CounterState, number[] | 'wrong'>();

function serialsOf(read: CounterOutput & CounterState): number[] | 'wrong' {
  let serials = serialsOfReads.get(read);
  if (serials === undefined) {
    const counts = Object.entries(read.counts);
    const isRight = counts.length === read.total && counts.every(([, times]) => times === 1);
    serials = isRight ? counts.map(([serial]) => Number(serial)) : 'wrong';
    serialsOfReads.set(read, serials);
  }
  return serials;
}

/** Whether a read can return this state: exactly the serials that are counted, each once. */
function isStateOf(state: CounterProgress, output: CounterOutput): boolean {
  if (output.type !== 'read' || output.total !== state.total) return false;
  const serials = serialsOf(output);
  return serials !== 'wrong' && serials.every((serial) => totalOf(state, serial) !== undefined);
}

const serialsShownMax = 24;

function show(output: CounterOutput): string {
  if (output.type === 'failed') return 'failed';
  if (output.type === 'task') return `total ${output.total}`;
  const serials = Object.entries(output.counts).map(([serial, times]) =>
    times === 1 ? serial : `${serial} ×${times}`,
  );
  const omitted = serials.length - serialsShownMax;
  const shown = [...(omitted > 0 ? [`… ${omitted} more`] : []), ...serials.slice(-serialsShownMax)];
  return `total ${output.total} of serials ${shown.join(', ') || 'none'}`;
}

/** An operation on one agent name. `gone` is the second half of a deletion; only the model creates it. */
export type NamesInput =
  | { type: 'deploy'; request: string }
  | { type: 'delete'; deletion?: number }
  | { type: 'migrate' }
  | { type: 'gone'; deletion: number };

/** `refused`: an error that has nothing to do with the name. */
export type NamesOutput = 'ok' | 'agentExists' | 'agentUnknown' | 'refused';
export type NamesOperation = Operation<NamesInput, NamesOutput>;

export interface NameState {
  /**
   * `ending`: the agent is deleted, but not yet known to be sealed at a majority of its replicas. There is no agent,
   * and the name is not free.
   */
  phase: 'free' | 'present' | 'ending';
  /** Deploy requests that took effect. */
  requests: ReadonlySet<string>;
  /** Deletions that were answered, and are between their two halves. */
  deletions: ReadonlySet<number>;
  /** Requests that occur more than once in the history. For the others it does not matter which of them took effect. */
  repeated: ReadonlySet<string>;
}

/** Errors that are returned before anything is proposed, so nothing was changed. */
const refusals: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'bodyMalformed',
  'strategyUnknown',
  'typeUnknown',
  'agentUnplaceable',
  'agentsTooMany',
  'nodeUnknown',
  'nodeNotEligible',
  'agentBusyMoving',
]);

/** The error with which each operation is refused because of the name. */
const denials: { [T in NamesInput['type']]?: NamesOutput } = {
  deploy: 'agentExists',
  delete: 'agentUnknown',
  migrate: 'agentUnknown',
};

/** The answer in terms of the model; undefined if this attempt, or an earlier one, may still take effect. */
export function namesOutput(outcome: Outcome | undefined): NamesOutput | undefined {
  if (outcome === undefined) return undefined;
  if (outcome.ok) return 'ok';
  const { code } = outcome.error;
  if (code === 'agentExists' || code === 'agentUnknown') return code;
  return refusals.has(code) ? 'refused' : undefined;
}

/**
 * What the cluster guarantees to operators about one agent name:
 *
 * - `deploy` of one agent under that name. `ok`: the name was free and the agent was created, or the same request
 *   had created one before, which may be deleted again by now. `agentExists`: there was an agent, or the deletion of
 *   one was not complete yet, and this request had created none.
 * - `delete`. `ok`: at some moment there was no agent any more, and at a later one, still before the answer, its
 *   name was free. The answer does not tell whether there had been an agent: when a first attempt may have deleted it,
 *   its absence is `ok`, too. `agentUnknown`: there was none, and nothing was changed. Between the two moments,
 *   deployments return `agentExists` and migrations `agentUnknown`.
 * - `migrate`. `ok`: there was an agent. `agentUnknown`: there was none.
 * - Other errors tell nothing about the name, except that nothing was changed.
 *
 * Each operation takes effect at most once, however often the node that was asked forwards it. A client that repeats
 * an operation makes a new one, which must be recorded beside the first: the first may still take effect, as any
 * unanswered operation.
 *
 * The model covers requests that name one agent each, and each name separately: deployments of several agents
 * generate their own names. A request is forgotten after 1,000 others (`limits.requestsRememberedMax`).
 */
export const namesModel: Model<NameState, NamesInput, NamesOutput> = {
  init: (history, from) => ({
    phase: from?.phase ?? 'free',
    requests: from?.requests ?? new Set(),
    deletions: new Set(),
    repeated: repeatedIn(history, from?.requests ?? new Set()),
  }),

  step(state, input, output) {
    if (output === 'refused') return state;
    if (output !== undefined && output !== 'ok' && output !== denials[input.type]) return undefined;
    switch (input.type) {
      case 'deploy':
        return deploy(state, input.request, output);
      case 'delete':
        return remove(state, input.deletion, output);
      case 'gone':
        return end(state, input.deletion, output);
      case 'migrate':
        return output === undefined || (output === 'ok') === (state.phase === 'present') ? state : undefined;
    }
  },

  key({ phase, requests, deletions, repeated }) {
    const known = [...requests].filter((request) => repeated.has(request));
    return `${phase} ${JSON.stringify([known.sort(), [...deletions].sort()])}`;
  },

  describe(input, output) {
    const what = input.type === 'gone' ? 'the end of its delete' : input.type;
    return `${input.type === 'deploy' ? `deploy (request ${input.request})` : what} → ${output ?? 'no answer'}`;
  },

  describeState({ phase, deletions }) {
    const words = { free: 'the name is free', present: 'there is an agent', ending: 'the agent is ending' }[phase];
    return deletions.size === 0 ? words : `${words}, deletions under way: ${deletions.size}`;
  },

  changesNothing: (input, output) => input.type === 'migrate' || (output !== undefined && output !== 'ok'),

  /** Unanswered operations with the same effect are interchangeable, so only the first of them is tried. */
  worthTrying({ repeated }, unanswered) {
    const kinds = new Map<string, NamesOperation>();
    for (const operation of unanswered) {
      const { input } = operation;
      const isOwn = input.type === 'deploy' && repeated.has(input.request);
      const kind = isOwn ? `deploy ${input.request}` : input.type;
      if (!kinds.has(kind)) kinds.set(kind, operation);
    }
    return [...kinds.values()];
  },

  split(operation) {
    const { id, input, output } = operation;
    if (input.type !== 'delete' || (output !== 'ok' && output !== undefined)) return [operation];
    const halves: NamesInput[] = [
      { type: 'delete', deletion: id },
      { type: 'gone', deletion: id },
    ];
    return halves.map((half) => ({ ...operation, input: half }));
  },
};

function deploy(state: NameState, request: string, output: NamesOutput | undefined): NameState | undefined {
  const isRemembered = state.requests.has(request);
  const makes = state.phase === 'free' && !isRemembered;
  if (output === 'agentExists') return makes || isRemembered ? undefined : state;
  if (makes) return { ...state, phase: 'present', requests: new Set(state.requests).add(request) };
  return output === undefined || isRemembered ? state : undefined;
}

function remove(state: NameState, deletion = -1, output?: NamesOutput): NameState | undefined {
  if (output === 'agentUnknown') return state.phase === 'present' ? undefined : state;
  const phase = state.phase === 'present' ? 'ending' : state.phase;
  // An unanswered deletion may complete at any time, or need not be waited for. Only answered ones have an order to
  // keep.
  if (output === undefined) return { ...state, phase };
  return { ...state, phase, deletions: new Set(state.deletions).add(deletion) };
}

function end(state: NameState, deletion: number, output: NamesOutput | undefined): NameState | undefined {
  const phase = state.phase === 'ending' ? 'free' : state.phase;
  if (output === undefined) return { ...state, phase };
  if (!state.deletions.has(deletion)) return undefined;
  const deletions = new Set(state.deletions);
  deletions.delete(deletion);
  return { ...state, phase, deletions };
}

function repeatedIn(history: readonly NamesOperation[], before: ReadonlySet<string>): Set<string> {
  const seen = new Set(before);
  const repeated = new Set<string>();
  for (const { input } of history) {
    if (input.type !== 'deploy') continue;
    if (seen.has(input.request)) repeated.add(input.request);
    seen.add(input.request);
  }
  return repeated;
}
