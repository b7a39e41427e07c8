import { offers } from '../../../strategies/capability.ts';
import { reasonText } from '../../../strategies/reason.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import { limits } from '../../kernel/model/settings.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState, TypeRecord } from '../../kernel/state/cluster-state.ts';
import type { CommandKind, CommandOf } from '../../kernel/state/command.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { type AgentSpec, agentSpecOf, type CodeSpec } from '../model/agent-spec.ts';
import {
  hasCode,
  isSameCode,
  isSameRuntime,
  isThread,
  neededCapabilities,
  runtimeName,
  runtimeOf,
} from '../model/agent-type.ts';
import { epochHistoryAfter } from '../model/branch.ts';
import { findDuplicateRequest } from '../model/duplicate-requests.ts';
import { agentErrors } from '../model/errors.ts';
import { firstVersion } from '../model/mailbox.ts';
import { remoteNeeds } from '../model/placement-target.ts';
import type { TypeCode } from '../model/rollout.ts';
import { whyClusterPaused } from './availability.ts';
import { branchAppliers, closureAppliers } from './branch-apply.ts';
import { agentsMaxOf, capacityForAgents, typesMaxOf } from './cluster-limits.ts';
import { forgetGroup, groupAppliers, setGroup, whyNotGroup, whyNotGrow, whyNotShrink } from './group-apply.ts';
import {
  migrationAfterPlacement,
  migrationAppliers,
  needsAfterPlacement,
  rebalanceAppliers,
} from './migration-apply.ts';
import { planAppliers, whyOutdated } from './plan-apply.ts';
import { agentsToPreempt, preempt, withoutAll } from './preemption.ts';
import { applyAcceptLoss, crashLoopAppliers, whySuperseded } from './recovery.ts';
import { targetName, whyNotInTarget, whyNotRemote, withProtocol } from './remote-placement.ts';
import { noteUpgrade, rolloutAppliers, upgradeAfterPlacement } from './rollout-apply.ts';
import { topicsAppliers } from './topics.ts';
import { asTarget, oldestUnused, versionOf, whyNotKind, withCode, withPresent } from './type-version.ts';

type Appliers = { [K in CommandKind]?: (state: ClusterState, command: CommandOf<K>, index: number) => Applied };

