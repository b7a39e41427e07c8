import { limits } from '../../kernel/model/settings.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState, TypeRecord } from '../../kernel/state/cluster-state.ts';
import type { Command, CommandOf } from '../../kernel/state/command.ts';
import { runtimeName, runtimeOf } from '../model/agent-type.ts';
import { findDuplicateRequest } from '../model/duplicate-requests.ts';
import { agentErrors } from '../model/errors.ts';
import type { Rollout, RolloutCommand, RolloutEnd } from '../model/rollout.ts';
import { isPaused, whyPaused } from './availability.ts';
import { asTarget, codeOf, isLater, pruned, versionOf, whyNotKind, withCode, withPresent } from './type-version.ts';

type RolloutAppliers = {
  [K in RolloutCommand['kind']]: (
    state: ClusterState,
    command: Extract<Command, { kind: K }>,
    index: number,
  ) => Applied;
};

const over = (): Applied => refuse('that rollout is over');

/** Applies the commands about rollouts. Deterministic, like `apply`. */
export const rolloutAppliers: RolloutAppliers = {
  rolloutBegin(state, command, index) {
    const { type: name, atMs, maxFailures, settleMs } = command;
    const before = findDuplicateRequest(state.requests, command);
    if (before?.error !== undefined) return { ok: false, error: before.error };
    if (before !== undefined) return accepted('rolloutBegun', 'requested twice, begun once', { type: name });
    const type = state.types.get(name);
    if (type === undefined) return { ok: false, error: agentErrors.typeUnknown({ type: name }) };
    if (type.rollout !== undefined) return { ok: false, error: agentErrors.typeUpgrading({ type: name }) };
    // A paused or sealed agent runs no code, so the rollout could not judge the new version by it.
    const paused = state.agents.ofType(name).find((agent) => isPaused(state, agent));
    const reason = paused && whyPaused(state, paused);
    if (paused && reason) return { ok: false, error: agentErrors.agentPaused({ agent: paused.id, reason }) };
    const sealed = state.agents.ofType(name).find(({ sealedFor }) => sealedFor !== undefined);
    if (sealed !== undefined) return { ok: false, error: agentErrors.agentSealed({ agent: sealed.id }) };
    const target = command.previous === true ? previousOf(type) : addVersion(state, type, command);
    if ('ok' in target) return target;
    const { type: next, to } = target;
    const isThere = state.agents.ofType(name).every((agent) => versionOf(agent) === to);
    if (to === versionOf(type) && isThere)
      return { ok: false, error: agentErrors.typeUnchanged({ type: name, version: to }) };
    const from = versionOf(type);
    const rollout: Rollout = { since: index, sinceMs: atMs, from, to, maxFailures, settleMs, phase: 'forward' };
    state.types.set(name, { ...asTarget(next, to), rollout });
    state.rememberRequest(command, []);
    const text = `version ${to} of ${name} is rolled out`;
    return accepted('rolloutBegun', text, { type: name, since: index, from, to });
  },

  rolloutTurn(state, { type: name, since, agent, reason }) {
    const type = state.types.get(name);
    const rollout = type?.rollout;
    if (type === undefined && since === undefined) return { ok: false, error: agentErrors.typeUnknown({ type: name }) };
    if (type === undefined || rollout?.phase !== 'forward' || (since !== undefined && rollout.since !== since)) {
      return since === undefined ? { ok: false, error: agentErrors.rolloutUnknown({ type: name }) } : over();
    }
    state.types.set(name, { ...type, rollout: { ...rollout, phase: 'back', at: undefined, reason, failed: agent } });
    for (const each of state.agents.ofType(name)) forgetLeft(state, each, rollout);
    const text = `the rollout of version ${rollout.to} of ${name} is rolled back${agent ? ` because of ${agent}` : ''}: ${reason}`;
    return accepted('rolloutTurned', text, { type: name, since: rollout.since, to: rollout.to, agent, reason });
  },

  rolloutSettled(state, { type: name, since, agent: id, epoch }) {
    const type = state.types.get(name);
    const agent = state.agents.get(id);
    const rollout = type?.rollout;
    if (type === undefined || rollout?.since !== since || rollout.phase !== 'forward') return over();
    if (agent?.upgrade?.rollout !== since || agent.upgrade.settled) return refuse('that agent is not watched');
    if (agent.active?.epoch !== epoch || agent.placement?.epoch !== epoch)
      return refuse('it was placed again in the meantime');
    state.changeAgent(agent, { upgrade: { ...agent.upgrade, settled: true } });
    state.types.set(name, { ...type, rollout: { ...rollout, at: undefined } });
    return accepted('rolloutSettled', `${id} runs well on version ${rollout.to}`, { type: name, since, agent: id }, [
      id,
    ]);
  },

  rolloutLeave(state, { type: name, since, agent: id, reason }) {
    const type = state.types.get(name);
    const agent = state.agents.get(id);
    const rollout = type?.rollout;
    if (type === undefined || rollout?.since !== since) return over();
    if (agent?.type !== name) return refuse('there is no such agent');
    if (isDone(state, agent, rollout)) return refuse('that agent is done');
    if (!isAway(state, agent)) return refuse('that agent answers again');
    const known = agent.upgrade?.rollout === since ? agent.upgrade : undefined;
    const upgrade = { rollout: since, from: known?.from ?? versionOf(agent), stays: known?.stays, settled: true };
    state.changeAgent(agent, { upgrade: { ...upgrade, left: reason }, ...withoutUpgrade(agent, reason) });
    if (rollout.at?.agent === id) state.types.set(name, { ...type, rollout: { ...rollout, at: undefined } });
    const text = `the rollout of version ${rollout.to} of ${name} continues without ${id}: ${reason}`;
    return accepted('rolloutLeft', text, { type: name, since, agent: id, reason }, [id]);
  },

  rolloutEnd(state, { type: name, since }) {
    const type = state.types.get(name);
    const rollout = type?.rollout;
    if (type === undefined || rollout?.since !== since) return over();
    const agents = state.agents.ofType(name);
    const waits = agents.find((agent) => !isDone(state, agent, rollout));
    if (waits !== undefined) return refuse(`${waits.id} is not done`);
    return end(state, type, rollout, agents);
  },
};

