import type { Outcome, TaskOperation } from '../../../kernel/interface/operation.ts';
import type { FlowType } from '../model/directory.ts';
import type { FromExecutor, ToExecutor } from '../model/executor-protocol.ts';
import type { Code } from '../model/manifest.ts';
import type { LargeValue, Value } from '../model/value.ts';
import type { RunTracer } from '../model/views.ts';

/** What a flow agent tells an executor, which has loaded its code by itself. */
export type ExecutorOrder = Exclude<ToExecutor<Value>, { type: 'load' | 'ping' }>;
export type ExecutorReport = Exclude<FromExecutor<Value>, { type: 'loaded' | 'unloadable' | 'pong' | 'worn' }>;

/** A process that calls the functions of one version of the code. Messages keep their order for each execution. */
export interface Executor {
  send(order: ExecutorOrder): void;
  /** No events follow. */
  close(): void;
}

/** None is called from within a call of the executor. */
export interface ExecutorEvents {
  report(report: ExecutorReport): void;
  /** The executor has ended by itself. */
  broken(reason: string): void;
  /** See the report `worn`. */
  worn(stuck: number[]): void;
  /** The content of a large value in an order; undefined once the execution is over. */
  read(execution: number, value: LargeValue): Uint8Array | undefined;
}

/** What a flow agent needs of its host: the live node, or the simulator. */
export interface FlowPorts {
  /** The wall clock, whole ms since 1970. */
  nowMs(): number;
  /** Returns the function that cancels the call. */
  later(afterMs: number, run: () => void): () => void;
  /** Returns an alphanumeric id that is unique in the cluster. */
  unique(): string;
  /**
   * Numbers the executions of all agents of a node. An executor outlives its agent for a moment, and its requests must
   * not name a step of the agent's next instance. Without it, each instance counts from 1.
   */
  nextExecution?(): number;
  /** Gives the node a task. `done` is not called from within this call. */
  ask(task: TaskOperation, done: (outcome: Outcome<'task'>) => void): void;
  /** The deployed types, as far as this node has applied the log. */
  types(): readonly FlowType[];
  openExecutor(code: Code, events: ExecutorEvents): Executor;
  /** Changes with the variables that a new executor would get. Executions that begin then get such an executor. */
  variablesVersion?(): string;
  /** Adds a line to the agent's output. */
  print(line: string): void;
  /** A run has asked a person, durably. The call is left out if the agent leaves the node at that moment. */
  asked?: ((approval: { approval: string; flow: string; run: string }) => void) | undefined;
  /** The name of a node with a replica of the agent that has no room for new work. */
  fullDisk?(): string | undefined;
  /** The run that a schedule was to start waits for room on that node. */
  delayed?(run: { flow: string; run: string; node: string }): void;
  /** Undefined while tracing is off. */
  tracer?: RunTracer | undefined;
}
