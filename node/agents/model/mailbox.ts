import type { TraceContext } from '../../kernel/wire/message.ts';

/**
 * The receiver of a message: an agent by its name, one agent of a type, all agents and containers with a topic, one
 * container, or all containers. The sender's host resolves it when the message is sent, and may miss receivers that
 * were added a moment ago.
 */
export type Address =
  | string
  /**
   * With a `key`, always the same agent while the type's agents stay the same; few keys move when they change. Without
   * it, the agent with the fewest queued tasks. The receiver is chosen once: if it is down, the message waits for it.
   */
  | { type: string; key?: string }
  | { topic: string }
  /** A registered container, by its id or its name. */
  | { container: string }
  /** Every active container. */
  | { broadcast: true };

/** Counts the messages for an agent that their sender has not sent yet, including those of the current step. */
export type Unsent = (agent: string) => number;

interface MessageTime {
  /** Time to live, ms, counted from the step that sends the message. */
  ttlMs: number;
  /** Deadline by wall clock, ms since 1970. */
  untilMs: number;
  /**
   * True: the sender chose the time to live, and waits no longer. False: it is the rest of the sender's own deadline.
   */
  isChosen: boolean;
}

/** A message from one agent to another: a task that is kept with the sender's state until it is answered. */
export interface AgentMessage {
  /** Id of the task: the same on every retry. */
  id: string;
  /** Step that sent the message: the message leaves once that step is durable. */
  sequence: number;
  /** The receiver, which is resolved once and never changes; empty: there was no receiver. */
  to: string;
  /**
   * Only if no copy of the message can take effect: no agent had this address, or a relay has returned the message. A retry
   * sends it anew, under another id.
   */
  address?: Address;
  /** The receiver's `identityOf`, if the sender's cluster had its record: a later agent of that name is not meant. */
  created?: number;
  task: unknown;
  priority: number;
  key: string;
  /** Deadline of the receiver for the task, if the sender set one or it is longer than the default. */
  time?: MessageTime;
  /** Present when the sender wants an answer: the data that comes back in the task with the answer. */
  reply?: unknown;
  /** Context of the traced task that sent the message. */
  trace?: TraceContext;
}

/** A task that an agent sends to itself at a given time. Timers are kept with the agent's state. */
export interface Timer {
  name: string;
  /** The id of the task. */
  id: string;
  /** Wall clock, ms since 1970. */
  atMs: number;
  /**
   * Delay after which the timer fires even if the wall clock is wrong, ms. A new host of the agent waits no longer than
   * this, too.
   */
  withinMs?: number;
  everyMs?: number;
  task: unknown;
  /** Context of the traced task that set the timer. */
  trace?: TraceContext;
}

/**
 * A message that its receiver dead-lettered, as the sender was told. The sender gets the answer if the message is
 * retried.
 *
 * So a sender may get two answers with one `reply`: `taskSetAside`, then the outcome. It is not left waiting for the
 * second one, because a dead letter may wait for an operator for days.
 */
export interface AwaitedAnswer {
  /** Id of the message. */
  id: string;
  reply: unknown;
}

/** Pending messages and timers as one value. A running agent has them as rows: see `MailTable`. */
export interface Mailbox {
  readonly letters: readonly AgentMessage[];
  readonly timers: readonly Timer[];
  /** Dead-lettered messages whose answer the agent still accepts; none when omitted. */
  readonly awaited?: readonly AwaitedAnswer[];
}

/** Messages and timers that a branch's tasks created, with the names of the timers that they cancelled. */
export interface BranchOutputs extends Mailbox {
  takenBack: string[];
}

/** A message of a task whose step has no number yet. `place` and `index` become part of its id. */
export interface OutgoingMessage {
  place: number;
  index: number;
  /** As in `RelayedSending`. */
  isReturn?: boolean;
  head: Omit<AgentMessage, 'id' | 'sequence' | 'task' | 'reply'>;
  payload: Uint8Array;
  reply: Uint8Array | undefined;
}

/** Without `set`, the timer is cancelled. */
export interface OutgoingTimer {
  name: string;
  set?: { head: Omit<Timer, 'name' | 'id' | 'task'>; payload: Uint8Array };
}

/** The messages and timers of one task, ready to be written with its step. */
export interface Outgoing {
  messages: OutgoingMessage[];
  timers: OutgoingTimer[];
  /** The addresses, in words, that no agent has. */
  unaddressed: string[];
}

/**
 * Reads a timer's task id. `set`: the part that stays the same however often the timer fires; `step`: the step that set
 * the timer; `fired`: how often it has fired.
 */
export function readTimerId(id: string): { set: string; step: number; fired: number } {
  const [, set = id, step = '0', fired = '0'] = /^(.*-(\d+)-\d+)(?:\.(\d+))?$/.exec(id) ?? [];
  return { set, step: Number(step), fired: Number(fired) };
}

/** Version of the code for states that do not name one: those of types with one version, and older states. */
export const firstVersion = 1;
