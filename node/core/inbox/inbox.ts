import { isInbox } from '../hub/inbox-name.ts';
import type { InboxCommand, InboxState, InboxStatus } from '../hub/inbox-state.ts';
import { type Message, type Post, priorityOf } from '../hub/message.ts';
import { kindOf } from '../model/task-id.ts';
import type { TimerSetting } from '../tasks/agent-outputs.ts';
import { answer, expire, receive } from './receiving.ts';
import { forget, nextForgettingMs, onAnswer, onReply, type Reply, send } from './sending.ts';
import type { Step } from './step.ts';

/** The timer repeats, in case its task is refused because the inbox has too many messages under way. */
const sweepRetryMs = 5_000;

function obey(step: Step, command: InboxCommand): InboxStatus {
  if (command.kind === 'send') return send(step, command);
  if (command.kind === 'answer') return answer(step, command.receipt, command.content);
  step.state.key = command.key;
  return 'done';
}

function onPost(step: Step, { from, task, priority, expiresMs, topic, reply }: Post, id: string): void {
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
  else onPost(step, task as Post, taskId);
  forget(step);
  // Setting a timer again drops its task from the queue, so a busy inbox would never get to it.
  const atMs = nextSweepMs(state);
  return { state, result, send: step.send, timers: isSweep || atMs !== beforeMs ? [sweepTimer(atMs)] : [] };
}