const some = (agents: readonly AgentRecord[]): string =>
  `${agents
    .slice(0, 3)
    .map(({ id }) => id)
    .join(', ')}${agents.length > 3 ? ', …' : ''}`;

/** Ends an upgrade that has begun but has no placement yet: it would continue beside the upgrade of another agent. */
function withoutUpgrade({ migration }: AgentRecord, reason: string): Partial<AgentRecord> {
  if (migration?.version === undefined || migration.epoch !== undefined) return {};
  return { migration: undefined, migrationEnd: { since: migration.since, cancelled: false, reason } };
}

/** Whether the agent does not answer, so that its version cannot be changed now. */
export function isAway(state: ClusterState, { placement, active }: AgentRecord): boolean {
  return placement === undefined || active?.epoch !== placement.epoch || !state.stands(placement);
}

/** A rollback waits again for an agent that the rollout had skipped. */
function forgetLeft(state: ClusterState, agent: AgentRecord, { since, to }: Rollout): void {
  const { upgrade } = agent;
  if (upgrade?.rollout !== since || upgrade.left === undefined) return;
  const { left: _, ...rest } = upgrade;
  state.changeAgent(agent, { upgrade: versionOf(agent) === to ? rest : undefined });
}

/** Whether a rollout has nothing more to do for an agent. */
export function isDone(state: ClusterState, agent: AgentRecord, { since, to, phase }: Rollout): boolean {
  const { upgrade, placement, active } = agent;
  const isOf = upgrade?.rollout === since;
  const isAnswering = placement !== undefined && active?.epoch === placement.epoch;
  if (isOf && upgrade.left !== undefined && isAway(state, agent)) return true;
  if (phase === 'forward') return versionOf(agent) === to && (!isOf || upgrade.settled);
  if (!isOf) return agent.migration?.version === undefined;
  const answers = isAnswering && agent.migration?.version === undefined;
  return answers && versionOf(agent) === (upgrade.stays === undefined ? upgrade.from : to);
}

