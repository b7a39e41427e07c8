import { agentSpecOf } from '../../../agents/model/agent-spec.ts';
import { isSameCode, isSameRuntime, runtimeName, runtimeOf } from '../../../agents/model/agent-type.ts';
import { agentErrors } from '../../../agents/model/errors.ts';
import { firstVersion } from '../../../agents/model/mailbox.ts';
import { remoteSpecOf } from '../../../agents/model/placement-target.ts';
import type { RestoredAgent, RestoredCode } from '../../../agents/model/restored-agent.ts';
import type { TypeCode } from '../../../agents/model/rollout.ts';
import { whyClusterPaused } from '../../../agents/registry/availability.ts';
import { agentsMaxOf, capacityForAgents, typesMaxOf } from '../../../agents/registry/cluster-limits.ts';
import { hasRecoveryQuorum } from '../../../agents/registry/recovery.ts';
import { isAway } from '../../../agents/registry/rollout-apply.ts';
import {
  codeOf,
  followsAfterArrival,
  hasCapacity,
  spareTypes,
  type TypeWithCode,
  versionOf,
  versionWith,
} from '../../../agents/registry/type-version.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { accepted, refuse, rejected, unreported } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { CommandOf } from '../../../kernel/state/command.ts';
import { nameOf } from '../../../kernel/state/members.ts';
import { archiveName } from '../../observability/audit-archive.ts';
import { backupOf } from '../state.ts';
import { type AgentsRestoration, type RestoreAppliers, skippedIndexMax } from './restore.ts';

/**
 * The type with the code that restored agents ran. The present version of a known type stays. The code keeps its number
 * if that is free, because `migrate` and `rollback` are told the numbers. Changes nothing.
 */
export function typeWithCode(state: ClusterState, restored: RestoredCode, index: number): TypeWithCode | ConclaveError {
  const { type: name, version: wanted, isolation, idsKeptMs, follows } = restored;
  const code: TypeCode = { source: restored.source, ...runtimeOf(restored) };
  const known = state.types.get(name);
  const orderWith = (version: number) => follows && { follows: followsAfterArrival(known, version, follows) };
  if (known === undefined) {
    if (state.types.size >= typesMaxOf(state, name)) return refused('the cluster has reached its limit of agent types');
    const more = {
      ...(wanted !== firstVersion && { version: wanted }),
      ...(isolation !== undefined && { isolation }),
      ...(idsKeptMs !== undefined && { idsKeptMs }),
    };
    return { type: { ...code, type: name, defined: index, ...more, ...orderWith(wanted) }, version: wanted };
  }
  const isSame = (other: TypeCode): boolean => isSameCode(other, code) && isSameRuntime(other, code);
  const own = codeOf(known, wanted);
  const found = own !== undefined && isSame(own) ? wanted : versionWith(known, isSame);
  if (found !== undefined) return { type: known, version: found };
  // The limits of a container apply to all agents of its type.
  if (known.container !== undefined && isSameRuntime(known, code)) return { type: known, version: versionOf(known) };
  if (known.remote !== code.remote) return refused(`the type ${name} uses ${runtimeName(known)} in this cluster`);
  if (!hasCapacity(known)) return agentErrors.versionsTooMany({ type: name, max: limits.versionsOfTypeMax });
  const last = known.lastVersion ?? versionOf(known);
  // Entries without `follows` are those of an earlier release, which reused every number.
  const isTaken = own !== undefined || (follows !== undefined && wanted <= last && mayNameDroppedCode(state, name));
  const version = isTaken ? last + 1 : wanted;
  const others = [...(known.others ?? []), { version, ...code }];
  return { type: { ...known, lastVersion: Math.max(last, version), others, ...orderWith(version) }, version };
}

/** Whether an agent has not converted its state for certain, so that the state may name a version that the type has dropped. */
const mayNameDroppedCode = (state: ClusterState, type: string): boolean =>
  state.agents
    .ofType(type)
    .some((agent) => agent.active !== undefined && !agent.arrival && (isAway(state, agent) || !!agent.upgrade));

