import type { Usage } from './usage.ts';

/** The cost of a model call as a function of its output. `unpriced` in `input` means that the dollars are unknown. */
export interface CallCost {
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
