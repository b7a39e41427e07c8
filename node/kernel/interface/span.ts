import type { TraceContext } from '../wire/message.ts';
import type { OperationType } from './operation.ts';

/** Number of a span among those that this start of the node began. The host gives the span its real ids and times. */
export type SpanNumber = number;

/** The parent of a span: a context that came with a request or a message, or an open span of this node. */
export type SpanParent = TraceContext | SpanNumber;

/** The work that a span covers. The host chooses names and attributes. */
export type SpanWork =
  /** An operation on the node that carries it out, mostly the leader. */
  | { kind: 'operation'; operation: OperationType }
  /** A command, from its proposal until it is applied. */
  | { kind: 'commit'; command: string }
  /** A task on its agent's host, from arrival to answer. */
  | { kind: 'task'; agent: string; task: string }
  /** The step that ends a task, until a majority of the replicas has it. */
  | { kind: 'replicate'; agent: string; sequence: number }
  /** One attempt to deliver the message `task` to `agent`, until its outcome is known. */
  | { kind: 'send'; agent: string; task: string };

/** The end of work that is no failure: the node gave it up, and it goes on in another instance or on another node. */
export const interrupted = 'interrupted';

/** The error code of an outcome, which ends a span; undefined for a success. */
export const errorCodeOf = (outcome: { ok: true } | { ok: false; error: { code: string } }): string | undefined =>
  outcome.ok ? undefined : outcome.error.code;