/** Applies all commands about agents, their types and their groups. Deterministic, like `apply`. */
export const agentAppliers = {
  ...migrationAppliers,
  ...branchAppliers,
  ...crashLoopAppliers,
  ...rolloutAppliers,
  ...topicsAppliers,
  ...planAppliers,
  ...groupAppliers,
  ...closureAppliers,
  ...rebalanceAppliers,
  agentRecover: applyAcceptLoss,

  agentsCreate(state, command, index) {
    const before = findDuplicateRequest(state.requests, command);
    if (before?.error !== undefined) return { ok: false, error: before.error };
    if (before !== undefined) return accepted('agentsCreated', 'requested twice, created once', {}, before.agents);
    const paused = state.modules.systemTypeOf(command.agentType)?.isStorage ? undefined : whyClusterPaused(state);
    if (paused !== undefined) return { ok: false, error: agentErrors.clusterPaused({ reason: paused }) };
    const outdated = whyOutdated(state, command.plan);
    if (outdated !== undefined) return { ok: false, error: outdated };
    if (command.count > capacityForAgents(state)) {
      return { ok: false, error: agentErrors.agentsTooMany({ agentsMax: agentsMaxOf(state) }) };
    }
    if (command.name !== undefined && state.isNameTaken(command.name)) {
      return { ok: false, error: agentErrors.agentExists({ agent: command.name }) };
    }
    const refused = whyNotGrow(state, command.group, command.count) ?? defineType(state, command, index);
    if (refused !== undefined) return refused;
    const ids = command.name !== undefined ? [command.name] : state.names.free(command.base, command.count);
    const type = state.types.get(command.agentType);
    const capabilities = neededCapabilities(command.capabilities, type ?? {});
    const version = versionOf(type ?? {});
    const { agentType: _, holders: holdersWanted, ...spec } = agentSpecOf(command);
    for (const id of ids) {
      state.agents.set(id, {
        ...spec,
        id,
        type: command.agentType,
        capabilities,
        ...(type?.remote && remoteNeeds(command)),
        holdersWanted,
        created: index,
        placement: undefined,
        active: undefined,
        reason: 'deployed',
        decision: undefined,
        ...(version !== firstVersion && { version }),
        ...(command.group !== undefined && { group: command.group }),
      });
    }
    state.rememberRequest(command, ids);
    const text = `${ids.join(', ')} deployed (${command.strategy})`;
    const { agentType, strategy } = command;
    return accepted('agentsCreated', text, { agents: ids, type: agentType, strategy, version }, ids);
  },

  groupSet: (state, command, index) =>
    whyNotGroup(state, command) ?? defineType(state, command, index) ?? setGroup(state, command, index),

  agentPlace(state, command, index) {
    const agent = state.agents.get(command.agent);
    if (agent === undefined) return refuse(`there is no agent ${command.agent}`);
    if ((agent.placement?.epoch ?? 0) !== command.after) return refuse('another decision about the agent came first');
    const overtaken = whySuperseded(agent, command.loss);
    if (overtaken !== undefined) return refuse(overtaken);
    const { host, boot, holders, learners, registrant, migration, version, stays } = command;
    const upgrade = upgradeAfterPlacement(state, agent, command);
    if (typeof upgrade === 'string') return refuse(upgrade);
    const needs = needsAfterPlacement(state, agent, command);
    const preempted = agentsToPreempt(state, agent, host, command.yielding);
    if (typeof preempted === 'string') return refuse(preempted);
    const reason = withoutAll(state, preempted, () => whyNot(state, command, agent, { ...agent, ...needs }));
    if (reason !== undefined) return refuse(reason);
    const moves = migrationAfterPlacement(agent, { host, boot, epoch: index, registrant, migration, version });
    if (typeof moves === 'string') return refuse(moves);
    const moved =
      agent.placement === undefined || agent.placement.host !== host || agent.placement.registrant !== registrant;
    const more = { ...(learners && { learners }), ...(registrant !== undefined && { registrant }) };
    const placement = { epoch: index, host, boot, holders, ...more };
    const { decision, atMs } = command;
    preempt(state, preempted, agent.id, index);
    const since = (moved || agent.decision?.node === undefined) && { sinceMs: atMs };
    const why = {
      reason: command.reason,
      ...((command.hostReason ?? agent.hostReason) !== undefined && { hostReason: command.hostReason }),
      decision,
      ...since,
      ...(agent.gaveWay !== undefined && { gaveWay: undefined }),
    };
    state.changeAgent(agent, { placement, ...needs, ...why, ...moves, ...upgrade });
    noteUpgrade(state, agent, version);
    if (moved) state.placementCount += 1;
    const left = preempted.map(({ id }) => id);
    const details = { agent: agent.id, host, epoch: index, holders, reason: command.reason, decision, migration };
    const isNewPlace = registrant === undefined ? moved : agent.placement?.registrant !== registrant;
    const chosen = isNewPlace ? whyChosen({ ...decision, ...decision.containers }, registrant ?? host) : '';
    const inside = registrant === undefined ? '' : ` in container ${targetName(state, registrant)}`;
    return accepted(
      'agentPlaced',
      `${agent.id}${inside} on ${nameOf(state, host)}: ${command.reason}${chosen}${left.length > 0 ? `; it preempted ${left.join(', ')}` : ''}`,
      {
        ...details,
        version,
        stays,
        ...(registrant !== undefined && { container: registrant }),
        ...(left.length > 0 && { gaveWay: left }),
      },
      // The host handles the agents in this order, and has to stop the preempted ones first.
      [...left, agent.id],
    );
  },

  agentPending(state, { agent: id, reason, decision, atMs }) {
    const agent = state.agents.get(id);
    if (agent === undefined) return refuse(`there is no agent ${id}`);
    // An agent that already waits, now for another reason, keeps the time since which it has waited.
    const sinceMs = agent.decision?.node === undefined ? (agent.sinceMs ?? atMs) : atMs;
    // A reservation that the agent cannot use is released; agents that are placed together keep theirs.
    const seat = agent.together === true ? agent.seat : undefined;
    state.changeAgent(agent, { reason, decision, sinceMs, seat });
    return accepted('agentPending', `${id} waits: ${reason}`, { agent: id, reason, decision }, [id]);
  },

  agentActive(state, { agent: id, epoch, from, returned, atMs }) {
    const agent = state.agents.get(id);
    if (agent?.placement?.epoch !== epoch) return refuse('the agent was placed again in the meantime');
    if (agent.active?.epoch === epoch) return refuse('the epoch is active already');
    // The deletion guard does not ask the host of an agent that never was active, so its queued tasks must not run.
    if (agent.active === undefined && state.closedAgents.has(id)) return refuse('the agent is closed for its deletion');
    const overtaken = whySuperseded(agent);
    if (overtaken !== undefined) return refuse(overtaken);
    const arrived = agent.migration?.epoch === epoch;
    const isAutonomous = agent.partition === 'autonomous';
    const lineage = isAutonomous ? epochHistoryAfter(agent.lineage ?? [], { epoch, ...(from && { from }) }) : undefined;
    const upgrade = returned === true && agent.upgrade && { ...agent.upgrade, returned };
    const more = { ...(arrived && { migration: undefined }), ...(lineage && { lineage }), ...(upgrade && { upgrade }) };
    const { lastMove, sinceMs = atMs } = agent;
    const paused = lastMove?.index === epoch && { lastMove: { ...lastMove, pauseMs: Math.max(0, atMs - sinceMs) } };
    state.changeAgent(agent, { active: agent.placement, ...more, ...paused, ...withProtocol(state, agent) });
    const host = nameOf(state, agent.placement.host);
    return accepted(
      'agentActive',
      `${id} answers on ${host} in epoch ${epoch}`,
      { agent: id, epoch, host: agent.placement.host },
      [id],
    );
  },

  agentDelete(state, { agent: id, surplusOf, by }, index) {
    const agent = state.agents.get(id);
    if (agent === undefined) return { ok: false, error: agentErrors.agentUnknown({ agent: id }) };
    // The leader drops the spare copy of a move. A user might delete the one that the other side counts on.
    if (state.federation.isPinned(agent) && by !== undefined)
      return { ok: false, error: agentErrors.agentSealed({ agent: id }) };
    const refused = whyNotShrink(state, agent, surplusOf);
    if (refused !== undefined) return refused;
    state.deleteAgent(agent, index);
    forgetGroup(state, agent);
    return accepted('agentDeleted', `${id} deleted`, { agent: id }, [id]);
  },

  agentGone(state, { agent: id, index }) {
    if (state.deletedAgents.get(id)?.index !== index) return refuse(`agent ${id} is not ending`);
    state.deletedAgents.delete(id);
    state.names.onReleased(id);
    return accepted('agentGone', `${id} is gone`, { agent: id, index }, [id]);
  },
} satisfies Appliers;

