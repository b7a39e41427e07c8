import type { InboxState } from '../../core/hub/inbox-state.ts';
import type { Sending } from '../../core/tasks/agent-outputs.ts';

/** One task of an inbox: the state that it changes in place, and the messages that leave with the new state. */
export interface Step {
  agent: string;
  state: InboxState;
  /** Wall clock, ms since 1970. */
  nowMs: number;
  send: Sending[];
}

const encoder = new TextEncoder();

/** Size of a value as JSON. */
export const bytesOf = (value: unknown): number => encoder.encode(JSON.stringify(value)).byteLength;

export const totalBytes = (entries: readonly { bytes: number }[]): number =>
  entries.reduce((sum, { bytes }) => sum + bytes, 0);
