import type { Static } from 'typebox';
import { countsText } from '../../../strategies/rejections.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { BranchEntry } from '../../agents/model/branch.ts';
import type { Beginning } from '../../agents/model/inspection.ts';
import type { BranchOutputs } from '../../agents/model/mailbox.ts';
import type { MigrationView } from '../../agents/model/migration.ts';
import {
  AgentAnswer,
  BranchAnswer,
  type DecisionAnswer,
  type ExplanationAnswer,
} from '../../agents/operations/answers.ts';
import { type MailPage, readMailPage } from '../../agents/tasks/mail-view.ts';
import type { Results } from '../../kernel/interface/operation.ts';
import type { AgentView, ExplanationView, FromHost, NodeView, StatusView } from '../../kernel/interface/views.ts';
import { agentPriorityDefault, limits } from '../../kernel/model/settings.ts';
import { NodeAnswer, StatusAnswer } from '../../kernel/node-answers.ts';
import { amountsJson, constraintsJson } from './constraints-json.ts';
import { jsonOf } from './convert.ts';

// The fields of answers that differ from those of the node's views. `convert.ts` drops all that a schema lacks.

export const showNode = ({ program, exit, ...node }: NodeView): Static<typeof NodeAnswer> => ({
  ...node,
  plainApi: node.plainApi === true,
  program: program && { ...program, formats: program },
  removed: node.removed === true,
  resources: amountsJson(node.capacity),
  reserved: amountsJson(node.reserved),
  exit: exit && { ...exit, atMs: exit.endedMs },
});

const showDecision = ({ containers, ...decision }: Decision): Static<typeof DecisionAnswer> => ({
  ...decision,
  omitted: decision.omitted ?? { ranked: 0, rejected: 0 },
  rejections: decision.rejections ?? {},
  rejectionsText: countsText(decision.rejections),
  ordered: decision.ordered === true,
  ...(containers && { containers: showDecision(containers) }),
});

const showMigration = ({ containerName, ...migration }: MigrationView) => ({
  ...migration,
  ...(containerName !== undefined && { containerName }),
});

export const showBranch = (branch: BranchEntry): Static<typeof BranchAnswer> => ({
  ...branch,
  fork: `${branch.id}.${branch.number}`,
  branch: branch.id,
  mainSteps: branch.end?.steps,
  outcome: branch.end?.outcome,
  reason: branch.end?.reason,
});

/** A cut line and a site whose nodes are all dead look the same from home, so the site's last report says nothing. */
export const shownStatus = ({ status, site }: Pick<AgentView, 'status' | 'site'>) =>
  site?.cutSinceMs === undefined ? status : ('unknown' as const);

export const showAgent = ({ siteMove, sealed, ...agent }: AgentView): Static<typeof AgentAnswer> => ({
  ...agent,
  status: shownStatus(agent),
  remote: agent.remote !== undefined,
  container: agent.remote?.container,
  containerName: agent.remote?.containerName,
  constraints: constraintsJson(agent.constraints ?? {}),
  decision: agent.decision && showDecision(agent.decision),
  migration: agent.migration && showMigration(agent.migration),
  partition: agent.partition ?? 'fenced',
  branches: (agent.branches ?? []).map(showBranch),
  version: agent.version ?? 1,
  stateBytes: agent.size?.bytes,
  stateBytesMax: agent.size?.bytesMax,
  priority: agent.priority ?? agentPriorityDefault,
  preempt: agent.preempts === true,
  ...(siteMove && { siteMove }),
  ...(sealed && { sealed: { orphaned: sealed.isOrphaned } }),
});

export const showExplanation = (view: ExplanationView): Static<typeof ExplanationAnswer> => ({
  ...view,
  status: view.isSiteCut ? 'unknown' : view.status,
  decision: view.decision && showDecision(view.decision),
  migration: view.migration && showMigration(view.migration),
  now: showDecision(view.now),
});

export const showStatus = ({ home, paused, ...status }: StatusView): Static<typeof StatusAnswer> => ({
  ...status,
  nodes: status.nodes.map(showNode),
  agents: status.agents.map(showAgent),
  ...(home && { home }),
  ...(paused !== undefined && { paused }),
});

const [writeNode, writeAgent, writeBranch] = [jsonOf(NodeAnswer), jsonOf(AgentAnswer), jsonOf(BranchAnswer)];
export const nodeJson = (node: NodeView) => writeNode(showNode(node));
export const agentJson = (agent: AgentView) => writeAgent(showAgent(agent));
export const branchJson = (branch: BranchEntry) => writeBranch(showBranch(branch));

/** An agent as one answer gives it, with the decision about its place. */
export type FullAgent = ReturnType<typeof agentJson>;

// Answers with users' JSON are written as text, so that its numbers keep all digits.

