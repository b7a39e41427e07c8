import type { Outcome } from '../../kernel/interface/operation.ts';
import { errors, toErrorBody } from '../../kernel/model/errors.ts';
import { limits, taskPriorityDefault } from '../../kernel/model/settings.ts';
import type { TaskAside } from '../../kernel/wire/message.ts';
import { parseExactly } from '../../lib/exact-json.ts';
import { fromBytes, toBytes, whyIn } from '../../lib/text.ts';
import type { AgentMessage, AwaitedAnswer, Mailbox } from '../model/mailbox.ts';
import { lateAnswerIdOf, replyIdOf } from '../model/task-id.ts';
import { isOver, type ResultTable } from './result-table.ts';
import type { StepDraft } from './task-host.ts';
import type { QueuedTask } from './task-queue.ts';

/**
 * Late answers: how the sender of a dead-lettered message gets the answer after all. The sender was told `taskSetAside`
 * and remembers the `reply` value of its message. When an operator retries the message, the receiver sends the outcome
 * as a message of its own, in the step that ends the task. So the answer is sent once, from whichever host, and the
 * sender accepts it once, by the value that it remembers.
 */

/** The awaited answers with `more` added. Only the newest are kept, within the limits on number and bytes. */
export function withAwaited(
  awaited: readonly AwaitedAnswer[],
  more: readonly AwaitedAnswer[],
  awaitedMax: number = limits.awaitedMax,
): AwaitedAnswer[] {
  const all = [...awaited, ...more].slice(-awaitedMax);
  let bytes = 0;
  const firstKept = all.findLastIndex((one) => {
    bytes += toBytes(JSON.stringify(one)).byteLength;
    return bytes > limits.awaitedBytesMax;
  });
  return all.slice(firstKept + 1);
}

/**
 * The outcome of a dead-lettered message; undefined while it is still dead-lettered, and if an operator cancelled it.
 */
export function outcomeOfRetry(
  { task, ok, value, tries, aside, cancelled }: StepDraft,
  agent: string,
): Outcome<'task'> | undefined {
  if (tries !== undefined || aside !== undefined || cancelled === true) return undefined;
  if (ok) return { ok, result: { agent, task, value } };
  return { ok, error: toErrorBody(errors.taskFailed({ agent, task, reason: whyIn(value).reason })) };
}

/** The message with which a receiver tells a sender the outcome of its dead-lettered message. */
export const lateAnswer = (
  { task, agent, answer }: { task: string; agent: string; answer: object },
  { answerTo }: Required<Pick<TaskAside, 'answerTo'>>,
  sequence: number,
): AgentMessage => ({
  id: lateAnswerIdOf(task),
  sequence,
  to: answerTo,
  task: answer,
  priority: taskPriorityDefault,
  key: agent,
});

/**
 * How a sender treats an incoming task. `run`: the task as it is, or a late answer with the payload that the code
 * expects. `wait`: the sender has yet to learn that its message was dead-lettered. `heard`: this answer came before.
 * `unknown`: the sender does not remember the message any more. `evicted`: see `Mail.evicted`.
 */
export function howToTake(
  task: QueuedTask,
  { letters, awaited = [] }: Mailbox,
  results: Pick<ResultTable, 'get'>,
  evicted: readonly string[],
): { run: QueuedTask } | 'wait' | 'heard' | 'unknown' {
  if (task.kind.type !== 'lateAnswer' || task.retry !== '') return { run: task };
  const { message } = task.kind;
  const result = results.get(task.task);
  // A mere attempt, such as one that the host's end cut short, is no result yet: the answer comes anew.
  if (result !== undefined && (isOver(result) || result.aside !== undefined)) return { run: task };
  if (letters.some(({ id }) => id === message)) return 'wait';
  const known = awaited.find(({ id }) => id === message);
  // An evicted message has a reply's result as well, but that reply said only `taskSetAside`.
  if (known === undefined && evicted.includes(message)) return 'unknown';
  if (known === undefined) return results.get(replyIdOf(message)) === undefined ? 'unknown' : 'heard';
  const answer = parseExactly(fromBytes(task.payload)) as object;
  return { run: { ...task, payload: toBytes(JSON.stringify({ ...answer, reply: known.reply })) } };
}
