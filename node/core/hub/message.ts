import { limits } from '../../kernel/model/settings.ts';

/** The priorities of messages, each with the priority of the tasks that carry it. */
export const taskPriorities = { low: 2, normal: 5, high: 7, critical: 9 } as const;
export type Priority = keyof typeof taskPriorities;
export const priorities = Object.keys(taskPriorities) as Priority[];

/** The highest of the four priorities that a task's priority reaches. */
export const priorityOf = (task: number): Priority =>
  priorities.findLast((name) => taskPriorities[name] <= task) ?? 'low';

export const hubLimits = {
  ttlMsDefault: 300_000,
  ttlMsMax: limits.taskTtlMsMax,
  /** Size of a payload or an answer as JSON, after its encryption. */
  payloadBytesMax: 64 * 1024,
  /** Size of all copies of one message, which wait together among the messages of the sender's inbox. */
  copiesBytesMax: 192 * 1024,
  waitingMax: 1_000,
  /** With `sentBytesMax`, this keeps the state of an inbox small enough to be read in one answer. */
  waitingBytesMax: 448 * 1024,
  sentMax: 1_000,
  sentBytesMax: 512 * 1024,
  /** How long a sent message is remembered, from the time in its id: the longest TTL, and time to fetch the answers. */
  rememberedMs: 900_000,
  /** How far the clock of a sender may be ahead. */
  aheadMsMax: 60_000,
} as const;

/** A message's id begins with the time at which it was made, so that no replay can pass for a newer message. */
export const messageIdPattern = '^[0-9]{13}-[A-Za-z0-9._:-]{1,64}$';
export const madeMsOf = (id: string): number => Number(id.slice(0, 13));

/** A sender or a receiver. `token`: the name of a token that sent in no container's name. */
export type Party = { container: string } | { agent: string } | { token: string };

/** The content of a message or an answer: any JSON, or a JWE in compact form that only the receiver can open. */
export type Content = { payload: unknown } | { jwe: string };

export interface Message {
  id: string;
  from: Party;
  type?: string | undefined;
  topic?: string | undefined;
  priority: Priority;
  /** Wall clock, ms since 1970. */
  expiresMs: number;
  content: Content;
}

/** The task in which a message of an agent or a client reaches an inbox. */
export interface Post {
  from: Party;
  task: unknown;
  /** Priority of a task, 0 to 9. */
  priority: number;
  /** Wall clock, ms since 1970. */
  expiresMs: number;
  topic?: string | undefined;
  /** Present if the sending agent wants the answer, which the inbox then sends as `Sending.reply` describes. */
  reply?: unknown;
}
