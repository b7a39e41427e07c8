/** The sender of a message, as `senderOf` names it, and the sender's step that sent the message. */
export interface MessageName {
  readonly sender: string;
  readonly step: number;
}

/**
 * Who made a task. Its id tells, since results and mailboxes store nothing else: ids that the nodes make begin with `~`,
 * which no client can choose. This file is the only one that knows their format.
 */
export type TaskKind =
  | { readonly type: 'client' }
  /** `~h:`: a node's command to an inbox, a flow agent or a shard. A flush makes a flow agent's own records durable. */
  | { readonly type: 'command'; readonly isFlush: boolean }
  /** `~t:`: a timer of the agent itself. */
  | { readonly type: 'timer' }
  /** `~b:`: the agent merges a branch. */
  | { readonly type: 'merge' }
  /** `~m:`: a message from another agent. */
  | ({ readonly type: 'message' } & MessageName)
  /** `~m:…-r`: the answer to the agent's own message that `requestOf` names `message`. */
  | { readonly type: 'reply'; readonly message: string }
  /**
   * `~m:…-l`: the answer to a message that was dead-lettered and then retried by an operator. `~m:…-x`: a relay returns a
   * message that has expired there.
   */
  | { readonly type: 'lateAnswer'; readonly message: string; readonly isReturn?: true }
  /** A reserved id that no node has made. */
  | { readonly type: 'unknown' };

export const commandTaskId = (unique: string): string => `~h:${unique}`;
/** For a command that begins something, as the start of a run does. It is refused while a disk is near its end. */
export const newWorkTaskId = (unique: string): string => commandTaskId(`new:${unique}`);
export const isNewWork = (task: string): boolean => !task.startsWith('~') || task.startsWith(newWorkTaskId(''));
export const flushTaskPrefix = commandTaskId('flush:');
/** `place`: the step that set the timer, and the timer's place in that step. */
export const timerTaskId = (sender: string, place: string): string => `~t:${sender}-${place}`;
/** The same on every attempt to merge the branch. */
export const mergeTaskOf = (branch: string, number: number): string => `~b:${branch}-${number}`;
/** Made of the sender, its step, the message's place in that step, and the index of the receiver. */
export const messageId = (sender: string, step: number, place: number, target: number): string =>
  `~m:${sender}-${step}-${place}-${target}`;
/**
 * The id under which a sender stores an operator's retry of its dead-lettered message, or without `retry` the cancellation, so that
 * the request can be repeated. The message's own id would not do: the sender may be its receiver, too.
 */
export const decisionIdOf = (message: string, retry?: string): string =>
  commandTaskId(`${message.slice(1)}:${retry === undefined ? 'cancel' : `retry:${retry}`}`);
export const replyIdOf = (message: string): string => `${message}-r`;
export const lateAnswerIdOf = (message: string): string => `${message}-l`;
/** `message`: the relay's own, which carries the expired one. */
export const returnIdOf = (message: string): string => `${message}-x`;

const client: TaskKind = { type: 'client' };
const messagePattern = /^~m:(.+)-(\d{1,15})-\d+-\d+$/;

export function kindOf(task: string): TaskKind {
  if (!task.startsWith('~')) return client;
  if (task.startsWith('~h:')) return { type: 'command', isFlush: task.startsWith(flushTaskPrefix) };
  if (task.startsWith('~t:')) return { type: 'timer' };
  if (task.startsWith('~b:')) return { type: 'merge' };
  if (!task.startsWith('~m:')) return { type: 'unknown' };
  if (task.endsWith('-r')) return { type: 'reply', message: task.slice(0, -2) };
  if (task.endsWith('-l')) return { type: 'lateAnswer', message: task.slice(0, -2) };
  if (task.endsWith('-x')) return { type: 'lateAnswer', message: task.slice(0, -2), isReturn: true };
  const [, sender, step] = messagePattern.exec(task) ?? [];
  return sender === undefined ? { type: 'unknown' } : { type: 'message', sender, step: Number(step) };
}

/** The sender and its step; undefined for a task that is no message. */
export function readMessageId(task: string): MessageName | undefined {
  const kind = kindOf(task);
  return kind.type === 'message' ? kind : undefined;
}

/** Whether the agent gave the task to itself: by a timer, or by a message that asked for a reply. */
export const isOwnTask = ({ type }: TaskKind): boolean => type === 'timer' || type === 'reply';
export const isFlush = (kind: TaskKind): boolean => kind.type === 'command' && kind.isFlush;

/**
 * Reads the possible agents of a sender's name, and the log index at which the agent was created. There are two
 * candidates because a branch adds its own name to that of the agent.
 */
export function agentsIn(sender: string): { agents: string[]; created: number } {
  const [, name = '', created = ''] = /^(.*):(\d+)(?:\.\d+)?$/.exec(sender) ?? [];
  const end = name.lastIndexOf(':');
  return { agents: end === -1 ? [name] : [name, name.slice(0, end)], created: Number(created) };
}

/**
 * Limits on the number of tasks and results. They are part of a node's settings, so that the simulator can lower them:
 * its runs are too short to reach the defaults. The limits on their sizes are in `limits`.
 */
export interface TaskLimits {
  /** Time for which an agent knows an id that a caller chose, with its result, unless its type has another. */
  chosenIdsKeptMs: number;
  /** The same for an id that carries its time, and for the agent's own tasks. Longer than anybody retries. */
  madeIdsKeptMs: number;
  /** Messages that one task may send. */
  messagesMax: number;
  /** Tasks of an agent at its host, both waiting and running. */
  agentQueueMax: number;
  /** Pending tasks of an agent at an entry node: more than its host accepts, as only the host can estimate the wait. */
  agentEntryMax: number;
}

/** The range of a type's own time for chosen ids, ms. The least is longer than any task may wait. */
export const idsKeptMsRange = { min: 3_600_000, max: 3_650 * 24 * 3_600_000 } as const;

export const taskLimits: Readonly<TaskLimits> = {
  chosenIdsKeptMs: 24 * 3_600_000,
  madeIdsKeptMs: 3_600_000,
  messagesMax: 256,
  agentQueueMax: 1_000,
  agentEntryMax: 1_500,
};