function end(state: ClusterState, type: TypeRecord, rollout: Rollout, agents: readonly AgentRecord[]): Applied {
  const { since, from, to, phase, reason = 'all agents run it', failed } = rollout;
  const isComplete = phase === 'forward';
  const staying = agents.filter(({ upgrade }) => upgrade?.rollout === since && upgrade.stays !== undefined);
  const stays = staying
    .slice(0, limits.staysListedMax)
    .map(({ id, upgrade }) => ({ agent: id, reason: upgrade?.stays ?? '' }));
  const outcome = isComplete ? 'complete' : 'rolledBack';
  const isLeft = ({ upgrade }: AgentRecord): boolean => upgrade?.rollout === since && upgrade.left !== undefined;
  const away = agents.filter((agent) => isLeft(agent) && isAway(state, agent));
  const left = away
    .slice(0, limits.staysListedMax)
    .map(({ id, upgrade }) => ({ agent: id, reason: upgrade?.left ?? '' }));
  const named = { ...(failed !== undefined && { failed }), stays, ...(left.length > 0 && { left }) };
  const rolloutEnd: RolloutEnd = { since, from, to, outcome, reason, ...named };
  for (const agent of agents) endUpgrade(state, agent, rollout);
  const { rollout: _, ...rest } = type;
  const ended: TypeRecord = { ...rest, rolloutEnd };
  state.types.set(type.type, isComplete && to !== from ? withPresent(state, ended, to, from) : pruned(state, ended));
  const kept = staying.length === 0 ? '' : `, but ${staying.length} agents could not go back`;
  const without = away.length === 0 ? '' : `, but ${away.length} that did not answer: ${some(away)}`;
  const text = isComplete
    ? `version ${to} of ${type.type} is rolled out to all its agents${without}`
    : `version ${to} of ${type.type} was rolled back${kept}${without}: ${reason}`;
  const ids = { stays: staying.map(({ id }) => id), left: away.map(({ id }) => id) };
  const details = { type: type.type, since, from, to, outcome, reason, failed, ...ids };
  return accepted(
    'rolloutEnded',
    text,
    details,
    agents.map(({ id }) => id),
  );
}

function endUpgrade(state: ClusterState, agent: AgentRecord, rollout: Rollout): void {
  if ((agent.upgrade ?? agent.writtenBy ?? agent.firstWrittenBy) === undefined) return;
  const { writtenBy, firstWrittenBy } = writersAfterRollout(state, agent, rollout);
  state.changeAgent(agent, { upgrade: undefined, writtenBy, firstWrittenBy });
}

/**
 * The versions that are kept for an agent's state once a rollout has ended. An agent that does not answer may have state
 * written by the newer version that it came from.
 */
function writersAfterRollout(
  state: ClusterState,
  agent: AgentRecord,
  rollout: Rollout,
): Pick<AgentRecord, 'writtenBy' | 'firstWrittenBy'> {
  if (!isAway(state, agent)) return {};
  const { upgrade, writtenBy: before, firstWrittenBy } = agent;
  const version = versionOf(agent);
  const cameFrom = upgrade && versionBefore(upgrade.from, version, rollout);
  const writtenBy =
    cameFrom !== undefined && isLater(state.types.get(agent.type), cameFrom, version) ? cameFrom : before;
  return { writtenBy, firstWrittenBy: firstWrittenBy ?? (writtenBy === before ? undefined : before) };
}

/** The version that an agent had before a rollout brought it to its current one. */
function versionBefore(from: number, version: number, { to, phase }: Rollout): number | undefined {
  if (version === to) return from;
  return phase === 'back' ? to : undefined;
}

