import type { InboxState } from '../hub/inbox-state.ts';
import { toBytes } from '../primitives/text.ts';
import type { Sending } from '../tasks/agent-outputs.ts';

/** One task of an inbox: the state that it changes in place, and the messages that leave with the new state. */
export interface Step {
  agent: string;
  state: InboxState;
  /** Wall clock, ms since 1970. */
  nowMs: number;
  /** The most messages that one task may send, if the simulator has lowered that limit. */
  messagesMax?: number;
  send: Sending[];
}

/** Size of a value as JSON. */
export const bytesOf = (value: unknown): number => toBytes(JSON.stringify(value)).byteLength;

export const totalBytes = (entries: readonly { bytes: number }[]): number =>
  entries.reduce((sum, { bytes }) => sum + bytes, 0);
