import { type TSchema, Type } from 'typebox';
import type { FromHost } from '../../kernel/interface/views.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { Call, Handlers, Kernel } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { described, Id, list, matching, number, omittable, optional, text, typed, whole } from '../../kernel/schema.ts';
import { nameOf } from '../../kernel/state/members.ts';
import { fromBytes, jsonBytes } from '../../lib/text.ts';
import { askFork } from '../branches/branch-store.ts';
import type { Instance } from '../hosting/instance.ts';
import { stateOutcome } from '../hosting/state-reads.ts';
import type { BranchEntry, StepName } from '../model/branch.ts';
import { type Beginning, beginnings, type ChangingStep, deliveries } from '../model/inspection.ts';
import type { BranchOutputs } from '../model/mailbox.ts';
import { reportWork } from '../requests/unfinished-work.ts';
import { cursorPattern, listedBytesMax } from '../tasks/mail-view.ts';
import { branchFields, stepFields } from './answers.ts';
import { agentUrl, atHost, instanceOf, provisional, siteErrors } from './fields.ts';
import { pageOfRows, rowsOperation } from './rows.ts';

const encoding = Type.Enum(['json', 'base64'], { description: '`base64`: the bytes are not JSON' });

const StateAnswer = Type.Object({
  agent: text(),
  ...stepFields,
  ...provisional,
  encoding,
  state: Type.Unknown(),
});

const ForkAnswer = Type.Object({
  agent: text(),
  ...branchFields,
  letters: list(
    Type.Object({
      to: text(),
      key: text(),
      priority: number(),
      task: Type.Unknown(),
      reply: omittable(Type.Unknown()),
    }),
    'messages of its tasks, which were never sent',
  ),
  timers: list(
    Type.Object({ name: text(), atMs: number(), everyMs: optional(number()), task: Type.Unknown() }),
    'timers of its tasks',
  ),
  timersTakenBack: list(text()),
  encoding,
  baseState: Type.Unknown({ description: 'the state from which the branch began' }),
  state: Type.Unknown(),
});

const origin = { agent: text(), node: text("name of the agent's host"), ...provisional };

const beginning = {
  begins: Type.Enum([...beginnings], {
    description:
      'why nothing older is shown. `creation`: there is nothing older; `arrival`: the agent was moved or restarted; ' +
      '`limit`: older entries were dropped',
  }),
  note: text('the same as a sentence for people'),
};

const HistoryAnswer = Type.Object({
  ...origin,
  ...beginning,
  steps: list(
    Type.Object({
      epoch: number(),
      sequence: number(),
      task: optional(text('null: the state with which the agent began on this host, or one that an upgrade converted')),
      atMs: number("the host's wall clock"),
      bytes: number('size of the state'),
      encoding: Type.Enum(['json', 'base64', 'omitted'], {
        description: '`base64`: the bytes are not JSON; `omitted`: the state is too large, and `state` is null',
      }),
      state: Type.Unknown(),
    }),
    'the steps that changed the state, newest first',
  ),
});

const OutputAnswer = Type.Object({
  ...origin,
  ...beginning,
  lines: list(Type.Object({ atMs: number("the host's wall clock"), node: text(), text: text() }), 'oldest first'),
});

const reply = Type.Unknown({ description: 'the data that comes back with the answer' });

const kib = (bytes: number): string => `${(bytes / 1024).toLocaleString('en')} KiB`;

const content = {
  task: Type.Unknown({ description: `null if it is larger than ${kib(listedBytesMax)}` }),
  bytes: number('size of `task`'),
};

const message = {
  id: text('id of the task at the receiver'),
  sequence: number('the step that sent it'),
  to: optional(text('null: no agent has the address')),
  key: text(),
  priority: number(),
  deadlineMs: optional(number('null: the sender chose none')),
  ...content,
  reply: omittable(reply),
};

const perList = <T extends TSchema>(each: T, description: string) =>
  Type.Object({ messages: each, timers: each, awaited: each, deadLetters: each }, { description });

const MailboxAnswer = Type.Object({
  ...origin,
  messages: list(
    Type.Object({
      ...message,
      status: Type.Enum([...deliveries], {
        description:
          '`waiting`: behind earlier messages, or before its next try; `sent`: not answered yet; `answered`: the ' +
          'sender has yet to process the outcome',
      }),
    }),
    'the messages that the agent has sent and that are not settled; pages go by receiver, each page oldest first',
  ),
  timers: list(
    Type.Object({ name: text(), atMs: number(), everyMs: optional(number()), ...content }),
    'the next to fire first',
  ),
  awaited: list(
    Type.Object({ id: text(), reply }),
    'messages that their receivers dead-lettered; the agent gets the answer if an operator retries them',
  ),
  deadLetters: list(
    Type.Object(message),
    'messages that have expired or found no receiver; retry or cancel them as tasks of this agent',
  ),
  counts: perList(number(), 'the whole length of each list'),
  next: perList(optional(text()), 'for each list, the `after` of its next page; null at its end'),
});

