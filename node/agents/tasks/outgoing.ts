import type { Context } from '../../kernel/interface/context.ts';
import { limits, taskPriorityDefault } from '../../kernel/model/settings.ts';
import { traceField } from '../../kernel/model/trace-context.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { parseExactly } from '../../lib/json.ts';
import { fromBytes, jsonBytes, toBytes } from '../../lib/text.ts';
import type { Address, AgentMessage, Outgoing, OutgoingMessage, OutgoingTimer, Unsent } from '../model/mailbox.ts';
import type { Envelope } from '../model/system-types.ts';
import { type AgentOutputs, messageAskMs, readOutputs, type Sending, type TimerSetting } from './agent-outputs.ts';
import { nameOfAddress } from './delivery.ts';

/** What the log says about the receivers of messages. */
export interface Directory {
  /** The agents that an address stands for now; empty if there are none. */
  resolve(to: Address, unsent: Unsent, from: string): string[];
  /** Tells the agent that has this name now from later ones; undefined if messages are not bound to it. */
  identityOf(name: string): number | undefined;
}

/** A relay's answer is for the agent that has asked, whose name may be another's by now. `created`: as in `Envelope`. */
export type RelayedSending = Sending & Pick<Envelope, 'created'> & { isReturn?: true };

/** An agent's message that has expired at the relay `to`. */
type Returned = Pick<Sending, 'task' | 'priority' | 'reply'> & Pick<Envelope, 'topic'> & { to: string };

/** The message travels as text: any deeper nesting could put it beyond what a task may send. */
export const returnOf = (message: Returned, agent: string, created: number | undefined): RelayedSending => ({
  to: agent,
  created,
  isReturn: true,
  task: JSON.stringify({ send: [message] }),
});

/**
 * Puts what `returnOf` has made back into its sender's outbox with no time left, so that it expires there like any other
 * message. Undefined if the payload is something else.
 */
export function returnedIn(payload: Uint8Array, agent: string, wallMs: number): Outgoing | undefined {
  let outputs: AgentOutputs | string;
  try {
    outputs = readOutputs(toBytes(parseExactly(fromBytes(payload)) as string));
  } catch {
    return undefined;
  }
  const returned = typeof outputs === 'string' ? undefined : (outputs.send[0] as Returned | undefined);
  if (typeof returned?.to !== 'string') return undefined;
  const { to, topic, task, priority = taskPriorityDefault, reply } = returned;
  const time = { ttlMs: 0, untilMs: Math.round(wallMs), isChosen: true };
  const head = { to, address: typeof topic === 'string' ? { topic } : to, priority, key: agent, time };
  const content = { payload: jsonBytes(task), reply: reply === undefined ? undefined : jsonBytes(reply) };
  return { messages: [{ place: 0, index: 0, head, ...content }], timers: [], unaddressed: [] };
}

/** The task whose outputs are prepared. */
interface Source {
  context: Pick<Context, 'wallMs' | 'settings' | 'modules'>;
  directory: Directory;
  agent: string;
  payloadBytesMax: number;
  unsent: Unsent;
  /** The time that the task passes on to its messages, ms. */
  sendersMs: number;
  trace: TraceContext | undefined;
}

/**
 * Resolves the addresses of a task's messages and encodes each payload, once for all of its receivers. A string says
 * which limit of a single task is exceeded; what the outbox holds already does not count.
 */
