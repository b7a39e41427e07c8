import type { StateChange } from '../../agents/model/state-change.ts';
import type { AgentOutputs } from '../../agents/tasks/agent-outputs.ts';

/** What a task has done. */
export interface NodeAgentStep extends Partial<AgentOutputs> {
  /** JSON. */
  result: unknown;
  /** Removes what has been converted of an earlier release's state. It follows from the state after the step before. */
  change?: StateChange | undefined;
  /** What `CodeRows.take` has returned. */
  rows?: Uint8Array | undefined;
  /** Why the task is refused. The step has no change then. */
  refusal?: string;
}

/**
 * An instance of built-in code, which ships in the node's binary. It runs in the node's event loop, so no call may take
 * long. It keeps its data in `CodeRows`, and has a state only until it has converted that of an earlier release.
 */
export interface NodeAgent {
  /** Takes the next bytes of the stored state, before anything else. A new agent has none. */
  restore(bytes: Uint8Array): void;
  /** The state is complete. A paused instance gets only queries, and must begin nothing by itself. */
  start(isPaused?: boolean): void;
  /** An exception ends the instance, and the node restarts it from its last step. */
  run(task: string, payload: Uint8Array): NodeAgentStep;
  /** `answer` is called at most once, and never before `run` has returned all changes that the answer shows. */
  query(question: string, answer: (bytes: Uint8Array) => void): void;
  /** The runner has reported the last step. */
  stepped?(): void;
  stop(): void;
}