/** The time limit is long enough for a failover, and short enough for a person who looks at a page. */
const readRoute = {
  method: 'GET',
  errors: ['agentUnknown', 'agentNotReady', ...siteErrors],
  defaults: { ttlMs: 5_000 },
} as const;
/** `:fork` names both the branch and its `number`. */
const forkRoute = { url: `${agentUrl}/forks/:fork`, defaults: { number: 0 } } as const;

const read = { kind: 'call', runsOn: 'host' } as const;
const ofFork = { agent: Id, fork: Id, number: whole() };

/** What only an agent's host, or the keeper of one of its forks, can read. */
export const inspectionOperations = {
  state: defineOperation({
    ...read,
    input: atHost,
    /** `state`: the agent's checkpoint, JSON for agents without their own `checkpoint`. */
    output: typed<StepName & { agent: string; state: Uint8Array; provisional?: true; branch?: string }>(),
    route: {
      method: 'GET',
      url: `${agentUrl}/state`,
      summary: "Returns an agent's state",
      description:
        'Of an agent of flows, the answer has the numbers of its runs and open approvals in place of its journal.',
      answer: StateAnswer,
      errors: ['agentUnknown', 'agentNotReady', 'stateTooLargeToTell', ...siteErrors],
      defaults: { ttlMs: 10_000 },
    },
  }),
  rows: rowsOperation,
  history: defineOperation({
    ...read,
    input: atHost,
    /** `steps`: newest first, without `state` where it is too large. */
    output: typed<FromHost & { begins: Beginning; steps: (ChangingStep & { bytes: number; state?: Uint8Array })[] }>(),
    route: {
      ...readRoute,
      url: `${agentUrl}/history`,
      summary: "Returns an agent's latest states",
      description:
        "Only acknowledged steps that changed the state are shown. The agent's host keeps them in memory, so the history " +
        `begins anew after a move or a restart. It has at most ${limits.historyStepsMax} steps; the earlier states take at most ` +
        `${kib(limits.historyBytesMax)} for an agent and ${kib(limits.hostHistoryBytesMax)} for a node. Of a state above ` +
        `${kib(limits.historyStateBytesMax)} only the size is shown.`,
      answer: HistoryAnswer,
    },
  }),
  output: defineOperation({
    ...read,
    input: atHost,
    output: typed<FromHost & { begins: Beginning; lines: { atMs: number; text: string }[] }>(),
    route: {
      ...readRoute,
      url: `${agentUrl}/output`,
      summary: 'Returns the latest lines that an agent printed',
      description:
        `The agent's host keeps at most ${limits.outputLinesMax} lines in memory: ${kib(limits.outputBytesMax)} for an agent and ` +
        `${kib(limits.hostOutputBytesMax)} for a node. The lines outlast a crash of the agent's code, but not a move or a ` +
        'restart of the node. They include those of tasks that failed or were never acknowledged.',
      answer: OutputAnswer,
    },
  }),
  mailbox: defineOperation({
    ...read,
    input: {
      ...atHost,
      after: optional(described(matching(cursorPattern, 'a value from `next`'), 'only the next page of that list')),
    },
    /** `page`: a `MailPage` as JSON, which keeps users' numbers exact. */
    output: typed<FromHost & { page: Uint8Array }>(),
    route: {
      ...readRoute,
      url: `${agentUrl}/mailbox`,
      query: ['after'],
      summary: "Lists an agent's pending messages and its timers",
      description:
        'Only messages and timers of acknowledged steps are shown. They are part of the replicated state, so they move with ' +
        `the agent. Messages that the agent has received are among its tasks. A page has at most ${limits.tasksListedMax} of each.`,
      answer: MailboxAnswer,
    },
  }),
  unfinishedWork: defineOperation({
    ...read,
    /** `closedBy`: the log index by which `DeletionGuard` closed the agent. */
    input: { ...atHost, closedBy: optional(whole()) },
    output: Type.Object({
      runs: number('runs of flows that have not ended'),
      approvals: number('open questions of those runs'),
      tasks: number('tasks that are queued, running or dead-lettered'),
      messages: number('messages of the agent without an answer, and messages that wait in an inbox'),
      forks: number('forks, and branches that are not reconciled yet'),
    }),
    route: {
      ...readRoute,
      url: `${agentUrl}/unfinished`,
      summary: "Counts the work that an agent's deletion would lose",
    },
  }),
  fork: defineOperation({
    ...read,
    input: ofFork,
    output: typed<
      {
        agent: string;
        fork: string;
        number: number;
        base: Uint8Array;
        state: Uint8Array;
        branch: BranchEntry;
      } & BranchOutputs
    >(),
    route: {
      ...forkRoute,
      method: 'GET',
      summary: 'Returns a fork with its state',
      description: 'Only a leader knows that there is no such fork: without one, `agentNotReady` or `leaderUnknown`.',
      answer: ForkAnswer,
      errors: ['forkUnknown', 'forkOutOfReach', 'agentNotReady'],
    },
  }),
  forkDelete: defineOperation({
    kind: 'command',
    input: ofFork,
    output: Type.Object({ agent: text(), fork: text() }),
    route: {
      ...forkRoute,
      method: 'DELETE',
      role: 'admin',
      summary: 'Deletes a fork for good',
      errors: ['forkUnknown'],
    },
  }),
};

