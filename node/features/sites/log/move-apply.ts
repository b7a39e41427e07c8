import { needsBlobs } from '../../../agents/model/blob-references.ts';
import { agentErrors } from '../../../agents/model/errors.ts';
import { isPaused } from '../../../agents/registry/availability.ts';
import { isAway } from '../../../agents/registry/rollout-apply.ts';
import { versionOf } from '../../../agents/registry/type-version.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import type { EventCode } from '../../../kernel/model/event-codes.ts';
import { type Applied, accepted, refuse } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import { restoredAgentOf } from '../../backup/restore/restore-plan.ts';
import { sitesErrors } from '../codes.ts';
import { siteLimits } from '../limits.ts';
import {
  hasEnded,
  isJoined,
  isUndecided,
  type MoveCommand,
  type MovePhase,
  moveLimits,
  type Site,
  type SiteMove,
} from '../model.ts';
import { atSite, homeOf, isMoving, movesOf, sitesOf } from '../state.ts';
import { setNames } from './site-apply.ts';

const ofGroup = (group: string): string =>
  `it belongs to the group ${group}, which would replace it; scale groups on both sides instead`;

/** Why an agent cannot move to another cluster; undefined when it can. */
export function whyImmovable(state: ClusterState, agent: AgentRecord): string | undefined {
  const { types, modules } = state;
  const { id, group, partition, remote, topics = [], active, arrival, upgrade, writtenBy } = agent;
  if (isPaused(state, agent)) return 'it is paused after its restore; resume it first';
  const pinned = (modules.systemTypeOf(id) ?? modules.nodeCodeIn(types.get(agent.type)?.source))?.whyPinned;
  if (pinned !== undefined) return pinned;
  if (remote !== undefined) return 'it is remote: its code is in a container that has registered with this cluster';
  if (group !== undefined) return ofGroup(group.name);
  const code = types.get(agent.type);
  if ([code, ...(code?.others ?? [])].some((version) => needsBlobs(version?.source ?? '')))
    return 'its code is kept as a blob, which another cluster cannot read';
  if (partition === 'autonomous')
    return 'it is autonomous: nodes that are cut off may run a branch of it, which no seal reaches';
  if (topics.length > 0) return 'it subscribes to topics, which do not reach another cluster; remove them first';
  if (active === undefined || arrival !== undefined) return 'it has not run yet';
  const isUpgrading = types.get(agent.type)?.rollout !== undefined || upgrade?.settled === false;
  if (isUpgrading) return 'its type is being upgraded; move it afterwards';
  // An agent that answers has converted its state. A sealed one runs no code, so it could not do that later.
  const mayNeedOtherCode = (writtenBy ?? agent.firstWrittenBy) !== undefined && isAway(state, agent);
  return mayNeedOtherCode ? 'a rollout has ended without it; move it once it answers again' : undefined;
}

type Of<K extends MoveCommand['kind']> = Extract<MoveCommand, { kind: K }> & { atMs: number };

/** The site of a move; undefined once it has left or was removed. */
export function siteOfMove(state: ClusterState, { site: name, siteId }: SiteMove): Site | undefined {
  const site = sitesOf(state).get(name);
  return site?.id === siteId && isJoined(site) ? site : undefined;
}

/** Home's copy of the agent, if it is sealed for this move. */
export function sealedCopyOf({ agents }: ClusterState, { agent, id }: SiteMove): AgentRecord | undefined {
  const copy = agents.get(agent);
  return copy?.sealedFor === id ? copy : undefined;
}

/**
 * Whether a copy that was created from a checkpoint has a host, and is durable on the replicas of that host's epoch.
 */
export const hasLanded = (copy: AgentRecord | undefined): boolean =>
  copy?.placement !== undefined && copy.active?.epoch === copy.placement.epoch;

