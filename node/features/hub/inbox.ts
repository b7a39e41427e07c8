import type { Envelope } from '../../agents/model/system-types.ts';
import { kindOf } from '../../agents/model/task.ts';
import type { Sending, TimerSetting } from '../../agents/tasks/agent-outputs.ts';
import { whyNotJson } from '../../lib/json.ts';
import { toBytes } from '../../lib/text.ts';
import {
  type Answer,
  type Content,
  containerOf,
  hubLimits,
  type InboxCommand,
  type InboxState,
  type InboxStatus,
  isInbox,
  type Message,
  madeMsOf,
  priorityOf,
  type Sent,
  statusOfKnown,
  taskPriorities,
  type Waiting,
} from './protocol.ts';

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
const bytesOf = (value: unknown): number => toBytes(JSON.stringify(value)).byteLength;

const totalBytes = (entries: readonly { bytes: number }[]): number =>
  entries.reduce((sum, { bytes }) => sum + bytes, 0);

/** Each expiry may send a reply, and one task sends only so many messages. The timer fires again for the rest. */
const expiredAtOnceMax = 64;

/** Keeps a message for the container. Throws if there is no room, which the sender gets as its answer. */
function receive({ state }: Step, message: Message, asker: Waiting['asker']): void {
  const { waitingMax, waitingBytesMax } = hubLimits;
  const entry = { receipt: state.arrivals.all + 1, message, ...(asker && { asker }), bytes: 0 };
  // Throws for a message that is nested too deeply: the checkpoint of an inbox does not look.
  whyNotJson(entry);
  entry.bytes = bytesOf(entry);
  if (state.waiting.length >= waitingMax || totalBytes(state.waiting) + entry.bytes > waitingBytesMax) {
    throw new Error(`the inbox is full: at most ${waitingMax} messages and ${waitingBytesMax} bytes wait in it`);
  }
  state.arrivals.all = entry.receipt;
  state.waiting.push(entry);
}

/** Takes a message out of the inbox, and sends the container's answer if the sender waits for one. */
function answer({ state, nowMs, send }: Step, receipt: number, content: Content): InboxStatus {
  const entry = state.waiting.find((each) => each.receipt === receipt && each.message.expiresMs > nowMs);
  if (entry === undefined) return 'unknown';
  state.waiting = state.waiting.filter((each) => each !== entry);
  state.counts.received += 1;
  if (entry.asker === undefined) return 'done';
  const { agent, reply } = entry.asker;
  const result = isInbox(agent) || 'jwe' in content ? content : content.payload;
  send.push({ to: agent, task: { reply, ok: true, result } });
  return 'done';
}

/** Removes the messages whose time is over. A sending inbox knows that time itself; an agent is told. */
function expire({ state, nowMs, send, messagesMax = expiredAtOnceMax }: Step): void {
  const expired = state.waiting
    .filter(({ message }) => message.expiresMs <= nowMs)
    .slice(0, Math.min(expiredAtOnceMax, messagesMax));
  state.waiting = state.waiting.filter((entry) => !expired.includes(entry));
  state.counts.expired += expired.length;
  const error = { code: 'deadlineExceeded', message: 'The container did not answer before the message expired.' };
  for (const { asker } of expired) {
    if (asker === undefined || isInbox(asker.agent)) continue;
    send.push({ to: asker.agent, task: { reply: asker.reply, ok: false, error } });
  }
}

/** The answer to one copy of a message, as `Sending.reply` describes it. */
export type Reply = { reply: { id: string; to: string } } & (
  | { ok: true; result: unknown }
  | Extract<Answer, { ok: false }>
);

const keyLengthMax = 128;
/**
 * A step that forgets changes both ends of the list, and so replicates all of it. An inbox therefore forgets in batches:
 * down to this share of its limits, and old ids only once the oldest is overdue by this time.
 */
const keptShare = 0.9;
const overdueMs = 60_000;
const dropped: Answer = {
  ok: false,
  error: { code: 'resultDropped', message: 'The receiver answered, and newer answers have taken the room.' },
};

/** Accepts a message once for its id, and hands its copies to the messaging between agents. */
function send(step: Step, command: Extract<InboxCommand, { kind: 'send' }>): InboxStatus {
  const { state, nowMs } = step;
  const { message, by, digest, contentHash, copies } = command;
  const { id, priority, expiresMs } = message;
  const known = state.sent.find((sent) => sent.id === id);
  if (known !== undefined) return statusOfKnown(known, command);
  const madeMs = madeMsOf(id);
  // The horizon also holds on a host whose clock is behind that of the host that forgot the id.
  if (madeMs <= Math.max(state.horizonMs, nowMs - hubLimits.rememberedMs)) return 'tooOld';
  if (madeMs > nowMs + hubLimits.aheadMsMax) return 'tooNew';
  const receivers = copies.map(({ to }) => ({ to }));
  const hash = contentHash !== undefined && { contentHash };
  const sent = measured({ id, by, digest, ...hash, expiresMs, receivers, bytes: 0 });
  state.sent.splice(state.sent.findLastIndex((other) => madeMsOf(other.id) <= madeMs) + 1, 0, sent);
  state.counts.sent += 1;
  if (expiresMs <= nowMs) {
    state.counts.expired += copies.length;
    return 'done';
  }
  // Each priority has a key of its own: messages with one key keep their order, whatever their priorities.
  const key = `${priority}:${containerOf(step.agent) ?? ''}`.slice(0, keyLengthMax);
  const ttlMs = Math.min(hubLimits.ttlMsMax, expiresMs - nowMs);
  for (const { to, content } of copies) {
    const task = taskFor(to, { ...message, content });
    step.send.push({ to, task, priority: taskPriorities[priority], key, ttlMs, reply: { id, to } });
  }
  return 'done';
}