/** Why a placement is refused at this log index; undefined when it is valid. */
function whyNot(
  state: ClusterState,
  command: CommandOf<'agentPlace'>,
  agent: AgentRecord,
  wanted: AgentRecord,
): string | undefined {
  const { placement: present, active } = agent;
  if (agent.arrival !== undefined) return 'the agent is being restored';
  const host = state.members.get(command.host);
  if (host?.membership !== 'alive' || host.boot !== command.boot) return 'the host is not alive';
  const isThere = present?.host === command.host && agent.gaveWay === undefined;
  const isSameStart = isThere && present.boot === command.boot;
  if (host.drain !== undefined && !isSameStart) return 'the host is draining';
  const missing = wanted.capabilities.filter((capability) => !offers(host.profile.capabilities, capability));
  if (missing.length > 0) return `the host lacks ${missing.join(', ')}`;
  const unfit = isThere ? undefined : state.reservations.whyNot(host, agent, wanted);
  if (unfit !== undefined) return `the host ${reasonText(unfit)}`;
  const distinct = new Set(command.holders);
  if (distinct.size !== command.holders.length || distinct.size === 0) return 'the holders are not distinct';
  if (distinct.size > limits.holdersMax) return 'there are too many holders';
  if (!distinct.has(command.host)) return 'the host is not among the holders';
  if (command.holders.some((holder) => !state.isAlive(holder))) return 'a holder is not alive';
  const known = [...(present?.holders ?? []), ...(active?.holders ?? [])];
  const isNew = (holder: NodeId): boolean => !known.includes(holder);
  if (command.holders.some((holder) => state.isDraining(holder) && isNew(holder))) return 'a new holder is draining';
  return whyNotInTarget(state, agent, wanted.remote, command);
}

