import type { ModuleOperation, ModuleResults } from '../../kernel/declared.ts';
import type { ErrorBody } from '../model/errors.ts';

/**
 * A request of a user to a node, by any interface: the HTTP API turns HTTP requests into operations, the simulator
 * creates them directly. Every node accepts every operation and forwards those that another node must handle.
 */
export type Operation = ModuleOperation;

export type TaskOperation = OperationOf<'task'>;

export type OperationType = Operation['type'];
export type OperationOf<T extends OperationType> = Extract<Operation, { type: T }>;

export type Results = ModuleResults;

export type Outcome<T extends OperationType = OperationType> =
  /**
   * `asOf`, for reads: the log index up to which the result holds, and for how long the leader has not been heard, ms.
   */
  { ok: true; result: Results[T]; asOf?: { index: number; ageMs?: number } } | { ok: false; error: ErrorBody };

/** Takes the outcome of an operation. */
export type Done<T extends OperationType = OperationType> = (outcome: Outcome<T>) => void;

/**
 * `linearizable`: the read shows every write that was answered before the read was requested. `leader`: the state of
 * the leader, which may have been deposed without knowing it yet. `stale`: the local state of the node that was asked.
 */
export const consistencies = ['linearizable', 'leader', 'stale'] as const;
export type Consistency = (typeof consistencies)[number];