/** A message without a type is an ordinary task for an agent, so agents need not know of the hub. */
function taskFor(to: string, message: Message): unknown {
  if (isInbox(to)) return message;
  const { id, from, type, topic, content } = message;
  return type === undefined && 'payload' in content ? content.payload : { id, from, type, topic, ...content };
}

/** Takes the outcome of the task that carried a copy: the answer of an agent, or why the copy did not arrive. */
function onReply(step: Step, reply: Reply): void {
  const { counts } = step.state;
  if (!reply.ok) {
    counts[reply.error.code === 'deadlineExceeded' ? 'expired' : 'failed'] += 1;
    return note(step, reply, { ok: false, error: reply.error });
  }
  counts.routed += 1;
  counts.received += 1;
  note(step, reply, { ok: true, content: { payload: reply.result } });
}

/** Takes the answer of a container, which its own inbox has counted. */
function onAnswer(step: Step, reply: Reply): void {
  if (reply.ok) note(step, reply, { ok: true, content: reply.result as Content });
}

function note({ state }: Step, { reply: { id, to } }: Reply, answer: Answer): void {
  const sent = state.sent.find((each) => each.id === id);
  const receiver = sent?.receivers.find((each) => each.to === to);
  // The container may have answered a copy whose arrival was not confirmed in time.
  if (sent === undefined || receiver === undefined || receiver.answer?.ok === true) return;
  receiver.answer = answer;
  measured(sent);
}

function measured(sent: Sent): Sent {
  sent.bytes = bytesOf(sent);
  return sent;
}

/** When the oldest ids are forgotten for their age, ms since 1970. */
const nextForgettingMs = ({ sent: [oldest] }: InboxState): number =>
  oldest === undefined ? Number.POSITIVE_INFINITY : madeMsOf(oldest.id) + hubLimits.rememberedMs + overdueMs;

/** Keeps the sent messages within their limits: first the oldest answers go, then the oldest ids. */
function forget({ state, nowMs }: Step): void {
  const { sentMax, sentBytesMax, rememberedMs } = hubLimits;
  const bytes = totalBytes(state.sent);
  const isFull = bytes > sentBytesMax || state.sent.length > sentMax;
  if (!isFull && nowMs < nextForgettingMs(state)) return;
  const share = isFull ? keptShare : 1;
  let excess = bytes - sentBytesMax * share;
  for (const sent of state.sent) {
    if (excess <= 0) break;
    const before = sent.bytes;
    for (const each of sent.receivers)
      if (each.answer?.ok && bytesOf(each.answer) > bytesOf(dropped)) each.answer = dropped;
    excess -= before - measured(sent).bytes;
  }
  for (let [oldest] = state.sent; oldest !== undefined; [oldest] = state.sent) {
    const madeMs = madeMsOf(oldest.id);
    if (excess <= 0 && state.sent.length <= sentMax * share && madeMs > nowMs - rememberedMs) return;
    state.sent.shift();
    state.horizonMs = Math.max(state.horizonMs, madeMs);
    excess -= oldest.bytes;
  }
}

/** The timer repeats, in case its task is refused because the inbox has too many messages under way. */
const sweepRetryMs = 5_000;

function obey(step: Step, command: InboxCommand): InboxStatus {
  if (command.kind === 'send') return send(step, command);
  if (command.kind === 'answer') return answer(step, command.receipt, command.content);
  step.state.key = command.key;
  return 'done';
}

function onEnvelope(step: Step, { from, task, priority, expiresMs, topic, reply }: Envelope, id: string): void {
  const agent = 'agent' in from ? from.agent : '';
  const asker = reply === undefined ? undefined : { agent, reply };
  if (!isInbox(agent)) {
    step.state.arrivals.direct += 1;
    receive(step, { id, from, topic, priority: priorityOf(priority), expiresMs, content: { payload: task } }, asker);
  } else if (asker === undefined) onAnswer(step, task as Reply);
  else receive(step, task as Message, asker);
}

/** When the next message expires or is to be forgotten, ms since 1970; infinite if there is none. */
const nextSweepMs = (state: InboxState): number =>
  Math.min(nextForgettingMs(state), ...state.waiting.map(({ message }) => message.expiresMs));

function sweepTimer(atMs: number): TimerSetting {
  if (atMs === Number.POSITIVE_INFINITY) return { name: 'sweep', cancel: true };
  return { name: 'sweep', atMs, everyMs: sweepRetryMs, task: null };
}

export const emptyInbox = (): InboxState => ({
  horizonMs: 0,
  sent: [],
  counts: { sent: 0, routed: 0, received: 0, failed: 0, expired: 0 },
  waiting: [],
  arrivals: { all: 0, direct: 0 },
});

/**
 * Runs one task of an inbox, and changes `state` in place. Throws to refuse the task. An inbox tells its tasks apart by
 * their ids, which no sender can forge, and never by their content.
 */
export function handleInboxTask(before: Omit<Step, 'send'>, task: unknown, taskId: string) {
  const { state } = before;
  const step: Step = { ...before, send: [] };
  const { type } = kindOf(taskId);
  const isSweep = type === 'timer';
  const beforeMs = nextSweepMs(state);
  let result: InboxStatus = 'done';
  if (type === 'command') result = obey(step, task as InboxCommand);
  else if (type === 'reply' || type === 'lateAnswer') onReply(step, task as Reply);
  else if (isSweep) expire(step);
  else onEnvelope(step, task as Envelope, taskId);
  forget(step);
  // Setting a timer again drops its task from the queue, so a busy inbox would never get to it.
  const atMs = nextSweepMs(state);
  return { state, result, send: step.send, timers: isSweep || atMs !== beforeMs ? [sweepTimer(atMs)] : [] };
}
