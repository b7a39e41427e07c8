import type { Usage } from './usage.ts';
import type { Value } from './value.ts';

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
 * Finds the call that a request of an agent is. `step`: the header `x-conclave-step`; `request`: a hash of path and body.
 * `over`: the try that sent the request works no longer. Undefined: the request comes from no step.
 */
export type BeginModelCall = (
  agent: string,
  step: string | undefined,
  request: string,
) => Promise<ModelCall | 'over' | undefined>;
