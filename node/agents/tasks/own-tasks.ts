import type { Context } from '../../kernel/interface/context.ts';
import { limits, taskPriorityDefault } from '../../kernel/model/settings.ts';
import { traceField } from '../../kernel/model/trace-context.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { noBytes } from '../../lib/text.ts';
import { kindOf } from '../model/task.ts';
import type { QueuedTask } from './task-queue.ts';

/** The queue of an agent, as its timers and replies see it. */
export interface OwnQueue {
  submit(task: QueuedTask): void;
  /** Whether the agent has the task and has not finished it. If so, the task gets this one's deadline if that is later. */
  isAsked(task: QueuedTask): boolean;
}

/** A task that an agent gives itself. It has no payload yet, since that is read only if the task is not queued. */
export const ownTask = (
  { self, nowMs }: Pick<Context, 'self' | 'nowMs'>,
  task: string,
  trace?: TraceContext,
  ttlMs: number = limits.taskTtlMsMax,
): QueuedTask => ({
  task,
  kind: kindOf(task),
  payload: noBytes,
  origin: self,
  priority: taskPriorityDefault,
  deadlineMs: nowMs + ttlMs,
  key: '',
  retry: '',
  progress: false,
  ...traceField(trace),
});
