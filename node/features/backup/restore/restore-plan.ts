import { agentSpecOf } from '../../../agents/model/agent-spec.ts';
import type { StepName } from '../../../agents/model/branch.ts';
import { formerlyMax, type RestoredAgent, type RestoredCode } from '../../../agents/model/restored-agent.ts';
import {
  capabilitiesAt,
  codeOf,
  followedBy,
  isLater,
  runnableCodeOf,
  versionOf,
} from '../../../agents/registry/type-version.ts';
import { rowOfCopy } from '../../../agents/tasks/mail-table.ts';
import { archiveName } from '../../../features/observability/audit-archive.ts';
import { trailOf } from '../../../features/observability/audit-trail.ts';
import type { OperationOf } from '../../../kernel/interface/operation.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import { mapPiece } from '../../../lib/rows/piece.ts';
import { toJson } from '../../../lib/text.ts';
import { restoreLimits } from '../limits.ts';
import type { RestoreSource } from '../state.ts';
import type { RestoredRecord } from './restore.ts';

/** Describes an agent for the cluster that is to create it from the checkpoint of `step`. */
export function restoredAgentOf(record: AgentRecord, step: StepName | undefined): RestoredAgent {
  const { id: name, holdersWanted: holders, remote, group, retiredAt, pause, origin, created } = record;
  // Agents are placed together only for the first time.
  const together = step === undefined && record.together;
  const { agentType: _, ...spec } = agentSpecOf({ ...record, agentType: record.type, holders, together });
  return {
    ...spec,
    name,
    ...(remote && { remote }),
    ...(step && { step: { epoch: step.epoch, sequence: step.sequence } }),
    formerly: [...(origin?.formerly ?? []), created].slice(-formerlyMax),
    ...((group ?? pause ?? retiredAt) && { marks: { group, pause, ...(retiredAt && { retiredAt }) } }),
  };
}

/** The code that an agent runs, or that of another version of its type; undefined if the state does not have it. */
export function restoredCodeOf(
  { types }: Pick<ClusterState, 'types'>,
  record: Pick<AgentRecord, 'type' | 'version'>,
): RestoredCode | undefined {
  const type = types.get(record.type);
  const version = versionOf(record);
  const code = type && runnableCodeOf(type, version);
  const kept = type?.idsKeptMs !== undefined && { idsKeptMs: type.idsKeptMs };
  return type && code && { ...code, ...kept, type: record.type, version, follows: followedBy(type, version) };
}

/** Characters of JSON in a batch of several records. Beside the code of a type, they fit into one request. */
const batchLengthMax = 128 * 1024;

/** The step of a checkpoint, and the version of the agent's code that wrote it. */
export interface SavedStep extends StepName {
  version: number;
}

/** A backup without the agents' rows. */
export interface BackupIndex {
  source: RestoreSource;
  state: ClusterState;
  /** The step of each agent that has a checkpoint. */
  steps: ReadonlyMap<string, SavedStep>;
  /** The agents whose checkpoints could not be read. */
  missing: ReadonlySet<string>;
}

export type Declaration = OperationOf<'restoreAgents'>;

/** Whether an agent had a state that the backup lacks. Such an agent is not restored, because it would begin empty. */
export const lacksCheckpoint = ({ steps, missing }: BackupIndex, { id, active, arrival }: AgentRecord): boolean =>
  !steps.has(id) && (missing.has(id) || active !== undefined || arrival?.step !== undefined);

const grantsAccess = ({ state }: BackupIndex, record: RestoredRecord): boolean =>
  state.modules.ofRecord(record.kind)?.backup.merge?.grantsAccess?.(record) === true;

/** The same backup always gives the same batches, so an interrupted restore can skip some by their number. */
export const recordBatches = (backup: BackupIndex): RestoredRecord[][] =>
  inBatches(recordsOf(backup)).map((batch) => batch.filter((record) => !grantsAccess(backup, record)));

/** The accounts and valid tokens, which are restored only on request. */
export const accessBatches = (backup: BackupIndex): RestoredRecord[][] =>
  inBatches(recordsOf(backup).filter((record) => grantsAccess(backup, record)));

function* moduleRecords(state: ClusterState, inHeader: boolean): Generator<RestoredRecord> {
  for (const module of state.modules.backedUp) {
    const { isInHeader = false, save } = module.backup;
    if (isInHeader === inHeader) yield* save(state.of(module)) as Iterable<RestoredRecord>;
  }
}