/** The site between which and home the agent would move; otherwise why it cannot. */
export function siteToMove(state: ClusterState, agent: string, to: string | undefined): Site | ConclaveError {
  const cannot = (reason: string): ConclaveError => sitesErrors.agentImmovable({ agent, reason });
  const away = atSite(state, agent);
  const record = state.agents.get(agent);
  if (away === undefined && record === undefined) return agentErrors.agentUnknown({ agent });
  const site = to === undefined ? away?.site : sitesOf(state).get(to);
  if (site === undefined)
    return to === undefined ? cannot('it is at home') : sitesErrors.remoteSiteUnknown({ site: to });
  if (!isJoined(site)) return cannot(`the site ${site.name} has not joined, or has left`);
  const isBusy =
    isMoving(state, agent) ||
    movesOf(state)
      .openOf(agent)
      .some(({ siteId }) => siteId === site.id);
  if (isBusy || record?.sealedFor !== undefined) return agentErrors.agentSealed({ agent });
  const reason = away === undefined ? whyNotOut(state, record as AgentRecord) : whyNotIn(state, agent, to);
  if (reason !== undefined) return cannot(reason);
  if (site.link === undefined) return sitesErrors.siteUnreachable({ site: site.name, sinceMs: site.sinceMs });
  const { openMax: max } = moveLimits;
  return movesOf(state).open.length < max ? site : errors.backlogFull({ what: 'moves to and from sites', max });
}

const whyNotOut = (state: ClusterState, agent: AgentRecord): string | undefined =>
  homeOf(state).agents.has(agent.id) ? 'it belongs to the home of this cluster' : whyImmovable(state, agent);

function whyNotIn(state: ClusterState, name: string, to: string | undefined): string | undefined {
  const { site, agent } = atSite(state, name) ?? {};
  const group = site?.status?.agents.find(({ id }) => id === agent?.id)?.group;
  if (group !== undefined) return ofGroup(group);
  if (to !== undefined) return `it is at the site ${site?.name}, and sites have no link; move it home first`;
  return agent?.moved === undefined ? 'only an agent that moved there can move home, under its own name' : undefined;
}

const wayOf = ({ direction, site }: SiteMove): string => (direction === 'out' ? `to ${site}` : `home from ${site}`);

/** Stores a move and reports it. Hosts and entry nodes follow every step, since any of them may seal or reroute. */
function recorded(state: ClusterState, move: SiteMove, kind: EventCode, what: string): Applied {
  const { id, agent, site, direction, phase, reason } = move;
  movesOf(state).set(move);
  const text = `the move of ${agent} ${wayOf(move)} ${what}`;
  return accepted(kind, text, { agent, move: id, site, direction, phase, ...(reason && { reason }) }, [agent]);
}

/** Runs an applier only while the move is in that phase, and its site is there. */
const inPhase =
  <C extends { move: number }>(
    phase: MovePhase,
    applier: (state: ClusterState, move: SiteMove, site: Site, command: C) => Applied,
  ) =>
  (state: ClusterState, command: C): Applied => {
    const move = movesOf(state).get(command.move);
    const site = move && siteOfMove(state, move);
    return move?.phase === phase && site ? applier(state, move, site, command) : refuse(`that move is not ${phase}`);
  };

function abort(state: ClusterState, move: SiteMove, why: string): Applied {
  const reason = why.slice(0, siteLimits.textLengthMax);
  const source = move.direction === 'out' ? sealedCopyOf(state, move) : undefined;
  if (source !== undefined) state.changeAgent(source, { sealedFor: undefined });
  const isSiteInvolved = move.phase === 'copying' || (move.phase === 'sealing' && move.direction === 'in');
  const phase = isSiteInvolved ? 'aborting' : 'failed';
  return recorded(state, { ...move, phase, reason }, 'siteMoveAborted', `is aborted: ${reason}`);
}

const withoutName = ({ named = [] }: Site, agent: string) => named.filter(({ id }) => id !== agent);

