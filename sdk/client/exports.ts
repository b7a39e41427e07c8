// What both entries export beside their `connect`.
export type {
  AnswerOptions,
  AnyFlow,
  ApprovalFilter,
  Client,
  InputOf,
  OutputOf,
  RunFilter,
  StartOptions,
  TaskOptions,
} from './client.ts';
export type { Fetch } from './connection.ts';
export { ConclaveError, RunFailed } from './errors.ts';
export type { PositionedEvent } from './run-events.ts';
export type { CallOptions, RunHandle } from './run-handle.ts';
export type { TextChange, TextOptions } from './run-text.ts';
export type * from './wire.ts';