/** Whatever is about the machines of the old cluster stays behind: members, invitations, registrants, rollouts. */
function* recordsOf(backup: BackupIndex): Generator<RestoredRecord> {
  const { state } = backup;
  for (const record of state.types.values()) {
    const { type, lastVersion, previous, others = [] } = record;
    if (type === archiveName) continue;
    for (const { version } of [record, ...others]) {
      const code = restoredCodeOf(state, { type, version });
      if (code !== undefined) yield { kind: 'code', code, numbers: { lastVersion, previous } };
    }
  }
  for (const group of state.groups.values()) {
    // The group would replace an agent that is left out by an empty one of the same name.
    const lost = state.agents.ofGroup(group.group).filter((agent) => lacksCheckpoint(backup, agent)).length;
    if (!group.isLeaving) yield { kind: 'group', group: { ...group, replicas: Math.max(0, group.replicas - lost) } };
  }
  yield* moduleRecords(state, true);
  for (const [request, remembered] of state.requests) yield { kind: 'request', request, ...remembered };
  for (const change of trailOf(state).changes()) yield { kind: 'change', change };
  if (state.rebalance !== undefined) yield { kind: 'rebalance', suspended: state.rebalance.suspended };
  if (state.timeouts !== undefined) yield { kind: 'timeouts', profile: state.timeouts.profile };
  yield* moduleRecords(state, false);
}

/** The agents whose rows are sent although no operation creates them: see `mergeAudit`. */
export const mergedAgents = ({ steps }: BackupIndex): string[] => (steps.has(archiveName) ? [archiveName] : []);

/** The operations that create the agents of a whole backup. `restoreBegin` has raised the index already. */
export function declarationsOf(backup: BackupIndex): Declaration[] {
  const { source, state, steps } = backup;
  const all = [...state.agents.values()].map((agent) => asRestored(backup, agent));
  const agents = all.filter(
    (agent) =>
      agent.id !== archiveName &&
      !lacksCheckpoint(backup, agent) &&
      !state.groups.get(agent.group?.name ?? '')?.isLeaving &&
      // The spare copy of a move, whose agent is at a site.
      !state.federation.reservesName(agent.id),
  );
  // A restore ends the moves that this cluster was deciding. Other sealed copies may run on the other side.
  const marksOf = ({ sealedFor, group, pause }: AgentRecord) =>
    sealedFor !== undefined &&
    !(sealedFor !== undefined && state.federation.isMoveOpen(sealedFor)) && { marks: { group, pause, sealedFor } };
  // Agents that are still to be placed together are those of one command.
  const gangOf = ({ id, together, created }: AgentRecord): number => (together && !steps.has(id) ? created : 0);
  const alike = Map.groupBy(agents, (agent) => `${agent.type} ${versionOf(agent)} ${gangOf(agent)}`);
  return [...alike.values()].flatMap((records) => {
    const declared = records.map((record) => ({
      ...restoredAgentOf(record, steps.get(record.id)),
      ...marksOf(record),
    }));
    return inBatches(declared).map((batch) => declaration(backup, records[0] as AgentRecord, batch, source.id));
  });
}

/** The operation that creates one agent of a backup under a name. */
export function declarationOf(backup: BackupIndex, saved: AgentRecord, name: string): Declaration {
  const record = asRestored(backup, saved);
  const step = backup.steps.get(record.id);
  const pause = name === record.id ? record.pause : 'copy';
  const agent = { ...restoredAgentOf(record, step), name, marks: { pause } };
  return declaration(backup, record, [agent], `${backup.source.id}:${record.created}`);
}

/**
 * A piece of the rows for a copy under another name. Pending messages stay with the original: a copy would tell their
 * receivers that they are settled while the original still waits for the answers.
 */
export const withoutMessages = (piece: Uint8Array): Uint8Array => mapPiece(piece, rowOfCopy);

/**
 * An agent is restored with the code that wrote its checkpoint, so that it arrives as if no upgrade or rollback had been under
 * way. If the type has dropped that code, the agent gets later code, whose `migrate` converts the state.
 */
function asRestored({ state, steps }: BackupIndex, agent: AgentRecord): AgentRecord {
  const type = state.types.get(agent.type);
  const writer = steps.get(agent.id)?.version;
  if (type === undefined || writer === undefined) return agent;
  const candidates = isLater(type, writer, versionOf(agent)) ? [writer, agent.writtenBy] : [writer];
  const version = candidates.find((one) => one !== undefined && codeOf(type, one) !== undefined);
  return version === undefined ? agent : { ...agent, version, capabilities: capabilitiesAt(type, agent, version) };
}

function declaration(
  { source, state }: BackupIndex,
  like: AgentRecord,
  agents: RestoredAgent[],
  id: string,
): Declaration {
  const code = restoredCodeOf(state, like);
  if (code === undefined) throw new Error(`the backup lacks the code of agent ${like.id}`);
  return { type: 'restoreAgents', id, above: source.index, code, agents };
}

export function inBatches<T>(items: Iterable<T>): T[][] {
  const batches: T[][] = [];
  let length = 0;
  for (const item of items) {
    let batch = batches.at(-1);
    const own = toJson(item).length;
    if (batch === undefined || batch.length >= restoreLimits.recordsMax || length + own > batchLengthMax) {
      batches.push((batch = []));
      length = 0;
    }
    batch.push(item);
    length += own;
  }
  return batches;
}
