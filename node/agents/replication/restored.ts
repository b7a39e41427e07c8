import { readLog, type StoredLog } from '../../kernel/log/log-records.ts';
import type { KnownDisk, UnconfirmedStarts } from '../../kernel/log/records.ts';
import { keys, sequenceOf, tableOf } from '../../kernel/log/records.ts';
import type { Settings } from '../../kernel/model/settings.ts';
import type { NodeId, TaskResult } from '../../kernel/wire/message.ts';
import {
  BranchRecord,
  ReplicaRecord,
  StateParts,
  StateStep,
  TaskResult as TaskResultCodec,
} from '../../kernel/wire/messages.ts';
import { fromBytes, fromJson } from '../../lib/text.ts';
import { type StoredParts, StoredState } from './stored-state.ts';

/** The records of one replica on disk. */
export interface RestoredReplica {
  record: ReplicaRecord;
  results: TaskResult[];
  /** The parts of a large state; undefined when the record has the whole state. */
  parts: StoredParts | undefined;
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
  holders: Map<string, RestoredReplica>;
  /** Branches by their keys. */
  branches: Map<string, BranchRecord>;
  /**
   * Keys of stale records: parts that no state names, and results in a table that no record names. Unfinished copies
   * leave them, and finished ones leave those that they replaced.
   */
  strays: string[];
}

/**
 * Reads the records that `keys` names. The store has already checked every record. A gap in the log still throws, in
 * the Raft module.
 */
export function restore(records: ReadonlyMap<string, Uint8Array>): Restored {
  const json = <T>(key: string, otherwise: T): T => {
    const bytes = records.get(key);
    return bytes === undefined ? otherwise : (fromJson(fromBytes(bytes)) as T);
  };
  const holders = readReplicas(records);
  return {
    boot: json(keys.boot, 0),
    cluster: json(keys.cluster, ''),
    pledge: json(keys.pledge, ''),
    disks: readDisks(records),
    unconfirmed: json(keys.unconfirmed, undefined),
    log: readLog(records),
    holders,
    branches: readBranches(records),
    strays: [...strayParts(records), ...strayResults(records, holders)],
  };
}

const replicaPrefix = keys.replica('');
const resultPrefix = 'result/';
const stepPrefix = 'state-step/';
const partPrefix = 'state-part/';

/** Reads the replicas of agent state. Throws when a part of a state is missing. */
export function readReplicas(records: ReadonlyMap<string, Uint8Array>): Map<string, RestoredReplica> {
  const holders = new Map<string, RestoredReplica>();
  // The key 'holder/…' sorts before 'result/…', and both before 'state…', so each replica comes before its other
  // records.
  for (const key of [...records.keys()].sort()) {
    const value = records.get(key) as Uint8Array;
    if (key.startsWith(replicaPrefix)) {
      const agent = key.slice(replicaPrefix.length);
      const parts = partsOf(agent, records);
      holders.set(agent, { record: ReplicaRecord.decode(value), results: [], parts });
    } else if (key.startsWith(resultPrefix)) {
      const replica = holders.get(agentIn(key, resultPrefix));
      if (replica !== undefined && isNamed(replica, key)) replica.results.push(TaskResultCodec.decode(value));
    } else if (key.startsWith(stepPrefix)) {
      const sequence = sequenceOf(key);
      const { changes } = StateStep.decode(value);
      holders.get(agentIn(key, stepPrefix))?.parts?.steps.push({ sequence, changes });
    }
  }
  return holders;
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

function strayParts(records: ReadonlyMap<string, Uint8Array>): string[] {
  const parts = [...records.keys()].filter((key) => key.startsWith(partPrefix));
  const listed = new Map<string, Set<string>>();
  return parts.filter((key) => {
    const agent = agentIn(key, partPrefix);
    let of = listed.get(agent);
    if (of === undefined) {
      const list = records.get(keys.state(agent));
      const numbers = list === undefined ? [] : StateParts.decode(list).parts;
      listed.set(agent, (of = new Set(numbers.map((part) => keys.statePart(agent, part)))));
    }
    return !of.has(key);
  });
}

/**
 * Whether a result is part of the replica's step. One beyond it is left from a deleted agent of the same name: an
 * earlier release stored the result of the last merge, and did not delete it.
 */
const isNamed = ({ record }: RestoredReplica, key: string): boolean =>
  tableOf(key) === (record.table ?? 0) && sequenceOf(key) <= record.sequence;

function strayResults(
  records: ReadonlyMap<string, Uint8Array>,
  holders: ReadonlyMap<string, RestoredReplica>,
): string[] {
  const results = [...records.keys()].filter((key) => key.startsWith(resultPrefix));
  return results.filter((key) => {
    const replica = holders.get(agentIn(key, resultPrefix));
    return replica === undefined || !isNamed(replica, key);
  });
}

/** An agent's state as it is on disk. */
export const stateOnDisk = (agent: string, settings: Settings, { record, parts }: RestoredReplica): StoredState =>
  parts === undefined ? new StoredState(agent, settings, record.state) : StoredState.restored(agent, settings, parts);

const agentIn = (key: string, prefix: string): string => key.slice(prefix.length, key.lastIndexOf('/'));

function partsOf(agent: string, records: ReadonlyMap<string, Uint8Array>): StoredParts | undefined {
  const list = records.get(keys.state(agent));
  if (list === undefined) return undefined;
  const parts = StateParts.decode(list).parts.map((part) => {
    const bytes = records.get(keys.statePart(agent, part));
    if (bytes === undefined) throw new Error(`part ${part} of the state of ${agent} is not on the disk`);
    return { part, bytes };
  });
  return { parts, steps: [] };
}
