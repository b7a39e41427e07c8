import { entryKinds } from '../../consensus/entry.ts';
import { kindOf, readMessageId } from '../../node/agents/model/task.ts';
import type { Operation, Results } from '../../node/kernel/interface/operation.ts';
import { decodeOperation } from '../../node/kernel/rpc/codec.ts';
import { decodeCommand } from '../../node/kernel/state/command.ts';
import type { MessageOf, NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { modules } from '../../node/modules.ts';
import type { DeskTask } from '../workloads/messaging/desk.ts';
import { type LogWrite, logWritesIn } from '../world/oracle/written.ts';
import { epochOf, type Observations } from './observations.ts';
import { MarkTable, type Scene } from './table.ts';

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
const isSent = ({ task, payload, isReminder }: MessageOf<'taskAsk'>, way = ''): boolean =>
  !isReminder && task.startsWith('~m:') && idIn(payload).startsWith(way);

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

const refusedWith =
  (why: RegExp) =>
  ({ outcome }: Observations['answered']) =>
    !outcome.ok && why.test(outcome.error.message);

const reportedWith =
  (text: RegExp) =>
  ({ report }: Observations['effect report']) =>
    text.test(report.text);

/** The log has no report of that command. */
const forgetsTypes = (write: LogWrite): boolean =>
  write.type === 'entry' &&
  write.entry.kind === entryKinds.command &&
  decodeCommand(write.entry.data, modules).kind === 'typesForget';

export const quotaMarks = new MarkTable()
  .mark('kv-keys-full', 'A write was refused because the key-value space had its most keys.')
  .on('answered', refusedWith(/space is full: at most \d+ keys/))
  .mark('kv-bytes-full', 'A write was refused because the key-value space had too few bytes left.')
  .on('answered', refusedWith(/space is full: at most \d+ bytes/))
  .mark('entry-tasks-full', 'An entry node refused a task because too many were pending there.')
  .on('answered', refusedWith(/\d tasks of agent \S+ at this node/))
  .mark('entry-bytes-full', 'An entry node refused a task because the pending ones were too large.')
  .on('answered', refusedWith(/bytes of tasks of agent \S+ at this node/))
  .mark('queue-bytes-full', 'A host refused a task because the queued ones were too large.')
  .on('answered', refusedWith(/bytes of tasks of agent \S+\. /))
  .mark('outbox-full', "A client's task was refused because its agent had too many undelivered messages.")
  .on('answered', refusedWith(/undelivered messages of agent/))
  .mark('entry-requests-full', 'An entry node refused a request that is no task because too many were pending there.')
  .on('answered', refusedWith(/\d requests at this node/))
  .mark('members-full', 'A node was not admitted because the cluster had its most members.')
  .on('effect report', reportedWith(/its limit of \d+ members/))
  .mark('types-full', 'A deployment or a restore was refused because the cluster had its most types.')
  .on('answered', refusedWith(/limit of agent types/))
  .mark('type-forgotten-for-restore', 'A leader proposed to forget an unused type, to make room for a restore.')
  .on('durable', (writes) => logWritesIn(writes).some(forgetsTypes))
  .mark('via-node-replaced', "A node that could host remote agents replaced another in a registrant's full via.")
  .on('effect report', reportedWith(/replaces it, to host agents/))
  .mark('holder-full', 'A holder refused a state because its disk had no room for it.')
  .on('holderFull')
  .mark('keeper-full', 'A branch could not run because its host kept too many branches and forks.')
  .on('effect report', reportedWith(/keeps its limit of \d+ branches/))
  .mark('branch-waits-for-room', 'A branch waited at its keeper because its agent had too many branches and forks.')
  .on('branchWaits');

/** The requests with entries that a leader has streamed to one follower, and that are not answered. */
interface Window {
  term: number;
  /** Index of the last entry that was sent. */
  lastIndex: number;
  rounds: number[];
}

/** Follows the in-flight windows of replication by the messages alone. */
export class Windows {
  /** By leader and follower. */
  readonly #windows = new Map<string, Window>();

  /** Records a request with entries. Returns the number of requests that are in flight with it. */
  sent(leader: NodeId, follower: NodeId, { term, previousIndex, entries, round }: MessageOf<'appendRequest'>): number {
    const known = this.#windows.get(`${leader} ${follower}`);
    // A leader that goes back has given up its earlier requests.
    const rounds = known?.term === term && known.lastIndex === previousIndex ? known.rounds : [];
    this.#windows.set(`${leader} ${follower}`, { term, lastIndex: previousIndex + entries.length, rounds });
    return rounds.push(round);
  }

  /** Replies come in order, so a reply ends the wait for earlier requests, too. */
  answered(leader: NodeId, follower: NodeId, { term, round }: MessageOf<'appendReply'>): void {
    const window = this.#windows.get(`${leader} ${follower}`);
    if (window?.term === term && window.rounds.length > 0) window.rounds = window.rounds.filter((sent) => sent > round);
  }
}
