import { Type } from 'typebox';
import type { ErrorCode } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { number } from '../json/fields.ts';
import {
  HistoryAnswer,
  historyText,
  MailboxAnswer,
  mailboxJson,
  OutputAnswer,
  outputJson,
} from '../json/inspection-json.ts';
import { AgentParams } from '../json/schemas.ts';
import { agentOf, base, perform, type Route, siteErrors } from './route.ts';

const url = `${base}/agents/:agent`;
/** Time limit of a request: long enough for a failover, short enough for a person who looks at a page. */
const ttlMs = 5_000;
const errors: readonly ErrorCode[] = ['agentUnknown', 'agentNotReady', ...siteErrors];
const kib = (bytes: number): string => `${(bytes / 1024).toLocaleString('en')} KiB`;

/** The routes that look into an agent. Its host answers them. */
export const inspectionRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${url}/history`,
    summary: "Returns an agent's latest states",
    description:
      "Only acknowledged steps that changed the state are shown. The agent's host keeps them in memory, so the history " +
      `begins anew after a move or a restart. It has at most ${limits.historyStepsMax} steps; the earlier states take at most ` +
      `${kib(limits.historyBytesMax)} for an agent and ${kib(limits.hostHistoryBytesMax)} for a node. Of a state above ` +
      `${kib(limits.historyStateBytesMax)} only the size is shown.`,
    answer: HistoryAnswer,
    errors,
    params: AgentParams,
    handle: async (api, request) =>
      historyText(await perform(api, { type: 'history', agent: agentOf(request), ttlMs })),
  },
  {
    method: 'GET',
    url: `${url}/output`,
    summary: 'Returns the latest lines that an agent printed',
    description:
      `The agent's host keeps at most ${limits.outputLinesMax} lines in memory: ${kib(limits.outputBytesMax)} for an agent and ` +
      `${kib(limits.hostOutputBytesMax)} for a node. The lines outlast a crash of the agent's code, but not a move or a ` +
      'restart of the node. They include those of tasks that failed or were never acknowledged.',
    answer: OutputAnswer,
    errors,
    params: AgentParams,
    handle: async (api, request) => outputJson(await perform(api, { type: 'output', agent: agentOf(request), ttlMs })),
  },
  {
    method: 'GET',
    url: `${url}/mailbox`,
    summary: "Lists an agent's pending messages and its timers",
    description:
      'Only messages and timers of acknowledged steps are shown. They are part of the replicated state, so they move with ' +
      'the agent. Messages that the agent has received are among its tasks.',
    answer: MailboxAnswer,
    errors,
    params: AgentParams,
    handle: async (api, request) =>
      mailboxJson(await perform(api, { type: 'mailbox', agent: agentOf(request), ttlMs })),
  },
  {
    method: 'GET',
    url: `${url}/unfinished`,
    summary: "Counts the work that an agent's deletion would lose",
    answer: Type.Object({
      runs: number('runs of flows that have not ended'),
      approvals: number('open questions of those runs'),
      tasks: number('tasks that are queued, running or dead-lettered'),
      messages: number('messages of the agent without an answer, and messages that wait in an inbox'),
      forks: number('forks, and branches that are not reconciled yet'),
    }),
    errors,
    params: AgentParams,
    handle: (api, request) => perform(api, { type: 'unfinishedWork', agent: agentOf(request), ttlMs }),
  },
];