const refused = (reason: string): ConclaveError => errors.restoreRefused({ reason });

const namesShownMax = 8;

/**
 * Whether the agent's checkpoint is needed. The replicas of an agent that waits for the end of a restore may have been
 * lost meanwhile.
 */
export const awaitsState = (state: ClusterState, agent: AgentRecord): boolean =>
  agent.arrival?.step !== undefined &&
  (agent.active === undefined || !hasRecoveryQuorum(agent, (node) => state.isAlive(node)));

type Restoring = CommandOf<'agentsRestore'>;

/** The agents of the command that it has not created before. */
export function newAgentsOf(state: ClusterState, { id, agents, replaces }: AgentsRestoration) {
  return agents.filter(({ name }) => {
    const known = state.agents.get(name);
    return known?.origin?.id !== id || known.created === replaces;
  });
}

/** The first name of a new agent that another agent has, which is not to be replaced. */
export function takenName(state: ClusterState, restoration: AgentsRestoration): string | undefined {
  const { replaces = -1 } = restoration;
  // An agent that moves home has its name already.
  const isTaken = ({ name, marks }: RestoredAgent): boolean =>
    marks?.sealedFor === undefined ? state.isNameTaken(name) : state.hasRecord(name);
  const isReplaced = ({ name }: RestoredAgent): boolean => state.agents.get(name)?.created === replaces;
  return newAgentsOf(state, restoration).find((agent) => isTaken(agent) && !isReplaced(agent))?.name;
}

/** Why the new agents of a restoration cannot be created, whatever their type; undefined when they can. */
export function whyNotRestore(
  state: ClusterState,
  command: AgentsRestoration,
  agents: RestoredAgent[],
): ConclaveError | undefined {
  const paused = backupOf(state).isRestoring(command.id) ? undefined : whyClusterPaused(state);
  if (paused !== undefined) return agentErrors.clusterPaused({ reason: paused });
  const taken = takenName(state, command);
  if (taken !== undefined) return agentErrors.agentExists({ agent: taken });
  if (state.agents.has(archiveName) && agents.some(({ name }) => name === archiveName))
    return refused(`${archiveName} keeps this cluster's audit trail, and is never replaced`);
  if (agents.length > capacityForAgents(state)) return agentErrors.agentsTooMany({ agentsMax: agentsMaxOf(state) });
  if (new Set(agents.map(({ name }) => name)).size < agents.length)
    return errors.restoreRefused({ reason: 'an agent is named twice' });
  const empty = agents.find(({ step }) => step === undefined);
  if (empty === undefined || backupOf(state).isRestoring(command.id)) return undefined;
  return errors.restoreRefused({ reason: `${empty.name} has no checkpoint` });
}

function recordOf(state: ClusterState, command: Restoring, agent: RestoredAgent, version: number): AgentRecord {
  const { id, code } = command;
  const { name, step, formerly, remote, marks } = agent;
  const { agentType: type, holders: holdersWanted, ...spec } = agentSpecOf({ ...agent, agentType: code.type });
  // An agent that replaces a member of a group takes its place there, and adopts the needs of the group.
  const replaced = state.agents.get(name);
  const inherited = replaced?.type === type ? replaced.group && { ...replaced.group, since: 0 } : undefined;
  return {
    ...marks,
    ...spec,
    id: name,
    type,
    holdersWanted,
    created: state.index,
    placement: undefined,
    active: undefined,
    reason: step === undefined ? waitsForRest : 'it waits for its checkpoint',
    decision: undefined,
    version: version === firstVersion ? undefined : version,
    group: backupOf(state).isRestoring(id) ? marks?.group : inherited,
    retiredAt: backupOf(state).isRestoring(id)
      ? marks?.retiredAt
      : replaced?.type === type
        ? replaced.retiredAt
        : undefined,
    pause: marks?.pause ?? (command.pauses && !backupOf(state).isRestoring(id) ? 'original' : undefined),
    remote: remote && remoteSpecOf(remote),
    origin: { id, formerly },
    arrival: { step, ...(version !== code.version && { renumbered: { from: code.version, to: version } }) },
  };
}

