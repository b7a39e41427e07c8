import type { EndCause, Failure, OperationKind, Outcome } from '../model/executor-protocol.ts';
import type { Code, RunSettings } from '../model/manifest.ts';
import type { Demand, Usage } from '../model/model-call.ts';
import type { Value } from '../model/value.ts';
import type { EndStatus, QuestionEvent, RunAddress, StreamEvent } from '../model/views.ts';

/**
 * What a journal stores, and what journals send each other. Both are formats: later versions have to read them. A record
 * states a decision, so applying it decides nothing, and a later version can decide otherwise without a migration.
 */

export interface RunStart extends RunSettings {
  id: string;
  flow: string;
  code: Code;
  input: Value;
  /** The beginning of an input that is not inline. */
  preview?: string;
  by?: string;
  labels?: Record<string, string>;
  traceparent?: string;
  /**
   * `key`: the parent's call. `isBudgeted`: the parent or one above it has a budget. `created`: as in `Child`; earlier
   * releases did not store it.
   */
  parent?: RunAddress & { key: string; isBudgeted: boolean; created?: number };
}

/** `created`: the log index of the agent's creation. */
export interface Child extends RunAddress {
  type: string;
  created: number;
}

/** `result`: what the function of a cancelled run has returned. `isKilled`: the function had no say in the end. */
export type RunEnd = { status: EndStatus; result?: Value; isKilled?: true } & EndCause & Outcome<Value>;

/** How an operation has ended. */
export type Closing = Outcome<Value> & {
  /** The id that came with the answer to an approval. */
  request?: string;
  /** The value is an event that any wait of its name may take. Earlier releases gave it to this wait, even a lost one. */
  isShared?: true;
  /** The function no longer waited for the operation. */
  isWithdrawn?: true;
  /** What an interrupted step has returned. */
  result?: Value;
  /** Of a call: see `Run.hasCleanedUp`. */
  hasCleanedUp?: true;
};

/** A stream has its first piece, or has finished. */
export interface Streaming {
  stream: string;
  name: string;
  isFinished: boolean;
}

/** Why a reservation is never granted. `spent`: the run with the budget has ended, or no longer exists. */
export type Denial = 'spent' | 'unpriced';

/** What a run tells the run that called it, or one that it called. */
export type Note =
  | { kind: 'start'; start: RunStart }
  /** Without `cleansUp`, the run is killed. */
  | { kind: 'cancel'; reason: string; cleansUp?: true }
  /** An operator has retried the parent. `round` tells the ends before that from the next one. */
  | { kind: 'retry'; round: number }
  /** `id`: that of the reservation in the called run, here and below. */
  | { kind: 'granted'; id: string; outputMax: number }
  | { kind: 'paused'; id: string }
  | { kind: 'denied'; id: string; denial: Denial }
  /** The caller is discarded: see `retention.ts`. */
  | { kind: 'discard' }
  /** Finds out whether the other run still exists. */
  | { kind: 'ping' }
  | { kind: 'stream'; event: StreamEvent }
  | { kind: 'streaming'; streaming: Streaming }
  | { kind: 'question'; event: QuestionEvent }
  | { kind: 'usage'; usage: Usage }
  | { kind: 'reserve'; id: string; demand: Demand }
  | { kind: 'unreserve'; id: string }
  | ({ kind: 'end'; round: number; hasCleanedUp?: true } & Outcome<Value>);

/** The name of a run's link to its parent. A link to a child has the key of the call as its name. */
export const toParent = 'parent';

export interface Opening {
  key: string;
  kind: OperationKind;
  name: string;
  dueMs?: number;
  /** The first attempt of a step has begun already. */
  isBegun?: true;
  child?: Child;
  approval?: { code: string; details: Value; isForBudget?: true };
}

export type RunRecord =
  | ({ t: 'started'; atMs: number } & RunStart)
  /** An executor may have the function, and steps may have begun that the journal does not have yet. */
  | { t: 'began' }
  | ({ t: 'opened'; atMs: number } & Opening)
  | { t: 'tried'; key: string }
  | { t: 'piece'; key: string; text: string }
  /** An event of a stream below this run. */
  | { t: 'streamed'; event: StreamEvent }
  | ({ t: 'streaming' } & Streaming)
  /** An approval below the call `key` was opened or closed. */
  | { t: 'relayed'; key: string; event: QuestionEvent }
  | { t: 'threw'; key: string; error: Failure; dueMs: number; counts: boolean }
  /** The pause of a step between two attempts is over. */
  | { t: 'woke'; key: string }
  /** `signal`: the id of the event that the operation has taken. */
  | ({ t: 'closed'; atMs: number; key: string; signal?: string } & Closing)
  | { t: 'answered'; key: string; request: string; answer: Value; usage: Usage }
  /** A run below this one has called a model, or a step has paid for an answer that did not finish. */
  | { t: 'used'; key: string; usage: Usage }
  | { t: 'signalled'; name: string; id: string; value: Value }
  /** A model call asks for a reservation. `key`: its step, or the call through which the request came. */
  | { t: 'demanded'; id: string; key: string; demand: Demand }
  /** The run's own budget has capacity for this output. `passed`: the reservation waits for the budgets above. */
  | { t: 'reserved'; id: string; state: 'passed' | 'granted'; outputMax: number }
  | { t: 'paused'; id: string }
  | { t: 'unreserved'; id: string; denial?: Denial }
  /** The answer to a request was longer than the cap that the budgets had set. */
  | { t: 'cut'; key: string; request: string; outputTokens: number }
  /** The run may spend its budget once more. */
  | { t: 'raised' }
  /** The function waits and no executor has it. */
  | { t: 'suspended' }
  | { t: 'crashed' }
  /** The two phases of `cancellation.ts`. `dueMs`: the end of the time for the clean-up. */
  | { t: 'cancelling'; atMs: number; reason: string }
  | { t: 'thrown'; dueMs: number }
  | ({ t: 'ended'; atMs: number } & RunEnd)
  /**
   * `reopened`: the failed operations that are tried again. `postponedMs`: how much later the open approvals and events
   * time out. `isUncancelled`: the cancellation is taken back. `dueMs`: the new end of the time for the clean-up.
   */
  | {
      t: 'retried';
      atMs: number;
      reopened?: string | string[];
      postponedMs?: number;
      isUncancelled?: true;
      dueMs?: number;
    }
  | { t: 'round'; round: number }
  /** `number`: as in the report `label`. */
  | { t: 'labelled'; name: string; value: string; number?: number }
  /** The three records of `retention.ts`. `isUnwanted`: the caller is discarded, so the run goes as soon as it has ended. */
  | { t: 'kept'; untilMs: number }
  | { t: 'orphaned'; isUnwanted?: true }
  | { t: 'discarded' }
  | { t: 'noted'; link: string; note: Note }
  /** The first `count` notes of the link are in a message. */
  | { t: 'sent'; link: string; count: number; bytes: number }
  /** The message has its answer. `count` notes need not be sent again. `dueMs`: the link pauses until then. */
  | { t: 'delivered'; link: string; count: number; dueMs?: number }
  | { t: 'resumed'; link: string }
  | { t: 'heard'; link: string; count: number };

/** Every time of a flow's schedule up to `throughMs` has fired or was skipped. `schedule` names expression and zone. */
export interface CursorRecord {
  flow: string;
  schedule: string;
  throughMs: number;
}
