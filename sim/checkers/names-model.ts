import type { Outcome } from '../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../node/kernel/model/errors.ts';
import type { Model, Operation } from './linearizability.ts';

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
   * `ending`: the agent is deleted, but not yet known to be sealed at a majority of its holders. There is no agent,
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
 * What the cluster guarantees to operators about one agent name (`apply.ts`, `operator.ts`, `requests.ts`):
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