function previousOf(type: TypeRecord): { type: TypeRecord; to: number } | Applied {
  const to = type.previous;
  if (to !== undefined && codeOf(type, to) !== undefined) return { type, to };
  return { ok: false, error: agentErrors.versionUnknown({ type: type.type }) };
}

function addVersion(
  state: ClusterState,
  known: TypeRecord,
  command: CommandOf<'rolloutBegin'>,
): { type: TypeRecord; to: number } | Applied {
  const { source = '' } = command;
  const code = { source, ...runtimeOf(command) };
  // A new version of a container type changes its image, not its runtime.
  if (
    known.remote !== code.remote ||
    known.interpreter !== code.interpreter ||
    (known.container === undefined) !== (code.container === undefined)
  ) {
    const problem = `the type ${known.type} uses ${runtimeName(known)}; use another type for code with another runtime`;
    return refuse(problem);
  }
  const otherKind = whyNotKind(known, source);
  if (otherKind !== undefined) return refuse(otherKind);
  const found = withCode(state, known, code);
  return found instanceof Error ? { ok: false, error: found } : { type: found.type, to: found.version };
}

/**
 * The effect of a placement on the agent's version, or why the placement is refused. `stays`: why the agent cannot go
 * back.
 */
export function upgradeAfterPlacement(
  state: ClusterState,
  agent: AgentRecord,
  { version, stays, waitsAnew }: Extract<Command, { kind: 'agentPlace' }>,
): Partial<Pick<AgentRecord, 'version' | 'upgrade' | 'writtenBy'>> | string {
  if (version === undefined || (version === versionOf(agent) && stays === undefined)) return {};
  const rollout = state.types.get(agent.type)?.rollout;
  if (version === agent.writtenBy && version !== rollout?.to) return { version, writtenBy: undefined };
  const why = whyNotVersion(agent, rollout, version);
  if (why !== undefined || rollout === undefined) return why ?? 'there is no rollout';
  const { since, phase } = rollout;
  if (phase === 'forward' && agent.migration?.version !== version && isBusyWithAnother(state, rollout, agent.id)) {
    return 'another agent is upgraded first';
  }
  if (phase === 'forward') return { version, upgrade: { rollout: since, from: versionOf(agent), settled: false } };
  const { upgrade } = agent;
  if (upgrade === undefined) return { version, upgrade };
  const { left: _, ...anew } = upgrade;
  return { version, upgrade: waitsAnew === true ? anew : { ...upgrade, ...(stays !== undefined && { stays }) } };
}

function isBusyWithAnother(state: ClusterState, { at, since }: Rollout, agent: string): boolean {
  return at !== undefined && at.agent !== agent && isBusy(state, at.agent, since);
}

/** Whether an agent is being upgraded by a rollout, or watched after its upgrade. */
export function isBusy(state: ClusterState, id: string, rollout: number): boolean {
  const agent = state.agents.get(id);
  if (agent?.migration?.version !== undefined) return true;
  return agent?.upgrade?.rollout === rollout && !agent.upgrade.settled;
}

/** Sets `rollout.at` to an agent that was placed with the rollout's target version. */
export function noteUpgrade(state: ClusterState, { id, type: name }: AgentRecord, version: number | undefined): void {
  const type = state.types.get(name);
  if (type?.rollout?.phase !== 'forward' || version !== type.rollout.to || type.rollout.at?.agent === id) return;
  state.types.set(name, { ...type, rollout: { ...type.rollout, at: { agent: id, failures: 0 } } });
}

/** Why an agent may not be brought to a version at this log index; undefined when it may. */
export function whyNotVersion(agent: AgentRecord, rollout: Rollout | undefined, version: number): string | undefined {
  if (rollout === undefined) return 'the rollout is over';
  const { since, to, phase } = rollout;
  if (phase === 'forward') return version === to ? undefined : 'that version is not rolled out';
  if (agent.upgrade?.rollout !== since) return 'the rollout is being rolled back';
  if (agent.upgrade.stays !== undefined && version !== to) return 'it has no way back';
  return version === agent.upgrade.from || version === to ? undefined : 'that is not the version that it goes back to';
}
