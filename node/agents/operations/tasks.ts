import { Type } from 'typebox';
import { idPattern, taskPattern } from '../../kernel/interface/checks.ts';
import type { AgentTasksView } from '../../kernel/interface/views.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { Handlers, Kernel } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import {
  between,
  bytes,
  described,
  flag,
  Id,
  list,
  matching,
  number,
  omittable,
  optional,
  patternWords,
  text,
  typed,
  where,
  whole,
} from '../../kernel/schema.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { agentErrors } from '../model/errors.ts';
import { type EntryNodeAnswers, withEntryNodes } from '../requests/entry-nodes.ts';
import type { Cancelled } from '../tasks/task-queue.ts';
import { agentUrl, atHost, instanceOf, provisional, siteErrors, TtlMs } from './fields.ts';

export const TaskId = matching(
  taskPattern,
  `${patternWords.get(idPattern.source)}, or the id of a task that an agent sent, which begins with "~"`,
);

export const TaskAnswer = Type.Object(
  {
    agent: text(),
    task: text(),
    ...provisional,
    encoding: omittable(Type.Literal('base64', { description: 'the result is not JSON' })),
    result: Type.Unknown(),
  },
  { title: 'Result' },
);

const TasksAnswer = Type.Object({
  agent: text(),
  running: optional(Type.Object({ task: text(), forMs: number() })),
  waiting: number('number of waiting tasks'),
  first: list(
    Type.Object({
      task: text(),
      priority: number(),
      key: text(),
      door: optional(text('entry node where the task waits behind others with its key; `null` at the host')),
      doorName: optional(text()),
    }),
    'the next 100',
  ),
  silentNodes: number('nodes that did not report their waiting tasks within half a second'),
  setAside: list(
    Type.Object({
      task: text(),
      tries: number(),
      reason: text(),
      bytes: number(),
      to: omittable(text('the receiver, if this is a message of the agent whose `ttlMs` is over')),
    }),
    `dead letters by id, at most ${limits.tasksListedMax}; give the last one as \`after\` for the next`,
  ),
  setAsideCount: number('number of all dead letters'),
  meanTaskMs: number(),
});

/** A host in reach answers these at once. */
const shortRoute = { tag: 'Tasks', defaults: { ttlMs: 10_000 } } as const;

export const taskOperations = {
  task: defineOperation({
    kind: 'call',
    runsOn: 'host',
    changesAgent: true,
    // The outcome is on a majority of disks, or promises nothing.
    isUrgent: true,
    input: {
      ...atHost,
      task: TaskId,
      payload: bytes(limits.wrappedPayloadBytesMax),
      /** Hash of the payload, if the user chose the id: a different task with the same id is refused. */
      contentHash: optional(whole()),
      /** Higher ones run first; `taskPriorityDefault` when omitted. */
      priority: optional(between(0, limits.taskPriorityMax)),
      /** The order holds for the tasks that arrive at the same entry node. */
      key: optional(described(Id, 'tasks with the same key run one after the other')),
      /** Id of a request to retry a dead-lettered task with the payload that was kept. Each id takes effect once. */
      retry: optional(Id),
      /** The caller wants the task's intermediate output, too. */
      progress: optional(flag()),
      /** Of a message: the sender has settled all messages to this agent from steps below this one. */
      settledBelow: optional(whole()),
      /** Of a message whose sender waits for the answer: the sender, which also gets the outcome of a later retry. */
      answerTo: optional(Id),
      /** Of a pipelined message: the one before it with its key. It is refused unless that one is done. */
      follows: optional(TaskId),
      /** The `identityOf` the agent that is meant: a later one of its name does not get the task. */
      created: optional(whole()),
      /** How long ago another node may have sent the task to the agent for the first time. A refusal then proves nothing. */
      sentBeforeMs: optional(TtlMs),
    },
    /** `value`: JSON. `provisional`: a branch ran the task, and has yet to be reconciled. */
    output: typed<{ agent: string; task: string; value: Uint8Array; provisional?: true; branch?: string }>(),
  }),
  tasks: defineOperation({
    kind: 'call',
    runsOn: 'host',
    input: { ...atHost, after: optional(described(TaskId, 'only dead letters after this one')) },
    output: typed<{ agent: string } & AgentTasksView>(),
    route: {
      ...shortRoute,
      method: 'GET',
      url: `${agentUrl}/tasks`,
      query: ['after'],
      summary: "Lists an agent's running, waiting and dead-lettered tasks",
      answer: TasksAnswer,
      errors: ['agentUnknown', 'agentNotReady', ...siteErrors],
    },
  }),
  taskCancel: defineOperation({
    kind: 'call',
    runsOn: 'host',
    changesAgent: true,
    /** `waitsAtHome`: at a site, the task is pending at an entry node of home. */
    input: { ...atHost, task: TaskId, waitsAtHome: optional(flag()) },
    output: Type.Object({
      agent: text(),
      task: text(),
      was: Type.Enum(['waiting', 'running', 'setAside', 'cancelled'], {
        description: '`running`: its code gave it up; `cancelled`: before this request',
      }),
      ...provisional,
    }),
    route: {
      ...shortRoute,
      method: 'DELETE',
      url: `${agentUrl}/tasks/:task`,
      role: 'task',
      summary: 'Cancels a task without an effect',
      description:
        'The cancellation is durable: clients that wait for the task, or send it again, get `taskCancelled`. `taskOver`: the ' +
        'task was done before it could be stopped. While a node that may have the task does not answer, that node is asked ' +
        'again until the time of the request is up.',
      errors: ['agentUnknown', 'taskUnknown', 'taskOver', ...siteErrors],
    },
  }),
  /**
   * From a host to an entry node. With an empty `task`: the tasks that wait there behind others of their key. Otherwise:
   * whether that task is pending there. `cancelled`: the entry node ends it, in the name of `branch` if there is one.
   */
  doorTasks: defineOperation({
    kind: 'call',
    runsOn: 'self',
    input: {
      agent: Id,
      task: where(text(), (task) => task === '' || taskPattern.test(task)),
      cancelled: flag(),
      branch: optional(text()),
    },
    rule: ({ task, cancelled }) => (cancelled && task === '' ? 'cancelled: of one task' : undefined),
    output: typed<{ agent: string; waiting: number; first: { task: string; priority: number; key: string }[] }>(),
  }),
};

