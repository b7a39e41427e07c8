import { hasCode } from '../../../agents/model/agent-type.ts';
import { type Applied, accepted, refuse, unreported } from '../../../kernel/state/applied.ts';
import { apply } from '../../../kernel/state/apply.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Command } from '../../../kernel/state/command.ts';
import { sitesErrors } from '../codes.ts';
import { siteLimits, textForHome } from '../limits.ts';
import { changedAllowance, type Home, type HomeCommand } from '../model.ts';
import { homeOf } from '../state.ts';
import { isOnlyOfHome } from './allowance-check.ts';
import { applyOrder } from './orders.ts';

type Of<K extends HomeCommand['kind']> = Extract<HomeCommand, { kind: K }> & { atMs: number };

/** Runs an applier only at a site, and only for the home that the command names. */
const atSite =
  <C extends HomeCommand>(applier: (state: ClusterState, home: Home, command: C, index: number) => Applied) =>
  (state: ClusterState, command: C, index: number): Applied => {
    const { record } = homeOf(state);
    if (record === undefined) return { ok: false, error: sitesErrors.homeUnknown({}) };
    if ('siteId' in command && command.siteId !== record.siteId) return refuse('the site has another home by now');
    return applier(state, record, command, index);
  };

function leave(state: ClusterState, { site }: Home, how: string): Applied {
  const agents = homeOf(state).agents.size;
  homeOf(state).load(undefined);
  return accepted('homeLeft', `the site ${site} ${how}; ${agents} agents of home are now the owner's`, {
    site,
    agents,
  });
}

/** Applies a directive and moves the cursor in one log entry, so that the directive takes effect once. */
function applyDirective(state: ClusterState, home: Home, command: Of<'homeIntent'>, index: number): Applied {
  const { intent, settled, builtin, atMs } = command;
  const { id, number, order } = intent;
  // Home settles only what this log has committed, unless the site was restored from a backup since.
  if (number !== Math.max(home.cursor, settled) + 1) return refuse(`intent ${number} is not the next one`);
  // An order may skip indexes before it creates an agent.
  const run = (draft: object): Applied => apply(state, { ...draft, atMs } as Command, Math.max(index, state.index));
  const result = command.refusal ?? applyOrder(order, { state, home, builtin, run });
  const refusal = typeof result === 'string' ? result.slice(0, siteLimits.textLengthMax) : undefined;
  const outcomes = [...home.outcomes, { id, number, refusal }].slice(-siteLimits.outcomesMax);
  homeOf(state).record = { ...home, cursor: number, outcomes };
  const details = { intent: number, intentId: id };
  if (typeof result === 'string')
    return accepted('intentRefused', `intent ${number} of home is refused: ${refusal}`, {
      ...details,
      reason: refusal,
    });
  return { ...result, text: `${result.text} (intent ${number} of home)`, details: { ...result.details, ...details } };
}

/**
 * Applies the commands of a site about its home. A directive becomes an ordinary command, which `apply` carries out.
 */
export const homeAppliers = {
  homeJoin(state: ClusterState, { home, allow, atMs }: Of<'homeJoin'>): Applied {
    const { cluster, site, siteId, credentials, addresses } = home;
    const known = homeOf(state).record;
    if (known?.siteId === siteId) return unreported;
    if (known !== undefined) return { ok: false, error: sitesErrors.homeExists({ site: known.site }) };
    const start = { cursor: 0, outcomes: [], isConnected: false, sinceMs: Math.floor(atMs) };
    homeOf(state).record = { cluster, site, siteId, credentials, addresses, allow, ...start };
    return accepted('homeJoined', `this cluster is the site ${site} of cluster ${cluster}`, { site, cluster });
  },

  homeAddresses: atSite<Of<'homeAddresses'>>((state, home, { addresses, credentials = home.credentials }) => {
    homeOf(state).record = { ...home, addresses, credentials };
    return unreported;
  }),

  homeAllow: atSite<Of<'homeAllow'>>((state, home, { allow: changes }) => {
    const allow = changedAllowance(home.allow, changes);
    homeOf(state).record = { ...home, allow };
    return accepted('homeAllowanceSet', `what home may do has changed: ${JSON.stringify(changes)}`, { allow });
  }),

  homeLeave: atSite<Of<'homeLeave'>>((state, home) => leave(state, home, 'has left its home')),
  homeRemoved: atSite<Of<'homeRemoved'>>((state, home) => leave(state, home, 'was removed by its home')),

  homeLine: atSite<Of<'homeLine'>>((state, home, { isConnected, sinceMs }) => {
    if (home.isConnected === isConnected) return unreported;
    homeOf(state).record = { ...home, isConnected, sinceMs };
    const details = { site: home.site, sinceMs };
    if (isConnected) return accepted('homeConnected', `the site ${home.site} is connected to its home`, details);
    return accepted('homeLost', `the site ${home.site} is autonomous: the line to its home is cut`, details);
  }),

  homeIntent: atSite(applyDirective),

  homeAcknowledged: atSite<Of<'homeAcknowledged'>>((state, _home, { through }) => {
    homeOf(state).acknowledge(through);
    return unreported;
  }),
};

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
  // The outcome of a directive says the same as its event.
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
