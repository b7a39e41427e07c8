import type { Value } from './value.ts';

/** What calls of models have cost. */
export interface Usage {
  tokens: number;
  /** The cost of the calls that had a price. */
  usd: number;
  /** The number of calls without a price, whose cost is unknown. Absent if there were none. */
  unpriced?: number;
}

export const noUsage: Usage = { tokens: 0, usd: 0 };

export function sumOf(a: Usage, b: Usage): Usage {
  const unpriced = (a.unpriced ?? 0) + (b.unpriced ?? 0);
  return { tokens: a.tokens + b.tokens, usd: a.usd + b.usd, ...(unpriced > 0 && { unpriced }) };
}

/** The cost of a model call as a function of its output. `unpriced` in `input` means that the dollars are unknown. */
interface CallCost {
  /** The estimated cost of the request without any output. */
  input: Usage;
  /** The part of `input.tokens` that the provider may add to the request, for the message of a shortage. */
  unseenTokens?: number;
  /** The cost of one more output token in each choice of the answer. */
  perToken: Usage;
}

/** What a model call asks of the budgets above its step: between `outputMin` and `outputMax` output tokens. */
export interface Demand extends CallCost {
  outputMin: number;
  outputMax: number;
}

/** What a request without a limit of its own reserves, so that several fit into a large budget. Few models can write more. */
export const usualOutputMax = 128_000;

export const costOf = ({ input, perToken }: CallCost, outputTokens: number): Usage => ({
  tokens: input.tokens + outputTokens * perToken.tokens,
  usd: input.usd + outputTokens * perToken.usd,
});

/**
 * The output that counts for a call whose answer nobody has seen. Counting none would let a run spend without bound, and
 * counting the whole cap could take the whole budget.
 */
export const lostOutputOf = (outputMax: number): number => Math.ceil(outputMax / 10);

/** What a request may cost. `outputMax`: the limit that the request or its model sets to each choice of its answer. */
export interface CallDemand extends CallCost {
  outputMin: number;
  outputMax: number | undefined;
}

/**
 * The request may be sent, under a budget with this range for the cap on its output, or not at all. `spent`: the run fails, or its step waits for a
 * person. `unpriced`: a budget is in dollars, and the model has no price. `stopped`: the step or the agent has ended.
 */
export type Verdict =
  | { outputMin?: number; outputMax?: number; refusal?: undefined }
  | { refusal: 'spent' | 'unpriced' | 'stopped'; outputMax?: undefined };

/** One request of a step to the model gateway. */
export interface ModelCall {
  run: string;
  flow: string;
  /** The same in each attempt of the step, on any node, and different for every other request. */
  key: string;
  /** The answer that an earlier attempt has paid for, with its contents. The gateway then asks no provider. */
  kept: Value | undefined;
  /** The span of the step, if the run has a trace. */
  traceparent: string | undefined;
  /** Whether the run, or one above it, has a budget. */
  isBudgeted: boolean;
  /**
   * Waits until the request may be sent: for a reservation of `demand`, which a call under a budget has to give, and for
   * the end of a wind-down. `done` is called at most once, perhaps from within this call. Returns the function that ends
   * the call and frees its reservation. It has to follow on every end of the request, after its cost was counted.
   */
  admit(demand: CallDemand | undefined, done: (verdict: Verdict) => void): () => void;
  /**
   * The cap of `outputTokens` has cut the answer short. Counts its cost and discards the attempt, whatever that reports. The
   * step is tried again once the budgets have capacity for a longer answer; until then the run fails or asks a person.
   */
  cut(demand: CallDemand, outputTokens: number, usage: Usage): void;
  /**
   * Keeps a finished answer beside the run, and counts its cost, also after the attempt has ended. `done` follows when the
   * answer is durable, or with false when the agent has left this node.
   */
  keep(answer: Value, usage: Usage, done: (isKept: boolean) => void): void;
  /** Counts the cost of an answer that did not finish, also after the attempt has ended. */
  charge(usage: Usage): void;
  /** False once no attempt will ask for the answer: the step or its run is over, or the attempt has failed or timed out. */
  isWanted(): boolean;
  /** The request has no answer to keep, so a repetition in this attempt is the same call. */
  abandon(): void;
}

/**
 * Finds the call that a request of an agent is. `step`: the value of the `StepHeader`; `request`: a hash of path and body.
 * `over`: the attempt that sent the request works no longer. `unattributed`: a flow has sent it, and it names no step.
 * Undefined: the agent is no flow.
 */
export type BeginModelCall = (
  agent: string,
  step: string | undefined,
  request: string,
) => Promise<ModelCall | 'over' | 'unattributed' | undefined>;