export function taskHandlers({ state, agents }: Kernel): Handlers<typeof taskOperations> {
  return {
    // Only a task that another node has forwarded comes here. `HostRoute.enter` takes those of this node's own clients.
    task: (task, { id, trace, done }) => agents.hostRoute.tasks.relay(id, { type: 'task', ...task }, done, trace),
    tasks({ agent, after }, { done }) {
      const refuse = (): void => done(refusal(errors.agentNotReady({ agent })));
      if (instanceOf(agents, agent) === undefined) return refuse();
      agents.hostRoute.entryNodes.ask(agent, '', (answers) => {
        // Read after the entry nodes have answered: a task that left one of them meanwhile has arrived here.
        const view = instanceOf(agents, agent)?.tasks(after);
        if (view === undefined) refuse();
        else done({ ok: true, result: { agent, ...withEntryNodes(state, view, answers) } });
      });
    },
    taskCancel: ({ agent, task, waitsAtHome = false }, { done }) =>
      cancelTask(agents, { agent, task, waitsAtHome }, (was) => {
        // The majority's side may still run a task that a branch has cancelled.
        const mark = was.branch !== undefined && { provisional: true, branch: was.branch };
        done(was.ok ? { ok: true, result: { agent, task, was: was.was, ...mark } } : refusal(was.error));
      }),
    doorTasks: (question, { done }) => done({ ok: true, result: agents.hostRoute.tasks.waitingHere(question) }),
  };
}

/** The outcome of a cancellation, and the branch that decided it, if one did. */
type CancelledBy = Cancelled & { branch?: string | undefined };

/** A cancellation is final only when the task waits at no entry node any more, since the agent's host will forget it. */
function cancelTask(
  agents: Kernel['agents'],
  { agent, task, waitsAtHome }: { agent: string; task: string; waitsAtHome: boolean },
  answer: (was: CancelledBy) => void,
): void {
  const notReady = (): void => answer({ ok: false, error: errors.agentNotReady({ agent }) });
  const atInstance = (waitsElsewhere: boolean, done: (was: CancelledBy) => void): void => {
    const instance = instanceOf(agents, agent);
    const branch = instance?.assignment.branch?.id;
    if (instance?.cancel(task, (was) => done({ ...was, branch }), waitsElsewhere) !== true) notReady();
  };
  const atEntryNodes = (nodes: readonly NodeId[] | undefined, was: CancelledBy): void =>
    agents.hostRoute.entryNodes.end(
      agent,
      task,
      nodes,
      ({ silent }) => (silent === 0 ? answer(was) : notReady()),
      was.branch,
    );
  /** Marks the task as cancelled at this host before it arrives here. */
  const beforeArrival = ({ tasks, silent }: EntryNodeAnswers): void => {
    const nodes = tasks.map(({ node }) => node);
    if (nodes.length > 0 || waitsAtHome) atInstance(true, (was) => (was.ok ? atEntryNodes(nodes, was) : answer(was)));
    // The task may wait at a node that did not answer.
    else if (silent > 0) notReady();
    else answer({ ok: false, error: agentErrors.taskUnknown({ agent, task }) });
  };
  atInstance(false, (was) => {
    if (!was.ok && was.error.code === 'taskUnknown') agents.hostRoute.entryNodes.ask(agent, task, beforeArrival);
    // An earlier attempt may have failed to end the task at the entry nodes, so they are told again.
    else if (was.ok && was.was === 'cancelled') atEntryNodes(undefined, was);
    else answer(was);
  });
}
