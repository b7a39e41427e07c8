import type { OperationKind } from './executor-protocol.ts';
import type { Usage } from './usage.ts';
import type { EndStatus, RunAddress } from './views.ts';

/**
 * Names a run, or with `key` one of its operations, in a trace. The journal has all of it, so every host of the run
 * derives the same span from it. `round`: how often an operator had retried the run by then.
 */
export interface TracePlace extends RunAddress {
  traceparent: string;
  round: number;
  key?: string;
}

interface Finished extends TracePlace {
  startedMs: number;
  endedMs: number;
  usage: Usage;
  /** The name of the error. Its message may quote the data of users. */
  error: string | undefined;
}

export interface FinishedRun extends Finished {
  flow: string;
  type: string;
  status: EndStatus;
  parent: RunAddress | undefined;
  /** The A2A context of the run. */
  conversation: string | undefined;
}

export interface FinishedOperation extends Finished {
  kind: OperationKind;
  name: string;
  tries: number;
  /** False if its run has ended first. */
  isClosed: boolean;
}

/** Makes the spans of runs. A span is made when its work has ended durably, by the host that the run has then. */
export interface RunTracer {
  /** The `traceparent` for a run that no traced request has started. */
  newTrace(run: RunAddress): string;
  /** The `traceparent` for work below a span. */
  below(place: TracePlace): string;
  runEnded(run: FinishedRun): void;
  operationEnded(operation: FinishedOperation): void;
}

/** The label of a run that has the id of its A2A context. */
export const contextLabel = 'a2a.context';