/** The strategy's reason for the host, as text; empty when the strategy did not choose the host or gave no reason. */
function whyChosen({ strategy, node, ranked, ordered }: Decision, host: NodeId): string {
  const why = ranked.find((each) => each.node === host)?.why ?? '';
  return node !== host || ordered === true || why === '' ? '' : `; chosen by ${strategy}: ${why}`;
}

/** The code and type that a deployment or a group names. */
type TypeCommand = CodeSpec & AgentSpec & Pick<CommandOf<'agentsCreate'>, 'isolation' | 'idsKeptMs'>;

/** The settings of a type that a command changes. */
const settingsIn = ({ isolation, idsKeptMs }: TypeCommand) => ({
  ...(isolation !== undefined && { isolation }),
  ...(idsKeptMs !== undefined && { idsKeptMs }),
});

/** Defines or updates the agent type that a command names; returns the refusal if that is not possible. */
function defineType(state: ClusterState, command: TypeCommand, index: number): Applied | undefined {
  const { agentType: type } = command;
  const known = state.types.get(type);
  const isCode = hasCode(command);
  const notRemote = (isCode ? command : known)?.remote && whyNotRemote(command);
  if (notRemote !== undefined) return refuse(notRemote);
  const notAutonomous = state.modules.nodeCodeIn((isCode ? command : known)?.source)?.whyNotAutonomous;
  if (command.partition === 'autonomous' && notAutonomous !== undefined) return refuse(notAutonomous);
  if (!isCode && known === undefined) return { ok: false, error: agentErrors.typeUnknown({ type }) };
  const isFull = known === undefined && state.types.size >= typesMaxOf(state, type);
  const unused = isFull ? oldestUnused(state) : undefined;
  if (isFull && unused === undefined) return refuse('the cluster has reached its limit of agent types');
  // Agents of the type may be on nodes that lack the other runtime.
  if (known !== undefined && isCode && !isSameRuntime(known, command)) return refuse(otherRuntime(known));
  const otherKind = known !== undefined && isCode ? whyNotKind(known, command.source) : undefined;
  if (otherKind !== undefined) return refuse(otherKind);
  const given = { source: command.source ?? '', ...runtimeOf(command) };
  if (known !== undefined && isCode && isOtherVersion(known, given)) {
    return defineVersion(state, known, given, command, index);
  }
  const code = isCode || known === undefined ? given : known;
  const isolation = command.isolation ?? known?.isolation;
  const defined = { ...known, ...code, type, defined: index, ...settingsIn(command) };
  if (!isThread(defined) && isolation !== undefined) return refuse(`the type ${type} has no threads to share`);
  if (unused !== undefined) state.types.delete(unused);
  if (
    known === undefined ||
    !isSameCode(known, defined) ||
    known.isolation !== isolation ||
    known.idsKeptMs !== defined.idsKeptMs
  )
    state.types.set(type, defined);
  return undefined;
}

/** A deployment adds no version to a container type: a change, such as of its limits, applies to all agents. */
const isOtherVersion = (known: TypeRecord, code: TypeCode): boolean =>
  known.container === undefined && !isSameCode(known, code);

/** Makes the code the type's version for new agents; existing agents keep theirs until they are upgraded. */
function defineVersion(
  state: ClusterState,
  known: TypeRecord,
  code: TypeCode,
  command: TypeCommand,
  index: number,
): Applied | undefined {
  if (known.rollout !== undefined) return { ok: false, error: agentErrors.typeUpgrading({ type: known.type }) };
  const found = withCode(state, known, code);
  if (found instanceof Error) return { ok: false, error: found };
  if (command.isolation !== undefined && code.interpreter !== undefined)
    return refuse(`the type ${known.type} has no threads to share`);
  const defined = {
    ...asTarget(found.type, found.version),
    defined: index,
    ...settingsIn(command),
  };
  state.types.set(known.type, withPresent(state, defined, found.version, versionOf(known)));
  return undefined;
}

const otherRuntime = (known: TypeRecord): string =>
  `the type ${known.type} uses ${runtimeName(known)}; use another type for code with another runtime`;
