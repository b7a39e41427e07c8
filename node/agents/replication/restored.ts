import type { Write } from '../../kernel/interface/effect.ts';
import type { RowTablesReader } from '../../kernel/interface/row-store.ts';
import { readLog, type StoredLog } from '../../kernel/log/log-records.ts';
import type { KnownDisk, UnconfirmedStarts } from '../../kernel/log/records.ts';
import { keys } from '../../kernel/log/records.ts';
import type { NodeId, Position } from '../../kernel/wire/message.ts';
import { BranchRecord, ReplicaHead, StepEntry } from '../../kernel/wire/messages.ts';
import { applyBatch } from '../../lib/rows/batch.ts';
import { Overlay } from '../../lib/rows/overlay.ts';
import { noRows, type Rows } from '../../lib/rows/rows.ts';
import { fromBytes, fromJson } from '../../lib/text.ts';
import { migrateReplicas } from '../../migrations/replicas.ts';
import { compareSteps, isSamePosition, positionOf } from './step-log.ts';

/** The records of one replica on disk. */
export interface RestoredReplica {
  head: ReplicaHead;
  /** The number before that of the first entry. */
  first: number;
  entries: StepEntry[];
}

/** What a node finds on its disk when it starts. */
export interface Restored {
  boot: number;
  cluster: string;
  pledge: string;
  /** What other nodes reported about their disks. */
  disks: Map<NodeId, KnownDisk>;
  unconfirmed: UnconfirmedStarts | undefined;
  log: StoredLog;
  replicas: Map<string, RestoredReplica>;
  /** Branches by their keys. */
  branches: Map<string, BranchRecord>;
  /** Batches that bring the records of an earlier release to what is described here. They precede all writes of replicas. */
  migrations: Write[][];
}

/**
 * Reads the records that `keys` names. The store has already checked every record. A gap in the log still throws, in
 * the Raft module.
 */
export function restore(found: ReadonlyMap<string, Uint8Array>): Restored {
  const migrations = migrateReplicas(found);
  const records = migrations.length === 0 ? found : withWrites(found, migrations.flat());
  const json = <T>(key: string, otherwise: T): T => {
    const bytes = records.get(key);
    return bytes === undefined ? otherwise : (fromJson(fromBytes(bytes)) as T);
  };
  return {
    boot: json(keys.boot, 0),
    cluster: json(keys.cluster, ''),
    pledge: json(keys.pledge, ''),
    disks: readDisks(records),
    unconfirmed: json(keys.unconfirmed, undefined),
    log: readLog(records),
    replicas: readReplicas(records),
    branches: readBranches(records),
    migrations,
  };
}

function withWrites(found: ReadonlyMap<string, Uint8Array>, writes: readonly Write[]): Map<string, Uint8Array> {
  const records = new Map(found);
  for (const { key, value } of writes) {
    if (value === undefined) records.delete(key);
    else records.set(key, value);
  }
  return records;
}

const replicaPrefix = keys.replica('');
const stepPrefix = 'step/';

export function readReplicas(records: ReadonlyMap<string, Uint8Array>): Map<string, RestoredReplica> {
  const replicas = new Map<string, RestoredReplica>();
  // The key of a head sorts before those of all entries, and these sort by their numbers.
  for (const key of [...records.keys()].sort()) {
    const value = records.get(key) as Uint8Array;
    if (key.startsWith(replicaPrefix)) {
      replicas.set(key.slice(replicaPrefix.length), { head: ReplicaHead.decode(value), first: 0, entries: [] });
    } else if (key.startsWith(stepPrefix)) {
      const end = key.lastIndexOf('/');
      const replica = replicas.get(key.slice(stepPrefix.length, end));
      if (replica === undefined) throw new Error(`the record "${key}" belongs to no replica`);
      if (replica.entries.push(StepEntry.decode(value)) === 1) replica.first = Number(key.slice(end + 1)) - 1;
    }
  }
  return replicas;
}

const wholeEntriesOf = ({ entries }: RestoredReplica): StepEntry[] =>
  entries.slice(0, entries.findLastIndex(({ continues }) => continues !== true) + 1);

/** The newest step that a replica may have confirmed, like `Replica.kept`. */
export function keptOnDisk(replica: RestoredReplica): Position | undefined {
  const { start, promised } = replica.head;
  const tip = wholeEntriesOf(replica).at(-1) ?? start;
  return compareSteps(tip, promised) >= 0 ? tip : promised;
}

/**
 * The rows of a replica at its last whole step, for those who read a disk without a node. Undefined if it has no step, or
 * needs a copy. Reading the rows may throw `RowsDamaged`.
 */
export function rowsOnDisk(
  agent: string,
  replica: RestoredReplica,
  tables: RowTablesReader,
): { position: Position; rows: Rows } | undefined {
  const { head } = replica;
  const whole = wholeEntriesOf(replica);
  const last = whole.at(-1) ?? head.start;
  const folded = tables.head(agent)?.position;
  const isExplained = head.start === undefined || [head.start, ...whole].some((each) => isSamePosition(each, folded));
  if (last === undefined || head.isIncomplete || !isExplained) return undefined;
  const rows = new Overlay(head.start === undefined ? noRows : tables.rows(agent));
  for (const { writes } of whole) applyBatch(writes, rows);
  return { position: positionOf(last), rows };
}

function readDisks(records: ReadonlyMap<string, Uint8Array>): Map<NodeId, KnownDisk> {
  const prefix = keys.disk('');
  const found = [...records].filter(([key]) => key.startsWith(prefix));
  return new Map(found.map(([key, value]) => [key.slice(prefix.length), fromJson(fromBytes(value)) as KnownDisk]));
}

function readBranches(records: ReadonlyMap<string, Uint8Array>): Map<string, BranchRecord> {
  const prefix = keys.branch('');
  const found = [...records].filter(([key]) => key.startsWith(prefix));
  return new Map(found.map(([key, value]) => [key.slice(prefix.length), BranchRecord.decode(value)]));
}
