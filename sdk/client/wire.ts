// The JSON of the HTTP API. test/sdk/client/types.test.ts compares these types with the schemas of the OpenAPI document.

export type EndStatus = 'succeeded' | 'failed' | 'cancelled';
/** `queued`: the flow's `parallel` leaves no room yet. `waiting`: the run only waits. */
export type RunStatus = 'queued' | 'running' | 'waiting' | 'cancelling' | EndStatus;
export type OperationKind = 'step' | 'stream' | 'call' | 'approval' | 'event' | 'sleep';

export interface Failure {
  name: string;
  message: string;
  /** The `code` of the error, if it had one. */
  code?: string | number;
}

export interface Usage {
  tokens: number;
  /** Null if a model had no price. `priced_usd` then has the cost of the other calls. */
  usd: number | null;
  priced_usd?: number;
  unpriced_calls?: number;
}

export interface Budget {
  tokens: number | null;
  usd: number | null;
  on_limit: 'fail' | 'ask';
}

export interface FlowInfo {
  name: string;
  type: string;
  /** Whether the name of the type stands for this flow. */
  main: boolean;
  runtime: 'node' | 'python3';
  description: string | null;
  a2a: boolean;
  parallel: number | null;
  budget: Budget | null;
  /** How long a run stays after its end. */
  keep_ms: number;
  schedule: { cron: string; time_zone: string; missed: 'once' | 'skip' } | null;
  agents: readonly string[];
}

/** Times are ISO 8601. */
export interface RunInfo {
  id: string;
  flow: string;
  type: string;
  agent: string;
  status: RunStatus;
  started_at: string;
  ended_at: string | null;
  /** How long it lay failed or cancelled until a retry. */
  halted_ms: number;
  /** The name of a token, `schedule` or `task`; null if another run called this one. */
  started_by: string | null;
  parent: { agent: string; run: string } | null;
  /** With that of the runs which this one called. */
  usage: Usage;
  operations: number;
  /** The first operation that is not over. */
  current: { kind: OperationKind; name: string } | null;
  error: Failure | null;
  labels: Record<string, string>;
}

export interface ListedRun extends RunInfo {
  /** The first 200 characters of the input's JSON. */
  input_preview: string;
}

export interface StepInfo {
  key: string;
  kind: OperationKind;
  name: string;
  opened_at: string;
  closed_at: string | null;
  due_at: string | null;
  tries: number;
  usage: Usage;
  error: Failure | null;
  child: { type: string; agent: string; run: string } | null;
  approval: string | null;
  /** Of an approval. `by` is null if it has timed out. */
  answer: { approved: boolean; by: string | null; comment: string | null } | null;
  /** How long the step did nothing because its run lay failed or cancelled until a retry. */
  halted_ms: number;
}

export interface RunDetail<Output = unknown> extends RunInfo {
  budget: Budget | null;
  /** That of the latest event. */
  position: number;
  steps: readonly StepInfo[];
  input: unknown;
  /** Null unless the run has succeeded. */
  result: Output | null;
}

export interface RunList {
  /** From the newest or, with `prefix`, by id. */
  runs: readonly ListedRun[];
  /** More runs may follow, also after a page that is not full: ask again with this as `before`. */
  next: string | null;
  /** Only with `partial`: the agents that did not answer in time, so that their runs are missing. */
  silent_agents: readonly string[];
}

export interface ApprovalInfo {
  id: string;
  flow: string;
  type: string;
  run: string;
  question: string;
  asked_at: string;
  expires_at: string | null;
  details: unknown;
}

export interface ApprovalList {
  /** From the oldest. */
  approvals: readonly ApprovalInfo[];
  more: boolean;
  silent_agents: readonly string[];
}

/** `stream` names one `run.stream`, of this run or of one that it called. */
export type RunEvent =
  | { type: 'piece'; stream: string; name: string; text: string }
  /** A new try begins: the earlier pieces of this stream are void. */
  | { type: 'restarted'; stream: string; name: string }
  /** A step of this run or of one that it called has failed for a new reason, and is tried again at `due_at`. */
  | { type: 'delayed'; at: string; run: string; name: string; due_at: string; error: Failure }
  /** A run that this one called waits for an approval, until that is `settled`. */
  | { type: 'asked'; at: string; approval: string; run: string }
  | { type: 'settled'; at: string; approval: string }
  | { type: 'started'; at: string }
  | { type: 'retried'; at: string }
  | { type: 'opened'; at: string; key: string; kind: OperationKind; name: string; approval: string | null }
  | { type: 'closed'; at: string; key: string; kind: OperationKind; name: string; error: Failure | null }
  | { type: 'ended'; at: string; status: EndStatus; error: Failure | null };

/** The key of a row in an agent's store. */
export type RowKey = string | readonly (string | number)[];

export interface RowList {
  agent: string;
  /** The step after which the rows were read. */
  sequence: number;
  /** About the size of one replica of the agent on disk. */
  stored_bytes: number;
  /** `after` for the next page. */
  next: string | null;
  /** A large value is `omitted`, and `Client.row` returns it. */
  rows: readonly { key: RowKey; bytes: number; encoding: 'json' | 'base64' | 'omitted'; value?: unknown }[];
}

export interface Deployed {
  type: string;
  version: number;
  /** False if the cluster had this code and these settings. */
  changed: boolean;
  agents: readonly string[];
}
