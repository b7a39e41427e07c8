import type { CallCost } from './demand.ts';
import type { Usage } from './usage.ts';
import type { Value } from './value.ts';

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
  /** The same in each try of the step, on any node, and different for every other request. */
  key: string;
  /** The answer that an earlier try has paid for. The gateway then asks no provider. */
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
   * The cap of `outputTokens` has cut the answer short. Counts its cost and discards the try, whatever that reports. The
   * step is tried again once the budgets have room for a longer answer; until then the run fails or asks a person.
   */
  cut(demand: CallDemand, outputTokens: number, usage: Usage): void;
  /**
   * Keeps a finished answer beside the run, and counts its cost, also after the try has ended. `done` follows when the
   * answer is durable, or with false when the agent has left this node.
   */
  keep(answer: Value, usage: Usage, done: (isKept: boolean) => void): void;
  /** Counts the cost of an answer that did not finish, also after the try has ended. */
  charge(usage: Usage): void;
  /** False once no try will ask for the answer: the step or its run is over, or the try has failed or timed out. */
  isWanted(): boolean;
  /** The request has no answer to keep, so a repetition in this try is the same call. */
  abandon(): void;
}

/**
 * Finds the call that a request of an agent is. `step`: the value of the `StepHeader`; `request`: a hash of path and body.
 * `over`: the try that sent the request works no longer. `unattributed`: a flow has sent it, and it names no step.
 * Undefined: the agent is no flow.
 */
export type BeginModelCall = (
  agent: string,
  step: string | undefined,
  request: string,
) => Promise<ModelCall | 'over' | 'unattributed' | undefined>;
