import { entryKinds } from '../../../../../consensus/entry.ts';
import { kindOf } from '../../../../agents/model/task.ts';
import { type Restored, type RestoredReplica, restore, rowsOnDisk } from '../../../../agents/replication/restored.ts';
import { compareSteps } from '../../../../agents/replication/step-log.ts';
import { resultsIn } from '../../../../agents/tasks/result-table.ts';
import { publicKeysFile } from '../../../../host/network/key-files.ts';
import type { RowTablesReader } from '../../../../kernel/interface/row-store.ts';
import { defaultSettings } from '../../../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../../../kernel/state/cluster-state.ts';
import { decodeCommand } from '../../../../kernel/state/command.ts';
import { encodeState } from '../../../../kernel/state/state-snapshot.ts';
import type { Position, TaskResult } from '../../../../kernel/wire/message.ts';
import { piecesOf } from '../../../../lib/rows/piece.ts';
import { allKeys, type Rows, unlessDamaged } from '../../../../lib/rows/rows.ts';
import { modules } from '../../../../modules.ts';
import { contentsOf } from '../../cut/cut-attempt.ts';
import type { BackupRecord } from '../file/records.ts';
import { openRows, openSurvivor } from './data-directory.ts';
import { byLog, isOfSuccessor, originOfReplica, RecoverRefused, type Survivor, stateAfter } from './survivor.ts';

/** What the snapshots have of an agent that has run. Everything after `step` is gone. */
export interface SalvagedAgent {
  name: string;
  /** Undefined when no snapshot has a state of the agent. */
  step:
    | {
        epoch: number;
        sequence: number;
        /** Name of the node whose snapshot has the step. */
        node: string;
        /** Id of the last task of a client that the step includes, if its result is still retained. */
        lastTask: string | undefined;
        /** Whether the log knows a later epoch: then the step is older than the log. */
        isBehindLog: boolean;
        /** Whether the step is that of a later agent of the same name, which the log does not know. */
        isRedeployed: boolean;
      }
    | undefined;
}

export interface Salvage {
  cluster: string;
  /** The newest log: the name of its node, and the time of its last entry, ms since 1970. Later entries are gone. */
  log: { node: string; index: number; lastMs: number | undefined };
  /** Names of the members of which no directory was given. Their snapshots may have later steps. */
  absent: string[];
  agents: SalvagedAgent[];
  /** The records of a backup with all of this. `hasLinkKeys`: only for a file that will be encrypted. */
  records(release: string, hasLinkKeys: boolean): Generator<BackupRecord>;
}

/** A replica whose rows could all be read. */
interface Replica extends RestoredReplica {
  survivor: Survivor;
  position: Position;
  bytes: number;
  lastTask: string | undefined;
}

/**
 * Reads the data directories of a cluster whose machines were restored from snapshots of different times, and takes the
 * newest log and the newest step of each agent, wherever they are. The nodes themselves cannot continue from these disks:
 * each has forgotten promises on which the others rely. A restore makes a new cluster, with higher epochs than the old one
 * gave out after the snapshots. A damaged replica is passed over. Throws like `openSurvivor`; changes no stored data.
 */