export function taskText({ agent, task, value, provisional, branch }: Results['task']): string {
  const result = jsonOrBase64(value);
  const head = {
    agent,
    task,
    ...(provisional && { provisional, branch }),
    ...(result.encoding === 'json' ? {} : { encoding: result.encoding }),
  };
  return withRaw(head, 'result', result.text);
}

/** Returns JSON from an agent as it is, and other bytes as a JSON string in base64. */
export const jsonText = (value: Uint8Array): string => jsonOrBase64(value).text;

export function stateText({ agent, epoch, sequence, state, provisional, branch }: Results['state']): string {
  const { encoding, text } = jsonOrBase64(state);
  return withRaw({ agent, epoch, sequence, ...(provisional && { provisional, branch }), encoding }, 'state', text);
}

/** A fork: its branch, and the agent's state at the beginning and at the end of it. */
export function forkText({ agent, branch, base, state, ...wanted }: Results['fork']): string {
  const from = jsonOrBase64(base);
  const to = jsonOrBase64(state);
  const fields = { agent, ...branchJson(branch), ...branchOutputsJson(wanted), encoding: to.encoding };
  const head = withRaw(fields, 'base_state', from.text);
  return `${head.slice(0, -1)},"state":${to.text}}`;
}

/**
 * Converts the unsent messages and unset timers of a fork's tasks to JSON. Their ids are left out, because nothing may
 * be sent under them.
 */
export function branchOutputsJson({ letters, timers, takenBack }: BranchOutputs) {
  return {
    letters: letters.map(({ to, key, priority, task, reply }) => ({
      to,
      key,
      priority,
      task,
      ...(reply !== undefined && { reply }),
    })),
    timers: timers.map(({ name, atMs, everyMs, task }) => ({ name, at_ms: atMs, every_ms: everyMs ?? null, task })),
    timers_taken_back: takenBack,
  };
}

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

export function historyText(history: Results['history']): string {
  const { begins, hostName } = history;
  const steps = history.steps.map(({ epoch, sequence, task, atMs, bytes, state }) => {
    const { encoding, text } = state === undefined ? { encoding: 'omitted', text: 'null' } : jsonOrBase64(state);
    return withRaw({ epoch, sequence, task: task || null, at_ms: atMs, bytes, encoding }, 'state', text);
  });
  const head = { ...originJson(history), begins, note: historyNotes[begins](hostName) };
  return withRaw(head, 'steps', `[${steps.join(',')}]`);
}

export function rowsText(page: Results['rows']): string {
  const rows = page.rows.map(({ key, isBytes, size, bytes }) => {
    if (bytes === undefined) return toSafeJson({ key, bytes: size, encoding: 'omitted' });
    const { encoding, text } = isBytes ? { encoding: 'base64', text: `"${toBase64(bytes)}"` } : jsonOrBase64(bytes);
    return withRaw({ key, bytes: size, encoding }, 'value', text);
  });
  const last = page.hasMore ? page.rows.at(-1) : undefined;
  const next = last === undefined ? null : JSON.stringify(last.key);
  const head = { ...originJson(page), sequence: page.sequence, stored_bytes: page.storedBytes, next };
  return withRaw(head, 'rows', `[${rows.join(',')}]`);
}

export function showOutput(output: Results['output']) {
  const { begins, hostName: node } = output;
  const lines = output.lines.map(({ atMs, text }) => ({ atMs, node, text }));
  return { ...originJson(output), begins, note: outputNotes[begins](node), lines };
}

export function showMailbox(result: Results['mailbox']) {
  const { messages, deadLetters, ...rest } = readMailPage(result.page);
  const shown = <T extends MailPage['deadLetters'][number]>({ to, time, address: _address, ...message }: T) => ({
    ...message,
    to: to || undefined,
    deadlineMs: time?.isChosen === true ? time.untilMs : undefined,
  });
  return { ...originJson(result), ...rest, messages: messages.map(shown), deadLetters: deadLetters.map(shown) };
}

export function withRaw(head: Record<string, unknown>, key: string, raw: string): string {
  return `${toSafeJson(head).slice(0, -1)},${JSON.stringify(key)}:${raw}}`;
}

const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function jsonOrBase64(bytes: Uint8Array): { encoding: 'json' | 'base64'; text: string } {
  try {
    const text = strictDecoder.decode(bytes);
    JSON.parse(text);
    return { encoding: 'json', text };
  } catch {
    return { encoding: 'base64', text: JSON.stringify(toBase64(bytes)) };
  }
}

const toBase64 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64');

/**
 * Encodes a value as JSON without ever throwing for a number: large integers become strings, `NaN` and infinities
 * `null`, and bytes base64.
 */
export function toSafeJson(value: unknown): string {
  return JSON.stringify(value, (_key, part) => {
    if (typeof part === 'bigint') return Number.isSafeInteger(Number(part)) ? Number(part) : part.toString();
    return part instanceof Uint8Array ? toBase64(part) : part;
  });
}