const notReady = (agent: string) => refusal(errors.agentNotReady({ agent }));

export function inspectionHandlers(kernel: Kernel): Handlers<typeof inspectionOperations> {
  const { state, context, log, agents } = kernel;
  const { hosting } = agents;
  return {
    state({ agent }, { done }) {
      const instance = unsealed(kernel, agent);
      const { id = '', base } = instance?.assignment.branch ?? {};
      const provisional = base && { epoch: base.epoch, provisional: true as const, branch: id };
      const began = instance?.read((step) => done(step ? stateOutcome(agent, step, provisional) : notReady(agent)));
      if (began !== true) done(notReady(agent));
    },
    rows(asked, { done }) {
      const snapshotOf = (instance: Instance) => {
        const page = pageOfRows(instance, asked);
        return () => page;
      };
      readAcknowledged(kernel, asked.agent, snapshotOf, done);
    },
    history: ({ agent }, { done }) =>
      readAcknowledged(kernel, agent, (instance: Instance) => instance.states.snapshot(), done),
    mailbox: ({ agent, after }, { done }) =>
      readAcknowledged(kernel, agent, (instance: Instance) => snapshotOfMailbox(instance, after), done),
    // Needs neither a running instance nor its replicas: output matters most when the agent does not answer.
    output({ agent }, { done }) {
      const instance = instanceOf(agents, agent);
      if (instance === undefined && state.agents.get(agent)?.placement?.host !== context.self)
        return done(notReady(agent));
      const name = instance?.name ?? agent;
      const lines = hosting.output.of(name).map(({ atMs, text }) => ({ atMs, text: fromBytes(text) }));
      const start = instance?.states.isFromCreation === true ? 'creation' : 'arrival';
      const begins = hosting.output.isCut(name) ? 'limit' : start;
      done({ ok: true, result: { ...originOf(kernel, agent, instance), begins, lines } });
    },
    unfinishedWork: (asked, { id, done }) => reportWork({ ...agents, log }, id, asked, done),
    fork: (asked, { done }) => askFork(log, agents.autonomy.store, (node) => kernel.peers.canReach(node), asked, done),
    forkDelete: ({ agent, fork, number }, { propose }) =>
      propose({ kind: 'forkDelete', agent, branch: fork, number }, () => ({ agent, fork })),
  };
}

/** A sealed copy answers no user: the other copy may have taken steps that this host has not heard of. */
function unsealed({ agents }: Kernel, agent: string): Instance | undefined {
  const instance = instanceOf(agents, agent);
  return instance?.seal.sealedFor === undefined ? instance : undefined;
}

function snapshotOfMailbox(instance: Instance, after: string | undefined) {
  const page = jsonBytes(instance.mailPage(after));
  return () => ({ page });
}

function originOf({ state, context }: Kernel, agent: string, instance: Instance | undefined): FromHost {
  const branch = instance?.assignment.branch?.id;
  return { agent, hostName: nameOf(state, context.self), ...(branch !== undefined && { branch }) };
}

/**
 * Takes a snapshot of the instance now, and answers with it when a read of the state would: once all steps so far are
 * durable and the replicas have confirmed the epoch. So the answer shows no step that may still be lost.
 */
function readAcknowledged<T>(
  kernel: Kernel,
  agent: string,
  snapshotOf: (instance: Instance) => () => T,
  done: Call<FromHost & NoInfer<T>>['done'],
): void {
  const instance = unsealed(kernel, agent);
  if (instance === undefined) return done(notReady(agent));
  const snapshot = snapshotOf(instance);
  const began = instance.read((step) =>
    done(step ? { ok: true, result: { ...originOf(kernel, agent, instance), ...snapshot() } } : notReady(agent)),
  );
  if (!began) done(notReady(agent));
}