export async function salvage(directories: readonly string[]): Promise<Salvage> {
  const replicas = new Map<string, Replica>();
  const survivors: Survivor[] = [];
  let newest: { survivor: Survivor; state: ClusterState; lastMs: number | undefined } | undefined;
  // One store at a time, so that only the best of each agent stays in memory.
  for (const directory of directories) {
    const { survivor, store, records } = await openSurvivor(directory);
    await store.close();
    refuseStranger(survivor, survivors[0]);
    survivors.push(survivor);
    const { log, replicas: stored } = restore(records);
    if (newest === undefined || byLog(survivor, newest.survivor) < 0)
      newest = { survivor, state: stateAfter(log), lastMs: lastMsOf(log) };
    keepNewer(replicas, survivor, stored);
  }
  if (newest === undefined) throw new RecoverRefused('No directory was given. Nothing was changed.');
  const { survivor, state, lastMs } = newest;
  const found = [...state.agents.values()].flatMap((agent) => {
    const replica = replicas.get(agent.id);
    // An older step is that of a deleted agent of the same name. A restore stores a state in the epoch of the creation.
    const own = replica !== undefined && replica.position.epoch >= agent.created ? replica : undefined;
    const hadState = agent.active !== undefined || agent.arrival?.step !== undefined;
    return own === undefined && !hadState ? [] : [{ agent, replica: own }];
  });
  const isAbsent = (node: string): boolean => !survivors.some((given) => given.node === node);
  const absent = state.alive().filter(({ node }) => isAbsent(node));
  const index = survivors.reduce((most, { epoch }) => Math.max(most, epoch), state.index);
  const { cluster } = survivor;
  return {
    cluster,
    log: { node: survivor.name, index: state.index, lastMs },
    absent: absent.map(({ profile }) => profile.name),
    agents: found.map(({ agent, replica }) => ({ name: agent.id, step: replica && stepOf(agent, replica) })),
    *records(release, hasLinkKeys) {
      const { logVersion } = state;
      const contents = contentsOf(state);
      // A log that was just compacted has no entry with a time.
      const takenMs = lastMs ?? state.history.reports.at(-1)?.atMs ?? 0;
      yield { kind: 'header', header: { cluster, index, logVersion, takenMs, release, contents } };
      // Key files are not part of a data directory. The state has the signing keys only after their first rotation.
      const tokenPublicKeysPem = publicKeysFile(state.keys.signing.map(({ key }) => key));
      yield { kind: 'keys', keys: { tokenPublicKeysPem } };
      yield { kind: 'cluster', bytes: encodeState(state, { hasLinkKeys }) };
      for (const source of survivors) {
        const tables = openRows(source);
        try {
          for (const { agent, replica } of found)
            if (replica?.survivor === source) yield* recordsOf(agent, replica, tables);
        } finally {
          tables.close();
        }
      }
      const lost = found.filter(({ replica }) => replica === undefined);
      yield { kind: 'trailer', missing: lost.map(({ agent }) => ({ name: agent.id, reason: 'no snapshot has it' })) };
    },
  };
}

function lastMsOf({ entries }: Restored['log']): number | undefined {
  const last = entries.at(-1);
  return last?.kind === entryKinds.command ? decodeCommand(last.data, modules).atMs : last?.atMs;
}

function refuseStranger({ directory, cluster }: Survivor, first: Survivor | undefined): void {
  if (cluster !== '' && cluster === (first?.cluster ?? cluster)) return;
  const whose = cluster === '' ? 'no cluster' : `cluster ${cluster}, and ${first?.directory} to ${first?.cluster}`;
  throw new RecoverRefused(`${directory} belongs to ${whose}. Nothing was changed. Leave it out.`);
}

function keepNewer(best: Map<string, Replica>, survivor: Survivor, stored: Restored['replicas']): void {
  const tables = openRows(survivor);
  try {
    for (const [agent, replica] of stored) {
      const found = rowsOnDisk(agent, replica, tables);
      if (found === undefined || compareSteps(found.position, best.get(agent)?.position) <= 0) continue;
      const contents = unlessDamaged(() => contentsOfRows(found.rows));
      if (contents !== undefined) best.set(agent, { ...replica, ...contents, survivor, position: found.position });
    }
  } finally {
    tables.close();
  }
}

/** Reads every row, so that damage shows while another replica can still be chosen. */
function contentsOfRows(rows: Rows): Pick<Replica, 'bytes' | 'lastTask'> {
  const bytes = rows.scan(allKeys).reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  let last: TaskResult | undefined;
  for (const result of resultsIn(rows))
    if (kindOf(result.task).type === 'client' && result.sequence >= (last?.sequence ?? 0)) last = result;
  return { bytes, lastTask: last?.task };
}

function stepOf(agent: AgentRecord, replica: Replica): SalvagedAgent['step'] {
  const { position, survivor, lastTask } = replica;
  const { epoch, sequence } = position;
  const isBehindLog = epoch < (agent.active?.epoch ?? 0);
  const isRedeployed = isOfSuccessor(originOfReplica(replica), agent.created);
  return { epoch, sequence, node: survivor.name, lastTask, isBehindLog, isRedeployed };
}

function* recordsOf(agent: AgentRecord, replica: Replica, tables: RowTablesReader): Generator<BackupRecord> {
  const { id: name, created } = agent;
  const { survivor, position, bytes } = replica;
  // The table of a node that was started meanwhile is no longer explained by the records that were read.
  const rows = rowsOnDisk(name, replica, tables)?.rows;
  if (rows === undefined) throw new RecoverRefused(`${survivor.directory} has changed. Stop its node first.`);
  yield { kind: 'agent', agent: { name, created, ...position, stateBytes: bytes } };
  for (const piece of piecesOf(rows, defaultSettings.copyPieceBytes)) yield { kind: 'rows', piece };
}