export function outgoingOf({ send, timers }: AgentOutputs, source: Source): Outgoing | string {
  const { messagesMax } = source.context.settings;
  const messages: OutgoingMessage[] = [];
  const unaddressed: string[] = [];
  const added = new Map<string, number>();
  const unsent: Unsent = (agent) => source.unsent(agent) + (added.get(agent) ?? 0);
  for (const [place, sending] of send.entries()) {
    const more = messagesOf(sending, place, { ...source, unsent });
    if (sending.reply === undefined && !more[0]?.head.to) unaddressed.push(nameOfAddress(sending.to));
    for (const message of more) {
      messages.push(message);
      added.set(message.head.to, (added.get(message.head.to) ?? 0) + 1);
    }
  }
  if (messages.length > messagesMax)
    return `it would have ${messages.length} messages to other agents, at most ${messagesMax} at once`;
  if (messages.some(({ payload }) => payload.length > source.payloadBytesMax))
    return `a message to another agent is larger than ${source.payloadBytesMax} bytes`;
  const bytes = messages.reduce((sum, { payload, reply }) => sum + payload.length + (reply?.length ?? 0), 0);
  if (bytes > limits.messagesBytesMax)
    return `its messages to other agents would be ${bytes} bytes, at most ${limits.messagesBytesMax} at once`;
  return { messages, timers: timers.map((setting) => timerOf(setting, source)), unaddressed };
}

function messagesOf(sending: RelayedSending, place: number, source: Source): OutgoingMessage[] {
  const { to, task, priority = taskPriorityDefault, key, ttlMs, reply } = sending;
  const { context, directory, agent } = source;
  const found = directory.resolve(to, source.unsent, agent);
  // A message without receivers gets an error reply or becomes a dead letter. But a topic may well have no subscribers.
  const isForAll = typeof to === 'object' && ('topic' in to || 'broadcast' in to);
  const targets = found.length === 0 && (reply !== undefined || !isForAll) ? [''] : found;
  // Other agents can neither choose an identity nor return a message.
  const isRelay = context.modules.systemTypeOf(agent)?.relay !== undefined;
  const envelope = (ttlMsDefault: number): Envelope => ({
    from: { agent },
    task,
    priority,
    expiresMs: Math.round(context.wallMs + (ttlMs ?? ttlMsDefault)),
    ...(typeof to === 'object' && 'topic' in to && { topic: to.topic }),
    ...(reply !== undefined && { reply }),
    created: directory.identityOf(agent),
  });
  const replyBytes = reply === undefined ? undefined : jsonBytes(reply);
  let plain: Uint8Array | undefined;
  let enveloped: Uint8Array | undefined;
  return targets.map((target, index) => {
    const relay = context.modules.systemTypeOf(target)?.relay;
    // A relay tells an agent itself that a message has expired. If this host gave the message up as well, because the
    // relay's acknowledgement was lost, the agent would get two replies.
    const expiresAtRelay = relay !== undefined && reply !== undefined && !isRelay;
    const created = isRelay && Number.isSafeInteger(sending.created) ? sending.created : directory.identityOf(target);
    const head = {
      to: target,
      ...(target === '' && reply === undefined && { address: to }),
      ...(created !== undefined && { created }),
      priority,
      key: key ?? agent,
      ...timeOf(expiresAtRelay ? undefined : ttlMs, source),
      ...traceField(source.trace),
    };
    const payload = relay ? (enveloped ??= jsonBytes(envelope(relay.ttlMsDefault))) : (plain ??= jsonBytes(task));
    return { place, index, isReturn: isRelay && sending.isReturn === true, head, payload, reply: replyBytes };
  });
}

function timeOf(ttlMs: number | undefined, { context, sendersMs }: Source): Pick<AgentMessage, 'time'> {
  if (ttlMs === undefined && sendersMs <= messageAskMs) return {};
  const ms = ttlMs ?? Math.min(limits.taskTtlMsMax, Math.floor(sendersMs));
  return { time: { ttlMs: ms, untilMs: Math.round(context.wallMs + ms), isChosen: ttlMs !== undefined } };
}

function timerOf(setting: TimerSetting, { context, trace }: Source): OutgoingTimer {
  if ('cancel' in setting && setting.cancel === true) return { name: setting.name };
  const { name, afterMs, atMs, everyMs, task } = setting as Exclude<TimerSetting, { cancel: true }>;
  const head = {
    atMs: atMs ?? Math.round(context.wallMs + (afterMs ?? 0)),
    ...(afterMs !== undefined && { withinMs: afterMs }),
    ...(everyMs !== undefined && { everyMs }),
    ...traceField(trace),
  };
  return { name, set: { head, payload: jsonBytes(task) } };
}
