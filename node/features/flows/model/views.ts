import type { Failure, OperationKind } from './executor-protocol.ts';
import type { Budget } from './manifest.ts';
import type { Usage } from './model-call.ts';
import type { Value } from './value.ts';

export const endStatuses = ['succeeded', 'failed', 'cancelled'] as const;
export type EndStatus = (typeof endStatuses)[number];
/**
 * `queued`: the flow's `parallel` leaves no capacity yet. `waiting`: the run only waits for its operations. `cancelling`: the
 * run or one that it called cleans up.
 */
export const runStatuses = ['queued', 'running', 'waiting', 'cancelling', ...endStatuses] as const;
export type RunStatus = (typeof runStatuses)[number];

export interface RunAddress {
  agent: string;
  run: string;
}

/** Times are the wall clock of the agent's host, ms since 1970. */
export interface RunSummary {
  id: string;
  flow: string;
  type: string;
  agent: string;
  status: RunStatus;
  startedMs: number;
  endedMs?: number;
  /** The name of a token, `schedule`, or `task`; missing for a run that another one called. */
  startedBy?: string;
  parent?: RunAddress;
  /** With that of the runs that it called. */
  usage: Usage;
  operations: number;
  /** The beginning of the input's JSON. */
  preview: string;
  /** How often the run continued after an end; missing for none. */
  retries?: number;
  /** The time from those ends to their retries. */
  haltedMs?: number;
  /** The first operation that is not over. */
  current?: { kind: OperationKind; name: string };
  /** The oldest open approval of the run or of a run below it. */
  asked?: Asked;
  labels?: Record<string, string>;
  error?: Failure;
  /** Why the run was asked to clean up. */
  cancelReason?: string;
}

export interface OperationView {
  key: string;
  kind: OperationKind;
  name: string;
  openedMs: number;
  closedMs?: number;
  /** When a sleep ends, a wait times out, or a step is tried again. */
  dueMs?: number;
  tries: number;
  usage: Usage;
  /** Of a step that is not closed: the failure of its last attempt. */
  error?: Failure;
  /** The run that a call began. */
  child?: RunAddress & { type: string };
  /** The id of an approval. */
  approval?: string;
  /** Of an approval that is closed. `by` is null after its timeout. */
  answer?: { approved: boolean; by: string | null; comment?: string };
  halts?: Halts;
}

/** The times from a run's end to an operator's retry, in which one of its operations did nothing. */
export interface Halts {
  totalMs: number;
  latest: { fromMs: number; toMs: number }[];
}

export interface RunDetail extends RunSummary {
  input: Value;
  result?: Value;
  /** With all that people have added to it. */
  budget?: Budget;
  traceparent?: string;
  /** The position of the latest event. */
  position: number;
  /** The latest operations, in their order. */
  steps: OperationView[];
}

export interface ApprovalView {
  id: string;
  flow: string;
  type: string;
  run: string;
  question: string;
  details: Value;
  askedMs: number;
  dueMs?: number;
}

/** The events that the readers of a run's callers get too. `stream` names one `run.stream`. */
export type StreamEvent =
  | { type: 'piece'; stream: string; name: string; text: string }
  /** The earlier pieces of this stream are invalid: a new attempt begins, or the run succeeds without the stream's end. */
  | { type: 'restarted'; stream: string; name: string }
  /** An attempt of the step `name` in `run` has failed for a new reason, and the next one begins at `dueMs`. */
  | { type: 'delayed'; atMs: number; run: string; name: string; dueMs: number; error: Failure };

/** The run `run`, which this one has called directly or through others, waits for an approval. */
export interface Asked {
  type: 'asked';
  atMs: number;
  approval: string;
  run: string;
}

/** `settled`: that approval is answered, or no longer needed. `request`: the id that came with the answer. */
export type QuestionEvent = Asked | { type: 'settled'; atMs: number; approval: string; request?: string };

export type RunEvent =
  | StreamEvent
  | QuestionEvent
  | { type: 'started' | 'retried'; atMs: number }
  /** `approval`: its id. */
  | { type: 'opened'; atMs: number; key: string; kind: OperationKind; name: string; approval?: string }
  /** `request`: the id that came with the answer to an approval. */
  | { type: 'closed'; atMs: number; key: string; kind: OperationKind; name: string; error?: Failure; request?: string }
  | { type: 'ended'; atMs: number; status: EndStatus; error?: Failure };

/** Positions count a run's events from 1, and the first of `events` follows the one that the reader named. */
export interface EventPage {
  events: RunEvent[];
  /** The run has ended, and the page reaches its last event. */
  isOver: boolean;
}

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
