import type { Executor } from '../../../sdk/flow/executor.ts';
import type { Surroundings } from '../../../sdk/flow/surroundings.ts';
import type { blobCode } from './blobs/code.ts';

/** What a function tells the checkers. `script` is missing in a run of the schedule. */
export type Told =
  | { type: 'began'; run: string; script?: string; startedMs: number }
  /** `key`: that of the action's operation in its run. */
  | { type: 'asked'; action: string; key: string }
  /** The function has the outcome of an action, as JSON. */
  | { type: 'saw'; action: string; value: string }
  /** A chat has its event with this index. */
  | { type: 'heard'; action: string; index: number; value: string }
  /** The work of a step has had its effect. */
  | { type: 'finished'; step: string }
  | { type: 'returned'; run: string };

/** What a step asks of the outside. `header`: as a request to the model gateway has it. */
export type Work =
  | { type: 'begin'; step: string; key: string }
  | { type: 'model'; step: string; index: number; header: string }
  | { type: 'finish'; step: string };

/** `error` has the fields of the error that the step throws. */
export type Reply = { value: string; error?: undefined } | { error: { name: string; message: string } & object };

/** What the world gives to one executor in the realm. */
export interface Border extends Pick<Surroundings, 'send' | 'soon' | 'later' | 'nowMs'> {
  tell(told: Told): void;
  work(work: Work, done: (reply: Reply) => void): void;
}

export type CreateExecutor = (border: Border) => Pick<Executor, 'take'>;

/** What the bundle of `code.ts` offers, in the global of the realm that has the name `entryName`. */
export interface Entry {
  createExecutor: CreateExecutor;
  blobs: typeof blobCode;
}
export const entryName = 'simulatedCode';
