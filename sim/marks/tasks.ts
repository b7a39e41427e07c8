import { kindOf, readMessageId } from '../../node/agents/model/task-id.ts';
import type { Operation, Results } from '../../node/kernel/interface/operation.ts';
import { decodeOperation } from '../../node/kernel/interface/operation-codec.ts';
import type { MessageOf } from '../../node/kernel/wire/message.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { modules } from '../../node/modules.ts';
import type { DeskTask } from '../agents/desk.ts';
import { epochOf, type Observations } from './observations.ts';
import type { Scene } from './scene.ts';
import { MarkTable } from './table.ts';

type RunTask = Observations['effect runTask'];

const taskOf = ({ agent, task }: { agent: string; task: string }): string => `${agent}/${task}`;

/** Whether an instance is at another task than the one that it was just given. */
const isBehind = ({ agent, epoch, task }: RunTask, { node, world }: Scene): boolean | undefined =>
  world
    .host(node)
    .runner?.instances()
    .some((it) => it.agent === agent && it.epoch === epoch && it.task !== undefined && it.task !== task);

/** The id in the payload of a desk agent's task tells how it was addressed. Empty for a retry by an operator. */
function idIn(payload: Uint8Array): string {
  if (payload.byteLength === 0) return '';
  const { id } = (JSON.parse(fromBytes(payload)) ?? {}) as Partial<DeskTask>;
  return typeof id === 'string' ? id : '';
}

/** Whether one agent sends this message to another, and addressed it in this way. */
const isSent = ({ task, payload }: MessageOf<'taskAsk'>, way = ''): boolean =>
  task.startsWith('~m:') && idIn(payload).startsWith(way);

/** The id of a timer of a desk agent that fired. */
const timerOf = ({ task, payload }: RunTask): string => (kindOf(task).type === 'timer' ? idIn(payload) : '');

/** The ids of the timers for a time of day that a task of a desk agent set. */
function timersIn(outputs: Uint8Array | undefined): string[] {
  if (outputs === undefined) return [];
  const { timers } = JSON.parse(fromBytes(outputs)) as { timers: { task?: Partial<DeskTask> }[] };
  return timers.flatMap(({ task }) => (task?.id?.startsWith('at-') ? task.id : []));
}

/** The agent that a command of an operator is about; undefined for other operations. */
function commanded(operation: Operation): string | undefined {
  if (operation.type === 'deploy') return operation.name;
  return operation.type === 'delete' || operation.type === 'migrate' ? operation.agent : undefined;
}

/** A task was cancelled while it was in this state. */
const cancelled =
  (was: Results['taskCancel']['was']) =>
  ({ operation, outcome }: Observations['answered']) =>
    operation.type === 'taskCancel' && outcome.ok && (outcome.result as Results['taskCancel']).was === was;

/** Tasks of users and of agents, timers, and commands of operators. */
export const taskMarks = new MarkTable()
  .remember('effect runTask', taskOf)
  .remember('sent taskAsk', ({ task }) => task)

  .mark('crashed-with-others-behind', 'An agent crashed in a task while other tasks waited behind it.')
  .remember('effect runTask', (it, scene) => isBehind(it, scene) && epochOf(it))
  .remember('event taskRan', epochOf)
  .remember('event tasksReturned', epochOf)
  .on('event agentFailed', (it, { here }) => {
    return here('effect runTask', epochOf(it), 'event taskRan', 'event tasksReturned');
  })
  .mark('given-back-and-begun-again', 'A task came back from an agent that was busy for long, and was begun later.')
  .remember('event tasksReturned', ({ agent, tasks }) => tasks.map((task) => taskOf({ agent, task })))
  .on('effect runTask', (it, { here }) => here('event tasksReturned', taskOf(it))?.it.epoch === it.epoch)

  .mark('cancelled-while-it-ran', 'A task was cancelled while it ran, and its code gave up.')
  .on('answered', cancelled('running'))
  .mark('cancelled-at-the-node-that-was-asked', 'A task was cancelled before its host had received it.')
  .on('sent forward', ({ operation }) => {
    const passedOn = decodeOperation(operation, modules);
    return passedOn.type === 'doorTasks' && passedOn.cancelled;
  })
  .mark('dead-lettered-task-evicted', 'A dead-lettered task was cancelled to make room for a newer one.')
  .on('setAsideDisplaced', () => true)
  .mark('message-met-a-full-queue', 'A message from another agent was turned away because its receiver had no room.')
  .on('sent taskAnswer', ({ task, refusal }) => refusal === 'backlogFull' && readMessageId(task))
  .mark('task-ended-unknown', 'A host could not tell any more whether a task was done.')
  .on('sent taskAnswer', ({ refusal }) => refusal === 'outcomeUnknown')
  .mark('done-after-its-deadline', 'A task that ran was done after its deadline, and its answer counts.')
  .on('event taskRan', (it, { node, world, here }) => {
    const deadlineMs = here('effect runTask', taskOf(it))?.it.deadlineMs ?? Infinity;
    return it.ok && !it.task.startsWith('~') && world.clockMs(node) > deadlineMs;
  })
  .mark('ended-by-a-late-deadline', 'An agent was ended because it did not give up a task at a late deadline.')
  .on('event agentFailed', ({ reason }) => reason.includes(', its deadline'))

  .mark('by-type-sent-again-by-a-new-host', 'A message to one agent of a type was sent again by the new host.')
  .on('sent taskAsk', (it, { elsewhere }) => elsewhere('sent taskAsk', it.task) && isSent(it, 'by-type'))
  .mark('by-key-sent-again-by-a-new-host', 'A message to the agent of a key was sent again by the new host.')
  .on('sent taskAsk', (it, { elsewhere }) => elsewhere('sent taskAsk', it.task) && isSent(it, 'by-key'))
  .mark('published-sent-again-by-a-new-host', 'A published message was sent again by the new host.')
  .on('sent taskAsk', (it, { elsewhere }) => elsewhere('sent taskAsk', it.task) && isSent(it, 'published'))
  .mark('message-came-when-it-had-settled', 'A message came once more after its sender had settled it.')
  .on('sent taskAnswer', ({ task, refusal }) => refusal === 'resultDropped' && readMessageId(task))
  .mark('time-of-day-fired-on-another-host', 'A timer for a time of day fired on another host than it was set on.')
  .remember('event taskRan', ({ outputs }) => timersIn(outputs))
  .on('effect runTask', (it, { elsewhere }) => elsewhere('event taskRan', timerOf(it)))

  .mark('command-passed-on-to-a-second-leader', 'A command was forwarded to one leader, and then to another.')
  .remember('sent forward', ({ request }) => request)
  .on('sent forward', ({ request, operation }, { peer, last }) => {
    const before = last('sent forward', request);
    return before && before.peer !== peer && commanded(decodeOperation(operation, modules));
  })
  .mark('command-ended-unknown', 'An operator was told that nobody knows whether a command took effect.')
  .on('answered', ({ operation, outcome }) => {
    return !outcome.ok && commanded(operation) && /^(outcomeUnknown|deadlineExceeded)$/.test(outcome.error.code);
  })
  .mark('two-operators-about-one-agent', 'Two different commands about one agent were in progress at the same time.')
  .remember('asked', ({ operation }) => commanded(operation))
  .remember('answered', ({ operation }) => commanded(operation))
  .on('asked', ({ operation }, { node, last, isUp }) => {
    const other = last('asked', commanded(operation) ?? '', 'answered');
    return isUp(node) && other && other.it.operation.type !== operation.type;
  });