/** Applies the steps of a move, at home. Deterministic, like `apply`. */
export const moveAppliers = {
  siteMoveBegin(state: ClusterState, { agent, site: to, atMs }: Of<'siteMoveBegin'>, id: number): Applied {
    const site = siteToMove(state, agent, to);
    if ('code' in site) return { ok: false, error: site };
    const way = { site: site.name, siteId: site.id, direction: to === undefined ? 'in' : 'out' } as const;
    const begin = { phase: 'asking', sinceMs: Math.floor(atMs), source: undefined, reason: undefined } as const;
    return recorded(state, { id, agent, ...way, ...begin }, 'siteMoveBegun', 'begins: the site is asked');
  },

  siteMoveSeal: inPhase<Of<'siteMoveSeal'>>('asking', (state, move) => {
    const source = move.direction === 'out' ? state.agents.get(move.agent) : undefined;
    // The agent has run on since the move began.
    const reason = source && whyImmovable(state, source);
    if (reason !== undefined) return abort(state, move, reason);
    if (source !== undefined) state.changeAgent(source, { sealedFor: move.id });
    return recorded(state, { ...move, phase: 'sealing' }, 'siteMoveAdvanced', 'is agreed: the agent is sealed');
  }),

  siteMoveCopy: inPhase<Of<'siteMoveCopy'>>('sealing', (state, move, _site, { source }) => {
    const what = `copies step ${source.step.sequence} of epoch ${source.step.epoch}`;
    return recorded(state, { ...move, phase: 'copying', source }, 'siteMoveAdvanced', what);
  }),

  /** The point of no return: from here on the name means the target's copy. */
  siteMoveCommit: inPhase<Of<'siteMoveCommit'>>('copying', (state, move, site) => {
    const copy = sealedCopyOf(state, move);
    if (copy === undefined) return refuse(`home has no sealed copy of ${move.agent}`);
    if (move.direction === 'in') {
      setNames(state, site, withoutName(site, move.agent));
      state.changeAgent(copy, { sealedFor: undefined });
    } else {
      const moved = { agent: restoredAgentOf(copy, undefined), version: versionOf(copy) };
      setNames(state, site, [...(site.named ?? []), { id: copy.id, type: copy.type, moved }]);
    }
    return recorded(state, { ...move, phase: 'switching' }, 'siteMoveCommitted', 'is committed');
  }),

  siteMoveAbort(state: ClusterState, { move: id, reason }: Of<'siteMoveAbort'>): Applied {
    const move = movesOf(state).get(id);
    if (move === undefined) return refuse('that move is over');
    if (isUndecided(move)) return abort(state, move, reason);
    const { agent, site, direction, phase } = move;
    if (phase === 'aborting' || phase === 'failed')
      return { ok: false, error: agentErrors.migrationUnknown({ agent }) };
    return { ok: false, error: agentErrors.migrationSwitched({ agent, target: direction === 'out' ? site : 'home' }) };
  },

  siteMoveEnd(state: ClusterState, { move: id, doubt }: Of<'siteMoveEnd'>): Applied {
    const move = movesOf(state).get(id);
    if (move === undefined || isUndecided(move) || hasEnded(move)) return refuse('that move is not about to end');
    if (doubt !== undefined && move.phase === 'switching' && move.direction === 'out' && sealedCopyOf(state, move)) {
      const site = siteOfMove(state, move);
      if (site !== undefined) setNames(state, site, withoutName(site, move.agent));
      const what = `is not confirmed: ${doubt}; home keeps its sealed copy`;
      return recorded(state, { ...move, phase: 'unknown', reason: doubt }, 'siteMoveUnconfirmed', what);
    }
    if (sealedCopyOf(state, move) !== undefined) return refuse("home's spare copy has to be deleted first");
    if (move.phase === 'switching') return recorded(state, { ...move, phase: 'done' }, 'siteMoveEnded', 'is done');
    return recorded(state, { ...move, phase: 'failed' }, 'siteMoveEnded', 'has ended without a change');
  },

  agentUnseal(state: ClusterState, { agent: id }: Of<'agentUnseal'>): Applied {
    const agent = state.agents.get(id);
    if (agent === undefined || !state.federation.isOrphaned(agent))
      return { ok: false, error: agentErrors.agentSealed({ agent: id }) };
    if (agent.arrival !== undefined) return refuse(`the state of ${id} never arrived here; delete the agent`);
    return unseal(state, agent, 'an operator decided so');
  },
};

export function unseal(state: ClusterState, agent: AgentRecord, why: string): Applied {
  const { id, sealedFor: move } = agent;
  state.changeAgent(agent, { sealedFor: undefined });
  return accepted('agentUnsealed', `${id} runs here: ${why}`, { agent: id, move }, [id]);
}