const waitsForRest = 'it waits for the end of the restore';

/** The changes by which an agent becomes one that the leader places. */
export const arrived = { arrival: undefined, reason: 'deployed' } as const;

/** Applies the commands that create agents from checkpoints. */
export const restoreAppliers = {
  indexRaise(_backup, { above, atMs }, index, state) {
    if (above <= index) return refuse(`the log is beyond index ${above} already`);
    if (above > skippedIndexMax(atMs)) return refuse(`the log does not skip to index ${above}`);
    state.skipTo(above);
    return accepted('indexRaised', `log indexes and epochs continue above ${above}`, { above, skipped: state.skipped });
  },

  typesForget(_backup, room, _index, state) {
    const surplus = new Set([...state.types.keys(), ...room.wanted]).size - typesMaxOf(state, ...room.wanted);
    const spare = spareTypes(state, room);
    if (surplus <= 0 || spare.length < surplus) return unreported;
    for (const type of spare.slice(0, surplus)) {
      state.types.delete(type);
      state.federation.guestTypes.delete(type);
    }
    return unreported;
  },

  agentsRestore(_backup, command, index, state) {
    const { id, above, code } = command;
    const agents = newAgentsOf(state, command);
    const names = agents.map(({ name }) => name);
    if (agents.length === 0)
      return accepted('agentsRestoring', 'requested twice, restored once', { id, agents: names });
    if (index <= above) return rejected(errors.restoreRefused({ reason: `epoch ${above} is too high` }));
    const found = whyNotRestore(state, command, agents) ?? typeWithCode(state, code, index);
    if (found instanceof Error) return rejected(found);
    const { type, version } = found;
    state.types.set(type.type, type);
    const replaced = names.filter((name) => state.agents.has(name));
    // The checkpoints are stored in the epoch of the creation, which has to be above that of the deletions.
    if (replaced.length > 0) state.skipTo(index + 1);
    const records = agents.map((agent) => recordOf(state, command, agent, version));
    for (const record of records) {
      const before = state.agents.get(record.id);
      if (before !== undefined) state.deleteAgent(before, index);
      state.changeAgent(record, {});
    }
    const more = names.length > namesShownMax ? ` and ${names.length - namesShownMax} more` : '';
    const instead = replaced.length > 0 ? `, in place of ${replaced.length} with the same name` : '';
    const text = `${names.slice(0, namesShownMax).join(', ')}${more} to be restored from ${id}${instead}`;
    const details = { id, agents: names, replaced, type: type.type, version, skipped: state.skipped };
    return accepted('agentsRestoring', text, details, names);
  },

  agentArrive(backup, { agent: id, created, holders }, _index, state) {
    const agent = state.agents.get(id);
    const [host] = holders;
    if (agent?.created !== created || host === undefined || !awaitsState(state, agent))
      return refuse(`agent ${id} does not wait for its checkpoint`);
    // The first placement recovers the state from these replicas. No node has boot 0, so none takes itself for the host.
    const active = { epoch: created, host, boot: 0, holders };
    const isHeld = backup.isRestoring(agent.origin?.id);
    state.changeAgent(agent, { active, ...(isHeld ? { reason: waitsForRest } : arrived) });
    const names = holders.map((node) => nameOf(state, node)).join(', ');
    const { epoch, sequence } = agent.arrival?.step ?? {};
    const text = `${id} has its state of step ${sequence} of epoch ${epoch} on ${names}`;
    return accepted('agentRestored', text, { agent: id, epoch: created, holders, from: { epoch, sequence } }, [id]);
  },
} satisfies Partial<RestoreAppliers>;
