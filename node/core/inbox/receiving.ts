import { isInbox } from '../hub/inbox-name.ts';
import type { InboxStatus, Waiting } from '../hub/inbox-state.ts';
import { type Content, hubLimits, type Message } from '../hub/message.ts';
import { whyNotJson } from '../primitives/plain-json.ts';
import { bytesOf, type Step, totalBytes } from './step.ts';

/** Each expiry may send a reply, and one task sends only so many messages. The timer fires again for the rest. */
const expiredAtOnceMax = 64;

/** Keeps a message for the container. Throws if there is no room, which the sender gets as its answer. */
export function receive({ state }: Step, message: Message, asker: Waiting['asker']): void {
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
export function answer({ state, nowMs, send }: Step, receipt: number, content: Content): InboxStatus {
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
export function expire({ state, nowMs, send, messagesMax = expiredAtOnceMax }: Step): void {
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
