import type { FromExecutor } from '../../node/features/flows/model/executor-protocol.ts';
import type { Racers } from './watched-promise.ts';

/** What an executor needs of the place where it runs: a process of Node, or the simulator. */
export interface Surroundings {
  send(message: FromExecutor<string>): void;
  /** Calls `run` when all promises that can go on have done so. */
  soon(run: () => void): void;
  /** Returns the function that cancels the call. */
  later(afterMs: number, run: () => void): () => void;
  nowMs(): number;
  /** Calls `work` so that `currentStep` returns `step` in it, also after an `await`. */
  inStep<T>(step: string, work: () => T): T;
  currentStep(): string | undefined;
  /** One for all executors of a realm. */
  racers: Racers;
  /** Shows the author where the code has thrown. */
  onThrown(what: string, thrown: unknown): void;
  /** The address of the model gateway and the agent's key. The simulator has none. */
  gateway?: { baseURL: string; apiKey: string };
}
