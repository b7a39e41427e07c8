import { hasCode } from '../../../agents/model/agent-type.ts';
import type { Applied } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Command } from '../../../kernel/state/command.ts';
import { siteLimits, textForHome } from '../model/limits.ts';
import { homeOf } from '../state.ts';
import { isOnlyOfHome } from './allowance-check.ts';

type News = Extract<Applied, { ok: true }>;

/** Follows an applied command at a site: notes what belongs to home, and keeps the events about that for home. */
export function noteForHome(state: ClusterState, command: Command, news: News): void {
  const home = homeOf(state);
  if (home.record === undefined) return;
  // A restore has replaced the agent, and only its old record is deleted. Home keeps the agent and gets no event.
  if (command.kind === 'agentGone' && state.agents.has(command.agent)) return;
  if (command.kind === 'agentsCreate' && home.groups.has(command.group?.name ?? ''))
    for (const agent of news.agents) home.agents.add(agent);
  const agents = agentsOfHome(state, command, news);
  if (agents !== undefined) {
    const { eventAgentsMax } = siteLimits;
    const atMs = Math.max(0, Math.floor(command.atMs));
    const text = textForHome(news.text);
    home.addEvent({ kind: news.kind, text, agents: agents.slice(0, eventAgentsMax), atMs });
  }
  release(state, command, news);
}

/** The agents of home that an event is about; undefined when home is not to know of the event. */
function agentsOfHome(state: ClusterState, command: Command, { details, agents }: News): string[] | undefined {
  const home = homeOf(state);
  const { agent, group, type } = details;
  if (typeof agent === 'string') return home.agents.has(agent) ? [agent] : undefined;
  if (agents.length > 0) return agents.every((id) => home.agents.has(id)) ? agents : undefined;
  // The outcome of an intent says the same as its event.
  if (command.kind === 'homeIntent') return undefined;
  if (typeof group === 'string') return home.groups.has(group) ? [] : undefined;
  const isRollout = command.kind.startsWith('rollout') && typeof type === 'string';
  return isRollout && isOnlyOfHome(state, type) ? [] : undefined;
}

/** What is gone, and what the owner declares anew, no longer belongs to home: its name may be used for anything. */
function release(state: ClusterState, command: Command, news: News): void {
  const { groups, agents } = state;
  const home = homeOf(state);
  if (command.kind === 'agentGone') home.agents.delete(command.agent);
  if (news.kind === 'agentDeleted' || news.kind === 'groupDeleted')
    for (const group of home.groups) if (!groups.has(group)) home.groups.delete(group);
  if (command.kind === 'groupSet' && home.groups.delete(command.group))
    for (const { id } of agents.ofGroup(command.group)) home.agents.delete(id);
  if ((command.kind === 'groupSet' || command.kind === 'agentsCreate') && hasCode(command))
    home.types.delete(command.agentType);
  if (command.kind === 'rolloutBegin' && hasCode(command)) home.types.delete(command.type);
}
