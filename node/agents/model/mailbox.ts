import { limits } from '../../kernel/model/settings.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { parseExactly } from '../../lib/json.ts';
import { fromBytes, toBytes } from '../../lib/text.ts';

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

/** Pending messages and timers of an agent, kept beside its own state. */
export interface Mailbox {
  readonly letters: readonly AgentMessage[];
  readonly timers: readonly Timer[];
  /** Dead-lettered messages whose answer the agent still accepts, oldest first; none when omitted. */
  readonly awaited?: readonly AwaitedAnswer[];
}

/** Messages and timers that a branch's tasks created, with the names of the timers that they cancelled. */
export interface BranchOutputs extends Mailbox {
  takenBack: string[];
}

export const emptyMailbox: Mailbox = { letters: [], timers: [] };

export const isEmpty = ({ letters, timers, awaited = [] }: Mailbox): boolean =>
  letters.length === 0 && timers.length === 0 && awaited.length === 0;

/** Creates a mailbox. All empty mailboxes are the same object. */
export function mailboxOf({ letters, timers, awaited = [] }: Mailbox): Mailbox {
  if (isEmpty({ letters, timers, awaited })) return emptyMailbox;
  return awaited.length === 0 ? { letters, timers } : { letters, timers, awaited };
}

const hasTrace = ({ trace }: AgentMessage | Timer): boolean => trace !== undefined;

function untraced<T extends AgentMessage | Timer>(entry: T): T {
  const { trace: _, ...rest } = entry;
  return rest as T;
}

/** The mailbox without its trace contexts, which must not displace messages; the same object if it has none. */
export function withoutTraces(mailbox: Mailbox): Mailbox {
  const { letters, timers } = mailbox;
  if (!letters.some(hasTrace) && !timers.some(hasTrace)) return mailbox;
  return { ...mailbox, letters: letters.map(untraced), timers: timers.map(untraced) };
}

/** The mailbox, without its trace contexts if it fits only then. A string says why it does not fit at all. */
export function fitted(mailbox: Mailbox): Mailbox | string {
  const why = whyOverLimit(mailbox, encodeMailbox(mailbox).byteLength, limits.mailboxBytesMax);
  if (why === undefined) return mailbox;
  const smaller = withoutTraces(mailbox);
  return smaller === mailbox ? why : fitted(smaller);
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

/**
 * Encodes the end of an agent's state: the mailbox with the version of the code that wrote the state, then the length
 * of both in four bytes.
 */
export function encodeMailbox(mailbox: Mailbox, version = firstVersion): Uint8Array {
  const isFirst = version === firstVersion;
  const { letters, timers, awaited } = mailbox;
  const text =
    isFirst && isEmpty(mailbox)
      ? new Uint8Array(0)
      : toBytes(JSON.stringify({ letters, timers, awaited, ...(!isFirst && { version }) }));
  const bytes = new Uint8Array(text.byteLength + 4);
  bytes.set(text);
  new DataView(bytes.buffer).setUint32(text.byteLength, text.byteLength);
  return bytes;
}

/**
 * Decodes the end of a state. `length` is the length of the agent's own part, before the mailbox. Throws when the end
 * is malformed.
 */
export function decodeMailbox(state: Uint8Array): { length: number; mailbox: Mailbox; version: number } {
  const bytes =
    state.byteLength < 4 ? -1 : new DataView(state.buffer, state.byteOffset).getUint32(state.byteLength - 4);
  const length = state.byteLength - 4 - bytes;
  if (bytes < 0 || length < 0) throw new Error('a state without a mailbox at its end');
  const text = fromBytes(state.subarray(length, length + bytes));
  if (text === '') return { length, mailbox: emptyMailbox, version: firstVersion };
  const { version = firstVersion, ...mailbox } = parseExactly(text) as Mailbox & { version?: number };
  return { length, mailbox: mailboxOf(mailbox), version };
}

/** Explains which limit a mailbox exceeds; undefined when it exceeds none. */
export function whyOverLimit({ timers }: Mailbox, bytes: number, bytesMax: number): string | undefined {
  if (timers.length > limits.timersMax) return `it would have ${timers.length} timers, at most ${limits.timersMax}`;
  if (bytes <= bytesMax) return undefined;
  return `its messages and timers would be ${bytes} bytes, at most ${bytesMax}`;
}
