import { type Static, Type } from 'typebox';
import { type Beginning, beginnings, deliveries } from '../../agents/model/inspection.ts';
import { decodeMailbox } from '../../agents/model/mailbox.ts';
import type { FromHost, Results } from '../../kernel/interface/operation.ts';
import { limits } from '../../kernel/model/settings.ts';
import { provisional } from './answers.ts';
import { list, number, orNull, text } from './fields.ts';
import { jsonOrBase64, withRaw } from './views.ts';

const origin = { agent: text(), node: text("name of the agent's host"), ...provisional };

const beginning = {
  begins: Type.Enum([...beginnings], {
    description:
      'why nothing older is shown. `creation`: there is nothing older; `arrival`: the agent was moved or restarted; ' +
      '`limit`: older entries were dropped',
  }),
  note: text('the same as a sentence for people'),
};

export const HistoryAnswer = Type.Object({
  ...origin,
  ...beginning,
  steps: list(
    Type.Object({
      epoch: number(),
      sequence: number(),
      task: orNull(text(), 'null: the state with which the agent began on this host, or one that an upgrade converted'),
      at_ms: number("the host's wall clock"),
      bytes: number('size of the state'),
      encoding: Type.Enum(['json', 'base64', 'omitted'], {
        description: '`base64`: the bytes are not JSON; `omitted`: the state is too large, and `state` is null',
      }),
      state: Type.Unknown(),
    }),
    'the steps that changed the state, newest first',
  ),
});
export type HistoryJson = Static<typeof HistoryAnswer>;

export const OutputAnswer = Type.Object({
  ...origin,
  ...beginning,
  lines: list(Type.Object({ at_ms: number("the host's wall clock"), node: text(), text: text() }), 'oldest first'),
});
export type OutputJson = Static<typeof OutputAnswer>;

const reply = Type.Unknown({ description: 'the data that comes back with the answer' });

export const MailboxAnswer = Type.Object({
  ...origin,
  messages: list(
    Type.Object({
      id: text('id of the task at the receiver'),
      sequence: number('the step that sent it'),
      to: orNull(text(), 'null: no agent has the address'),
      key: text(),
      priority: number(),
      status: Type.Enum([...deliveries], {
        description:
          '`waiting`: behind earlier messages, or before its next try; `sent`: not answered yet; `answered`: the ' +
          'sender has yet to process the outcome',
      }),
      deadline_ms: orNull(number(), 'null: the sender chose none'),
      task: Type.Unknown(),
      reply: Type.Optional(reply),
    }),
    'the messages that the agent has sent and that are not settled, oldest first',
  ),
  timers: list(
    Type.Object({ name: text(), at_ms: number(), every_ms: orNull(number()), task: Type.Unknown() }),
    'the next to fire first',
  ),
  awaited: list(
    Type.Object({ id: text(), reply }),
    'messages that their receivers dead-lettered; the agent gets the answer if an operator retries them',
  ),
});
export type MailboxJson = Static<typeof MailboxAnswer>;

const originJson = ({ agent, hostName, branch }: FromHost) => ({
  agent,
  node: hostName,
  ...(branch !== undefined && { provisional: true, branch }),
});

const historyNotes: Record<Beginning, (node: string) => string> = {
  creation: () => 'The history begins with the creation of the agent.',
  arrival: (node) => `The history begins where the agent was moved to ${node} or restarted there.`,
  limit: (node) =>
    `Older steps were dropped: ${node} keeps at most ${limits.historyStepsMax}, and fewer when memory is short.`,
};

const outputNotes: Record<Beginning, (node: string) => string> = {
  creation: () => 'The output begins with the creation of the agent.',
  arrival: (node) =>
    `Lines from before a move of the agent or a restart of ${node}, if there are any, are only in the logs of the nodes.`,
  limit: (node) =>
    `Older lines are only in the logs of the nodes: ${node} keeps at most ${limits.outputLinesMax} in memory.`,
};

/** Returns an agent's history as JSON text, in which the states stand as the agent wrote them. */
export function historyText(history: Results['history']): string {
  const { begins, hostName } = history;
  const steps = history.steps.map(({ epoch, sequence, task, atMs, bytes, state }) => {
    const { encoding, text } = state === undefined ? { encoding: 'omitted', text: 'null' } : jsonOrBase64(state);
    return withRaw({ epoch, sequence, task: task || null, at_ms: atMs, bytes, encoding }, 'state', text);
  });
  const head = { ...originJson(history), begins, note: historyNotes[begins](hostName) };
  return withRaw(head, 'steps', `[${steps.join(',')}]`);
}

export function outputJson(output: Results['output']): OutputJson {
  const { begins, hostName: node } = output;
  const lines = output.lines.map(({ atMs, text }) => ({ at_ms: atMs, node, text }));
  return { ...originJson(output), begins, note: outputNotes[begins](node), lines };
}

export function mailboxJson(result: Results['mailbox']): MailboxJson {
  const { letters, timers, awaited = [] } = decodeMailbox(result.mailbox).mailbox;
  return {
    ...originJson(result),
    messages: letters.map(({ id, sequence, to, key, priority, time, task, reply }, at) => ({
      id,
      sequence,
      to: to || null,
      key,
      priority,
      status: result.deliveries[at] ?? 'waiting',
      deadline_ms: time?.isChosen === true ? time.untilMs : null,
      task,
      ...(reply !== undefined && { reply }),
    })),
    timers: timers
      .toSorted((one, other) => one.atMs - other.atMs)
      .map(({ name, atMs, everyMs, task }) => ({ name, at_ms: atMs, every_ms: everyMs ?? null, task })),
    awaited,
  };
}
