// What both entries export beside their `connect`.
export type {
  AnswerOptions,
  AnyFlow,
  ApprovalFilter,
  Client,
  InputOf,
  ListOptions,
  OutputOf,
  RowFilter,
  RunFilter,
  StartOptions,
  TaskOptions,
} from './client.ts';
export type { Fetch } from './connection.ts';
export { ConclaveError, RunFailed, StreamRestarted, type TextChange } from './errors.ts';
export type { PositionedEvent } from './run-events.ts';
export type { CallOptions, RunHandle } from './run-handle.ts';
export type { TextOptions } from './run-text.ts';
export type * from './wire.ts';
