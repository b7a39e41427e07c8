import { cancelledBy } from '../../../node/features/flows/model/requests.ts';
import type { FlowOptions } from '../../../sdk/flow/flow.ts';

/** The input of a simulated run: what its function does. Every id occurs once in a simulation. */
export interface Script {
  id: string;
  flow: keyof typeof scriptedFlows;
  actions: Action[];
  /** The run never succeeds: it waits for a call that only a cancellation ends. */
  isEndless?: true;
  /** The function sets the label `stage` at its begin, and changes it before it returns. */
  setsLabels?: true;
}

export interface StepAction {
  kind: 'step';
  id: string;
  /** Its requests to a model, which may be equal, and the tokens that each costs. */
  requests: string[];
  tokens: number;
  /** The limit that each request sets to its output. */
  outputMax?: number;
  /** The step sends all its requests at once. */
  isConcurrent?: true;
  /** `untilRetry`: the step fails until an operator has seen that. `caught`: it always fails, and the function goes on. */
  fails?: 'untilRetry' | 'caught';
  /** How it fails, if not by a final error: each of its attempts throws, or hangs until its timeout. */
  exhausts?: 'retries' | 'timeout';
  /** The step ignores its signal, and its service never fails. */
  isSteady?: true;
}

/** The options of a step that `exhausts`. The timeout is well above the time of a healthy attempt without a model. */
export const exhaustedOptions = { retries: { retries: 1 }, timeout: { retries: 1, timeout: 1_000 } } as const;

/** An action that is one operation of the run. */
export type SingleAction =
  | StepAction
  | { kind: 'stream'; id: string; pieces: number }
  /** `isCaught`: a step of the called run always fails, and the caller goes on. */
  | { kind: 'call'; id: string; script: Script; isCaught?: true }
  | { kind: 'approval'; id: string; timeoutMs?: number }
  /** `name`: the id when omitted. The function catches a timeout. */
  | { kind: 'event'; id: string; name?: string; timeoutMs?: number }
  | { kind: 'sleep'; id: string; ms: number };

/** Takes `reserve` and the `body`, and then `release`, also if the run is cancelled. Gives the values of the body. */
export interface HoldAction {
  kind: 'hold';
  id: string;
  reserve: StepAction;
  body: Action[];
  release: StepAction;
}

/** Races a wait for the event `id` against a sleep until it has `count` events. `way`: what enters the race. */
export interface ChatAction {
  kind: 'chat';
  id: string;
  count: number;
  sleepMs: number;
  way: 'wait' | 'derived' | 'helper' | 'sameWait';
}

export const messageOf = (chat: string, index: number): string => `message ${index} of ${chat}`;

/** The error of a run that a user has cancelled, and in whose clean-up nothing has failed. */
export const cancelledByUser = cancelledBy('user');

export type Action =
  | SingleAction
  | HoldAction
  | ChatAction
  /** Takes the `steps`, of which the first fails and the second undoes it, and throws the error of the first again. */
  | { kind: 'undo'; id: string; steps: [StepAction, StepAction] }
  | { kind: 'all'; id: string; branches: Action[][] }
  /** Gives the number and the values of the first branch that ends. The others go on, and nothing waits for them. */
  | { kind: 'race'; id: string; branches: Action[][] }
  /** Starts the `early` operations, takes the actions of `meanwhile`, and only then awaits one operation after the other. */
  | { kind: 'late'; id: string; early: SingleAction[]; meanwhile: Action[] };

export const budgetTokens = 100;
export const callTokensMax = 50;

/** The name of the gateway's error for a call without capacity in a budget. Steps swallow it, as some frameworks do. */
export const refusedName = 'Refused';

/** The flows that take a script. They differ in their options only. */
export const scriptedFlows = {
  plain: {},
  narrow: { parallel: 1 },
  thrifty: { budget: { tokens: budgetTokens } },
  asking: { budget: { tokens: budgetTokens, onLimit: 'ask' } },
} as const satisfies Record<string, FlowOptions>;

/** The flow with a schedule. */
export const scheduledFlow = 'tick';

/** The seconds between two times of the schedule, which an upgrade changes. */
export const periodOf = (version: number): number => (version % 3 === 0 ? 4 : 2);

/** The name of the error of a step that `fails`. Its message is the id of the step. */
export const brokenName = 'Broken';

/** The name of that error after an `undo`. No retry fixes such a run. */
export const undoneName = 'Undone';
