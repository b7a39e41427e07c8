import { type ConclaveError, type ErrorBody, errors } from '../model/errors.ts';
import type { EventCode } from '../model/event-codes.ts';

/** The event of an applied command, and the agents that changed. */
export interface Accepted {
  ok: true;
  kind: string;
  text: string;
  details: Record<string, unknown>;
  agents: string[];
  /** Lets the audit trail recognise a repetition of the change. */
  key?: string;
  /** The command deleted or replaced a user's value, which has to leave the log on disk as well. */
  erases?: true;
  /** For an event that a single node saw: its time, that node's start, and the local reports that it replaces there. */
  seen?: { atMs: number; start: string; numbers: readonly number[] };
}

/** The result of applying a command. */
export type Applied = Accepted | { ok: false; error: ConclaveError };

export const accepted = (
  kind: EventCode,
  text: string,
  details: Record<string, unknown>,
  agents: string[] = [],
): Accepted => ({
  ok: true,
  kind,
  text,
  details,
  agents,
});

export const erasing = (applied: Accepted): Accepted => ({ ...applied, erases: true });

/** The result of a command that has no event. */
export const unreported: Applied = { ok: true, kind: '', text: '', details: {}, agents: [] };

export const rejected = (error: ConclaveError): Applied => ({ ok: false, error });

export const refuse = (reason: string): Applied => rejected(errors.commandInvalid({ reason }));

/**
 * The result of a command as its session keeps it, to answer the same command again. `index`: log index at which the
 * command took effect; `agents`: the agents that it changed, at most `limits.deployCountMax`.
 */
export type Result = { ok: true; index: number; agents: string[] } | { ok: false; error: ErrorBody };

/**
 * Whether Raft refused a proposal because its backlog was full or a leadership transfer was under way. The command itself
 * may be valid, so the refusal must not count towards a back-off.
 */
export const isTransientRefusal = (result: Result): boolean =>
  !result.ok && (result.error.code === 'backlogFull' || result.error.code === 'notLeader');
