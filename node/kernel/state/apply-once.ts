import { unclearedBy } from '../../agents/registry/branch-apply.ts';
import { errors, refusal } from '../model/errors.ts';
import { type RequesterLine, retryIdOf } from '../model/requester.ts';
import { type Applied, type Result, unreported } from './applied.ts';
import { apply } from './apply.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Command } from './command.ts';

/**
 * The result of a command at its log index. `news`: the event to report; undefined when the command changed nothing.
 */
export interface Decided {
  result: Result;
  news?: Extract<Applied, { ok: true }>;
}

/**
 * Applies a command once: a command that was decided before gets its earlier result. Deterministic, like `apply`, since
 * the sessions are part of the state. A command has no effect if its session is over or has forgotten the result.
 * `requester`: the line that is stored with the command's log entry.
 */
export function applyOnce(state: ClusterState, command: Command, index: number, requester?: RequesterLine): Decided {
  const { by, cleared } = command;
  const isRepeated = by !== undefined && state.isDecided({ ...by, requester });
  const uncleared = cleared === undefined || isRepeated ? undefined : unclearedBy(state, command, cleared);
  // The session does not record this refusal, so the request's next attempt gets a new review.
  if (uncleared !== undefined) return { result: refusal(errors.agentNotReady({ agent: uncleared.id })) };
  if (by === undefined) return decide(state, command, index);
  const standing = state.sessions.begin(by, index);
  if (standing.kind === 'done') return { result: standing.result };
  if (standing.kind === 'expired') return { result: refusal(errors.outcomeUnknown({ what: 'command' })) };
  const retryId = retryIdOf(requester);
  const decided = retryId === undefined ? decide(state, command, index) : decideRetried(state, command, index, retryId);
  state.sessions.end(by, decided.result);
  return decided;
}

function decideRetried(state: ClusterState, command: Command, index: number, retryId: string): Decided {
  const result =
    state.retried.resultOf(retryId) ??
    state.retried.freeCapacity(command.atMs, state.modules.isFrequentCommand(command.kind));
  if (result !== undefined) return { result };
  const decided = decide(state, command, index);
  state.retried.keep(retryId, command.atMs, decided.result);
  return decided;
}

function decide(state: ClusterState, command: Command, index: number): Decided {
  if (command.kind === 'outcome') {
    const { error } = command;
    return { result: error === undefined ? { ok: true, index, agents: [] } : { ok: false, error } };
  }
  const applied = apply(state, command, index);
  if (!applied.ok) return { result: refusal(applied.error) };
  if (applied === unreported) return { result: { ok: true, index, agents: [] } };
  for (const module of state.modules.list) module.afterApply?.(state as never, command as never, applied);
  return { result: { ok: true, index, agents: applied.agents }, news: applied };
}
