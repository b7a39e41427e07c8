import { containerOf, isInbox } from '../hub/inbox-name.ts';
import {
  type Answer,
  type InboxCommand,
  type InboxState,
  type InboxStatus,
  type Sent,
  statusOfKnown,
} from '../hub/inbox-state.ts';
import { type Content, hubLimits, type Message, madeMsOf, taskPriorities } from '../hub/message.ts';
import { bytesOf, type Step, totalBytes } from './step.ts';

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
export function send(step: Step, command: Extract<InboxCommand, { kind: 'send' }>): InboxStatus {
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
export function onReply(step: Step, reply: Reply): void {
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
export function onAnswer(step: Step, reply: Reply): void {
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
export const nextForgettingMs = ({ sent: [oldest] }: InboxState): number =>
  oldest === undefined ? Number.POSITIVE_INFINITY : madeMsOf(oldest.id) + hubLimits.rememberedMs + overdueMs;

/** Keeps the sent messages within their limits: first the oldest answers go, then the oldest ids. */
export function forget({ state, nowMs }: Step): void {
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
